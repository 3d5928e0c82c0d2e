// Perl with its standard library. As in a native build, miniperl generates most of the files.
function(assize, packages) packages.unix.program {
  local this = self,
  local unix = packages.unix,
  local tools = packages.tools,
  local prefix = '/usr/local/lib/perl5',
  local words(text) = unix.paths('%s', text),

  name:: 'perl',
  version:: '5.40.1',
  access:: { env: ['HOME'] },
  description:: 'Runs Perl scripts, with the standard library',
  license:: 'Artistic-1.0-Perl OR GPL-1.0-or-later',
  homepage:: 'https://www.perl.org/',
  updates:: 'debian:perl',
  archive:: {
    debian: 'perl/perl_5.40.1.orig.tar.xz',
    hash: 'sha256:dfa20c2eef2b4af133525610bbb65dd13777ecf998c9c5b1ccf0d308e732ee3f',
  },
  setjmp:: true,
  cc+:: { fullLibc:: true },

  // The modules that have C code, by the paths of their XS files.
  local extensions = {
    [std.strReplace(std.split(path, '/')[1], '-', '::')]: path
    for path in words(|||
      cpan/Digest-MD5/MD5 cpan/Digest-SHA/SHA cpan/Encode/Encode cpan/Filter-Util-Call/Call cpan/MIME-Base64/Base64
      cpan/Math-BigInt-FastCalc/FastCalc cpan/Time-Piece/Piece cpan/Compress-Raw-Zlib/Zlib dist/Data-Dumper/Dumper
      dist/IO/IO dist/Storable/Storable dist/Time-HiRes/HiRes dist/Unicode-Normalize/Normalize ext/B/B ext/Fcntl/Fcntl
      ext/File-Glob/Glob ext/Hash-Util/Util ext/Hash-Util-FieldHash/FieldHash ext/I18N-Langinfo/Langinfo
      ext/Opcode/Opcode ext/POSIX/POSIX ext/PerlIO-encoding/encoding ext/PerlIO-via/via ext/Sys-Hostname/Hostname
      ext/attributes/attributes ext/mro/mro ext/re/re
    |||)
  } + {
    Cwd: 'dist/PathTools/Cwd',
    'Encode::Byte': 'cpan/Encode/Byte/Byte',
    'Encode::Unicode': 'cpan/Encode/Unicode/Unicode',
    'List::Util': 'cpan/Scalar-List-Utils/ListUtil',
  },
  local omitted = words(|||
    Amiga-ARexx Amiga-Exec CPAN Compress-Raw-Bzip2 DB_File Devel-PPPort Devel-Peek File-DosGlob GDBM_File IPC-SysV
    NDBM_File ODBM_File PerlIO-mmap SDBM_File Socket Sys-Syslog Unicode-Collate VMS-DCLsym VMS-Filespec VMS-Stdio Win32
    Win32API-File Win32CORE XS-APItest XS-Typemap threads threads-shared
  |||),
  local dirname(path) = std.join('/', std.split(path, '/')[:std.length(std.split(path, '/')) - 1]),

  local units(src, files, flags, include=[]) = this.cc.units({
    name: this.name,
    src: src,
    files: files,
    include: ['.'] + include,
    dependencies: [packages.zlib],
    flags: ['-D_GNU_SOURCE', '-fwrapv', '-fno-strict-aliasing'] + flags + this.flags,
  }),
  local link(name, objects, layer={}) = (this.cc + layer).program({
    name: name,
    objects: objects,
    libraries: [packages.zlib],
  }),

  local settings = (import 'config.libsonnet')(unix, prefix) + {
    extensions: std.strReplace(std.join(' ', std.objectFields(extensions)), '::', '/'),
    static_ext: self.extensions,
  },
  config:: {
    settings: std.join('', ["%s='%s'\n" % [name, settings[name]] for name in std.objectFields(settings)]),
    // This header supports older versions of Perl.
    'ppport.h': '',
  },
  edits:: {
    // In a build, a child cannot return from the function that has forked.
    'iperlsys.h': [['my_fork()', 'fork()']],
    // The script cannot start the preprocessor, so it reads the header itself.
    local header = "'/in/sysroot/include/wasm32-wasip1/__errno_values.h'",
    'ext/Errno/Errno_pm.PL': [
      ['= get_files()', '= ' + header],
      ['"$cpp < errno.c |"', header],
      [@'/"(.*?)"\s*\[\s*\[\s*(.*?)\s*\]\s*\]/;', @'/^#define (E\w+) +(\w+)/; $expr = $err{$expr} // $expr;'],
    ],
  },
  generators:: {
    awk: packages.frozen.awk,
    script: assize.source('configure.awk'),
    uudmap: packages.frozen.cc.program({
      name: 'uudmap',
      objects: packages.cc.units({ name: 'perl', src: this.src, files: ['generate_uudmap.c'] }),
    }),
  },
  generate:: [
    unix.step('awk', ['-f', '/in/script', '/out/settings', '/out/Porting/config.sh', '/out/config_h.SH']),
    unix.step('uudmap', unix.paths('/out/%s.h', 'uudmap bitcount mg_data')),
  ],

  local common = units(this.tree, unix.paths('%s.c', |||
    av builtin caretx class deb doio doop dquote dump globals gv hv keywords locale mathoms mg mro_core numeric pad peep
    perlio perly pp pp_ctl pp_hot pp_pack pp_sort pp_sys reentr regcomp regcomp_debug regcomp_invlist regcomp_study
    regcomp_trie regexec run scope sv taint time64 toke utf8 util
  |||), ['-DPERL_CORE']),
  local special = ['op.c', 'perl.c', 'universal.c'],
  local main = ['-DPERL_CORE', '-DNO_ENV_ARRAY_IN_MAIN'],
  local miniperl = link('miniperl', common + units(
    this.tree, special + ['miniperlmain.c'], main + ['-DPERL_IS_MINIPERL', '-DPERL_EXTERNAL_GLOB', '-O0']
  ), packages.frozen.layer),
  local mini(directory, args) =
    unix.step('miniperl', ['-I/out/lib'] + args) { cwd: std.rstripChars('/out/' + directory, '/') },
  // A copy of `src` with the changes of `steps`.
  local stage(name, src, steps, inputs={}) = assize.derivation({
    name: 'perl-' + name,
    inputs: inputs { files: tools.files, miniperl: miniperl, src: src },
    env: { PERL_CORE: '1' },
    steps: [unix.files(['copy', '/in/src/.', '/out'])] + steps,
  }),

  local unicode = stage('unicode', this.tree, [
    mini('', ['/in/install'] + omitted),
    mini('', ['make_patchnum.pl']),
    mini('', ['configpm']),
    mini('dist/lib', ['lib_pm.PL']),
    unix.files(['copy', '/out/dist/lib/lib.pm', '/out/lib/']),
    mini('', ['lib/unicore/mktables', '-C', 'lib/unicore', '-P', 'pod', '-q']),
  ], { install: assize.source('install.pl') }),

  local module(directory, name) = [
    mini(directory, [name + '_pm.PL']),
    unix.files(['copy', '/out/%s/%s.pm' % [directory, name], '/out/lib/']),
  ],
  local xsubpp(path, from=path) = mini(dirname(path), [
    '/out/lib/ExtUtils/xsubpp', '-noversioncheck', '-noprototypes', '-typemap', '/out/lib/ExtUtils/typemap',
    '-output', '/out/%s.c' % path, '/out/%s.xs' % from,
  ]),
  local regex = words('comp comp_debug comp_invlist comp_study comp_trie exec'),
  local generated = stage(
    'generated',
    unicode,
    module('dist/XSLoader', 'XSLoader') + module('ext/DynaLoader', 'DynaLoader') + module('ext/Errno', 'Errno') +
    [
      mini(dirname(extensions[name]), ['/in/prepare', 'PERL_CORE=1'])
      for name in words('B Encode Encode::Byte Fcntl File::Glob I18N::Langinfo POSIX Unicode::Normalize')
    ] + [
      mini(dirname(table), ['/out/cpan/Encode/bin/enc2xs', '-Q', '-o', file + '.c', '-f', file + '.fnm'])
      for table in ['cpan/Encode/def_t', 'cpan/Encode/Byte/byte_t']
      for file in [table[std.length(dirname(table)) + 1:]]
    ] +
    [
      unix.files(['copy', '/out/%s/fallback/.' % it, '/out/' + it])
      for it in ['cpan/Compress-Raw-Zlib', 'dist/Time-HiRes']
    ] +
    [unix.files(['copy', '/out/reg%s.c' % it, '/out/ext/re/re_%s.c' % it]) for it in regex] +
    [xsubpp(path) for path in std.objectValues(extensions)] +
    [
      xsubpp('ext/DynaLoader/DynaLoader', 'ext/DynaLoader/dl_none'),
      mini('', ['-MExtUtils::Miniperl', '-e', 'writemain(\\"perlmain.c", @ARGV)', 'DynaLoader'] +
               words(settings.extensions)),
    ],
    { prepare: assize.source('prepare.pl'), sysroot: packages.sysroot },
  ),

  local extensionFlags = {
    'Compress::Raw::Zlib': ['-DGZIP_OS_CODE=3', '-DZ_HAVE_UNISTD_H', '-DPerl_crz_BUILD_ZLIB=0'],
    Cwd: ['-DDOUBLE_SLASHES_SPECIAL=0'],
    'List::Util': ['-DPERL_EXT'],
    'Time::HiRes': unix.paths('-DTIME_HIRES_%s', 'CLOCKID_T CLOCK_GETTIME NANOSLEEP'),
    re: unix.paths('-DPERL_EXT%s', '_RE_BUILD _RE_DEBUG _RE_STATIC') + ['-DPERL_EXT'],
  },
  local extensionFiles = {
    Encode: ['cpan/Encode/def_t.c', 'cpan/Encode/encengine.c'],
    'Encode::Byte': ['cpan/Encode/Byte/byte_t.c'],
    'File::Glob': ['ext/File-Glob/bsd_glob.c'],
    re: ['ext/re/re_%s.c' % it for it in regex],
  },
  local code =
    tools.select({ name: 'perl-code', from: generated, globs: unix.paths('**/*.%s', 'c h inc exh act tab') }),
  executable:: link(this.name, common + units(code, special + ['perlmain.c'], main) + std.flattenArrays([
    units(
      code,
      [extensions[name] + '.c'] + std.get(extensionFiles, name, []),
      std.get(extensionFlags, name, []),
      ['cpan/Encode/Encode'],
    )
    for name in std.objectFields(extensions)
  ]) + units(code, ['ext/DynaLoader/DynaLoader.c'], [])),
  data:: {
    [prefix]: assize.run({
      name: 'perl-library',
      tool: tools.files,
      inputs: { src: generated },
      args: ['select', '/in/src/lib', '/out'] +
            unix.paths('!%s', '**/*.t **/*.pod **/t/** unicore/*.txt unicore/*/*.txt unicore/mktables*'),
    }),
  },

  // A failed test of the release changes the exit code.
  check:: self.test([
    self.run(['t/%s.t' % std.split(test, ':')[1]], stdout='/tmp/log') { cwd: '/in/src/' + std.split(test, ':')[0] }
    for test in words(|||
      cpan/Encode:utf8strict cpan/Scalar-List-Utils:reduce dist/Data-Dumper:dumper dist/Storable:freeze
      dist/Unicode-Normalize:norm ext/Errno:Errno ext/POSIX:math ext/re:re_funcs
    |||)
  ] + [
    // The file stays open, and the destructor runs last, so this step also covers the end of the interpreter.
    self.run(['-MDigest::SHA=sha256_hex', '-MJSON::PP', '-MCompress::Zlib', '-lane', |||
      $count{$_}++ for @F;
      END {
        open my $saved, '>&', STDOUT or die $!;
        open STDOUT, '>', '/out/words' or die $!;
        print uncompress(compress(JSON::PP->new->canonical->encode(\%count))), sha256_hex('abc');
        print $saved 'saved ', <*.txt>;
        eval { die "caught\n" }; print $@;
        $object = bless [];
      }
      sub DESTROY { print 'destroyed' }
    |||, 'in.txt'], stdout='/out/stdout'),
    unix.contains('/out/words', ['{"be":2,"not":1,"or":1,"to":2}ba7816bf8f01cfea', 'caught', 'destroyed']),
    unix.contains('/out/stdout', ['saved in.txt']),
    // The release fails these two without Debian's patches.
    self.run(['-le', 'print "ABCDE" =~ /(ABCF|BCDE|C)/; eval { pack "x[N999999999]" }; print $@'], stdout='/out/fixed'),
    unix.contains('/out/fixed', ['BCDE', 'structure size is too large']),
  ], { 'in.txt': 'to be or\nnot to be\n' }),
}
