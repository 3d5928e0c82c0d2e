// Makes a `unix.program` use the `configure` and the Makefile of its release.
function(assize, packages) {
  local this = self,
  local quote(words) = std.join(' ', std.map(std.escapeStringBash, words)),
  local matches(globs) = if globs == [] then [] else assize.glob(this.tree, globs),

  configureFlags:: [],
  makeFlags:: [],
  files:: [],
  setjmp:: true,

  executable:: packages.sh.program {
    name:: this.name,
    mainProgram:: 'bin/%s.wasm' % this.name,
    src:: this.tree,
    dependencies:: this.dependencies,
    compiler+:: { cc:: this.cc { librariesFor(needs):: this.libraries + super.librariesFor(needs) } },
    flags:: this.flags,
    env:: { CPPFLAGS: std.join(' ', ['-I/build/' + it for it in this.include]) },
    configureFlags:: this.configureFlags,
    configurePhase+:: std.lines(
      // `configure` may have overwritten these files.
      ['cmp -s /in/src/%(it)s %(it)s || cat /in/src/%(it)s >>%(it)s' % { it: quote([it]) } for it in std.objectFields(this.config)] +
      [': >' + quote([it]) for it in matches(this.exclude)] +
      [if this.files != [] then 'cc -r -I. $CPPFLAGS -o /tmp/added.o ' + quote(matches(this.files))]
    ),
    // The release's own options would take precedence over `flags`, and often make the program larger.
    makeFlags:: ['CFLAGS='] + this.makeFlags + if this.files == [] then [] else ['LDFLAGS=-Wl,/tmp/added.o'],
    buildPhase:: std.lines(['make %s -C %s' % [quote(self.makeFlags), it] for it in this.targets]),
    checkPhase:: '',
    local last = packages.unix.words(this.targets[std.length(this.targets) - 1]),
    installPhase:: 'install -D %s/%s /out/%s' % (last + [self.mainProgram]),
    finishPhase:: '',
  }.build,
}
