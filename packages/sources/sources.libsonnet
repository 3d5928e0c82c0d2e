// Unpacks releases, applies Debian's patches, and declares the result for bills of materials. See README.md.
function(assize, packages)
  local tools = packages.tools, files = packages.unix.files;
  local recorded = import 'series.json';
  local get(object, field, default=null) = std.get(object, field, default);
  local last(text, separator) = std.reverse(std.split(text, separator))[0];
  local fetch(revision) = assize.fetch({ debian: revision.debian, hash: revision.hash });
  local isDiff(revision) = std.endsWith(revision.debian, '.diff.gz');

  // `a/a_1.0-2.debian.tar.xz` and `a/a_1.0.orig.tar.gz` both belong to the release `a/a_1.0`.
  local releaseOf(file) =
    local parts = std.split(file, '.orig');
    if std.length(parts) > 1 then parts[0] else std.join('-', std.reverse(std.reverse(std.split(file, '-'))[1:]));

  // The directory `debian` of a revision. In the older format, one patch has all changes.
  local directory(revision) = assize.derivation({
    name: std.split(revision.debian, '/')[0] + '-debian',
    inputs: { archive: fetch(revision), files: tools.files, unpack: packages.stage0.unpack },
    local unpack(args) = { run: '/in/unpack', args: ['unpack'] + args },
    stdin: { series: ['all.diff'] },
    steps: if !isDiff(revision) then [unpack(['/in/archive', '/out', '--strip', '1', '--only', 'changelog', '--only', 'patches/**'])] else [
      files(['copy', '/in/archive', '/build/all.diff.gz']),
      unpack(['/build/all.diff.gz', '/out/patches']),
      files(['write', '--json-field', 'series', '/out/patches/series']),
    ],
  });

  // The version with its epoch, and each patch followed by its advisories. The record saves rounds of evaluation.
  local seriesOf(revision) = get(recorded, revision.hash, {
    local from = directory(revision),
    local diff = assize.read(from, 'patches/all.diff'),
    local changelog = if isDiff(revision) then std.split(diff, '/debian/changelog')[2] else assize.read(from, 'changelog'),
    // The older format treats its new files as if they were empty.
    [if isDiff(revision) then 'creates']:
      [std.splitLimit(last(it, '\n'), '/', 1)[1] for it in std.reverse(std.reverse(std.split(diff, '\n@@ -0,0 '))[1:])],
    version: std.splitLimit(std.splitLimit(changelog, '(', 1)[1], ')', 1)[0],
    patches: [
      words[0]
      for file in assize.glob(from, ['patches/series'])
      for line in std.split(std.strReplace(assize.read(from, file), '\t', ' '), '\n')
      for words in [packages.unix.words(line)]
      if words != [] && words[0][0] != '#'
    ],
  });

  local patchesOf(revision) =
    local skip = get(revision, 'skip', {});
    local matches(name, pattern) =
      name == pattern || std.endsWith(pattern, '*') && std.startsWith(name, std.rstripChars(pattern, '*'));
    local all = [
      {
        name: words[0],
        fixes: words[1:],
        reasons: [it for it in std.objectFields(skip) for pattern in skip[it] if matches(words[0], pattern)],
      }
      for line in seriesOf(revision).patches
      for words in [std.split(line, ' ')]
      if !std.member(get(revision, 'forOtherArchives', []), words[0])
    ];
    local unknown = [it for it in std.flattenArrays(std.objectValues(skip)) if !std.any([matches(p.name, it) for p in all])];
    assert unknown == [] : '`skip` names `%s`, which is not in the series of `%s`' % [unknown[0], revision.debian];
    all;

  // The fields of a component that follow from its revision.
  local revised(revision, patches) = {
    local source = std.split(revision.debian, '/')[0],
    local upstream = last(releaseOf(revision.debian), '_'),
    local reason = get(revision, 'unapplied'),
    local series = if reason == null then seriesOf(revision) else { version: get(revision, 'epoch', '') + upstream },
    name: source,
    version: std.split(last(upstream, 'really'), '+')[0],
    purl: 'pkg:deb/debian/%s@%s?arch=source&distro=debian-%d' % [source, series.version, get(revision, 'release', 13)],
    patches+: { ['debian/patches/' + it.name]: it.fixes for it in patches if it.reasons == [] } +
              { [if 'changelog' in series then 'debian/changelog']: series.changelog },
    gaps: (if reason == null then [] else ["Debian's patches are not applied: " + reason]) + [
      'the patch `%s` is left out: %s' % [it.name, it.reasons[0]]
      for it in patches
      if it.reasons != [] && (it.fixes != [] || std.member(std.asciiUpper(it.name), 'CVE-'))
    ],
  } + get(revision, 'component', {});

  {
    local sources = self,

    // Debian's revisions, by the names of their sources.
    revisions:: import 'debian.libsonnet',
    // The set's revision for the arguments of a fetch, or null.
    revisionFor(archive)::
      local file = get(archive, 'debian', '');
      local source = std.split(file, '/')[0];
      local rows = [get(sources.revisions, it) for it in [source, source + '-testing']];
      ([it for it in rows if it != null && releaseOf(it.debian) == releaseOf(file)] + [null])[0],

    // Declares that `handle` consists of one component.
    describe(handle, component):: handle { billOfMaterials+:: { components: [component], isComplete: true } },
    // The same for the source of a package, whose fields give the defaults.
    of(package, handle, component={}):: sources.describe(
      handle,
      { [it]: package[it] for it in ['name', 'version', 'license'] if std.isString(get(package, it)) } +
      { patches: assize.describePatches(get(package, 'patches', [])) } + component + get(package, 'sourceComponent', {}),
    ),
    // The component of a project on GitHub. OSV knows its tags.
    github(repository, prefix=''):: {
      name: last(repository, '/'),
      purl: 'pkg:github/%s@%s%s' % [std.asciiLower(repository), prefix, self.version],
    },

    // Unpacks the `archive` of a package. `only` has globs, which are relative to the directory `inside`.
    unpack(package, only=[], inside=null)::
      local revision = get(package, 'debianRevision', sources.revisionFor(package.archive));
      local patches = if revision == null || get(revision, 'unapplied') != null then [] else patchesOf(revision);
      local applied = ['/in/debian/patches/' + it.name for it in patches if it.reasons == []];
      local name = package.name + '-source';
      local archive = assize.fetch(package.archive);
      local strip = if get(package, 'hasTopDirectory', true) then 1 else 0;
      local plain = tools.unpack({ name: name, archive: archive, strip: if inside == null then strip else strip + 1, only: only });
      // A patch can change any file, so `only` applies last.
      local top = if only == [] && inside == null then '/out' else '/build';
      local patched = assize.derivation({
        name: name,
        inputs: { archive: archive, debian: directory(revision), files: tools.files, unpack: packages.stage0.unpack },
        stdin: { empty: '' },
        local select = files(['select', std.join('/', [top, inside]), '/out'] + if only == [] then ['**'] else only),
        steps: [{ run: '/in/unpack', args: ['unpack', '/in/archive', top, '--strip', std.toString(strip)] }] +
               [files(['write', '--json-field', 'empty', top + '/' + it]) for it in get(seriesOf(revision), 'creates', [])] +
               [files(['patch', top] + applied)] + if top == '/out' then [] else [select],
      });
      if revision == null then sources.of(package, plain)
      else if releaseOf(revision.debian) != releaseOf(get(package.archive, 'debian', revision.debian)) then
        error '`%s` has the patches for another version than `%s`' % [revision.debian, package.archive.debian]
      else sources.of(package, if applied == [] then plain else patched, revised(revision, patches)) { unpatched:: plain },

    // For `packages/update`: the files of all applied revisions, and the fetches that it moves.
    directories:: tools.tree({
      name: 'debian-directories',
      local rows = std.mapWithKey(function(_, it) it { component: null }, sources.revisions),
      src: tools.write({ name: 'revisions', file: 'revisions.json', text: std.manifestJsonMinified(rows) }),
      add: { [it.key]: directory(it.value) for it in std.objectKeysValues(sources.revisions) if !('unapplied' in it.value) },
    }),
    pins:: {
      revisions: std.mapWithKey(function(_, it) fetch(it), sources.revisions),
      archives: {
        [name]: assize.fetch(package.archive)
        for name in std.objectFields(packages) + packages.hiddenPackages + packages.optionalPackages + ['bison', 'flex']
        for package in [packages[name]]
        if std.objectHasAll(package, 'archive') && !std.objectHasAll(package, 'lock')
      },
    },
  }
