function(assize, packages)
  local unix = packages.unix;
  unix.program {
    name:: 'cmark',
    version:: '0.30.2',
    description:: 'Converts Markdown (CommonMark) to HTML, LaTeX, man pages and XML',
    license:: 'BSD-2-Clause AND MIT',
    homepage:: 'https://github.com/commonmark/cmark',
    updates:: 'debian:cmark',
    archive:: {
      debian: 'cmark/cmark_0.30.2.orig.tar.gz',
      hash: 'sha256-bH0ryuoUM9l32P7QtVtxydBFp832FuPNLc6QB9p1PbM=',
    },
    only:: ['src/*'],
    copies:: { 'src/cmark_version.h': 'src/cmark_version.h.in' },
    local parts = std.split(self.version, '.'),
    edits:: {
      'src/cmark_version.h': unix.fill({
        PROJECT_VERSION_MAJOR: parts[0],
        PROJECT_VERSION_MINOR: parts[1],
        PROJECT_VERSION_PATCH: parts[2],
      }),
    },
    config:: {
      'src/config.h': '#include <stdbool.h>\n' + unix.defines({ CMARK_INLINE: 'inline', 'CMARK_ATTRIBUTE(list)': '' }),
      'src/cmark_export.h': { CMARK_EXPORT: '' },
    },
    files:: ['src/*.c'],
    include:: ['src'],
    check:: self.test([
      self.run(['--smart', 'a.md'], stdout='/out/a.html'),
      unix.equal('/out/a.html', '/build/a.html'),
    ], {
      'a.md': '# Title\n\n* *one* &auml;\n* ["two"](/x)\n',
      'a.html': '<h1>Title</h1>\n<ul>\n<li><em>one</em> ä</li>\n<li><a href="/x">“two”</a></li>\n</ul>\n',
    }),
  }
