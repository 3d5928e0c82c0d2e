// CMake and CTest in one module. Their own build would compile half of the files twice, on one core.
function(assize, packages)
  local unix = packages.unix, words = unix.words;
  local kwsysHeaders = words(|||
    Base64.h CommandLineArguments.hxx Configure.h Configure.hxx Directory.hxx DynamicLoader.hxx Encoding.h Encoding.hxx
    FStream.hxx Glob.hxx MD5.h Process.h RegularExpression.hxx Status.hxx String.h System.h SystemInformation.hxx
    SystemTools.hxx Terminal.h
  |||);
  local forOtherSystems = unix.paths('Source/%s.cxx', |||
    *Ghs* *VisualStudio* *XCode* cmCPluginAPI cmDebugger* cmFileLockUnix cmFileLockWin32 cmGlobal*MakefileGenerator
    cmGlobalWatcom* cmIDEOptions cmMachO cmVS* cmXCOFF cmcldeps
  |||);
  // Only these files get the full C library, so that a change to its headers leaves the others alone.
  local nearSystem = unix.paths('Source/%s.cxx', 'cmFileLock cmGetPipes cmSystemTools cmTimestamp cmakemain ctest CTest/cmProcess');
  // These files have private names that a neighbour has too.
  local apart = unix.paths('Source/%s.cxx', |||
    CTest/cmCTestTestMeasurementXMLParser cmCMakePresetsGraph cmCMakePresetsGraphReadJSONPackagePresets
    cmExportInstallCMakeConfigGenerator cmInstallProgramsCommand cmcmd
  |||);
  // Most of the time for one file goes into the templates of the standard library.
  local mergedFiles = 20;

  unix.program {
    local this = self,
    name:: 'cmake',
    version:: '3.31.6',
    description:: 'Configures, builds and tests software, and runs CMake scripts',
    license:: 'BSD-3-Clause',
    homepage:: 'https://cmake.org/',
    updates:: 'debian:cmake',
    archive:: {
      debian: 'cmake/cmake_3.31.6.orig.tar.gz',
      hash: 'sha256:653427f0f5014750aafff22727fb2aa60c6c732ca91808cfb78ce22ddd9e55f0',
    },
    only:: ['Modules/**', 'Source/**', 'Templates/**', 'Utilities/cmlibarchive/libarchive/archive_getdate.*'] +
           unix.paths('Utilities/%s/**', 'KWIML cm3p cmcurl/include cmelf cmjsoncpp cmlibrhash cmlibuv cmllpkgc std'),

    local numbers = std.split(this.version, '.'),
    local all = assize.glob(this.src, ['Source/*.cxx', 'Source/CTest/*.cxx'], forOtherSystems),
    add:: { own: assize.source('src') },
    copies:: { ['cmsys/' + it]: 'Source/kwsys/%s.in' % it for it in kwsysHeaders },
    edits:: { ['cmsys/' + it]: unix.fill({ KWSYS_NAMESPACE: 'cmsys' }) for it in kwsysHeaders } + {
      'cmsys/Configure.h'+: unix.fill({ KWSYS_BUILD_SHARED: 0, KWSYS_NAME_IS_KWSYS: 0 }),
      'cmsys/Configure.hxx'+:
        unix.fill({ KWSYS_CXX_HAS_EXT_STDIO_FILEBUF_H: 0, KWSYS_STL_HAS_WSTRING: 1, KWSYS_SYSTEMTOOLS_USE_TRANSLATION_MAP: 1 }),
      // In this configuration, libuv needs no threads.
      'Utilities/cmlibuv/include/uv/unix.h': [['#ifdef CMAKE_BOOTSTRAP', '#if 1']],
      'Source/cmakemain.cxx': [['int main(', 'int cmake_main(']],
      // The platform `WASI` has no processes, and projects take it for a bare one.
      'Modules/CMakeDetermineSystem.cmake': [['"${CMAKE_HOST_SYSTEM_NAME}")', 'Assize)']],
      'Source/ctest.cxx': [['int main(', 'int ctest_main(']],
    },
    config:: {
      ['merged/%d.cxx' % first]:
        std.lines(['#include "%s"' % it for it in all[first:first + mergedFiles] if !std.member(nearSystem + apart, it)])
      for first in std.range(0, std.length(all) - 1)[::mergedFiles]
    } + {
      'cmConfigure.h': '#pragma once\n#include "cmsys/Configure.hxx"\n' + unix.defines({
        CMAKE_BIN_DIR: '"/bin"',
        CMAKE_DATA_DIR: '"/share/cmake"',
        CMAKE_DOC_DIR: '"/share/doc/cmake"',
        CM_FALLTHROUGH: 'cmsys_FALLTHROUGH',
        CMake_DEFAULT_RECURSION_LIMIT: 400,
        CMake_STAT_HAS_ST_MTIM: 1,
        HAVE_UNSETENV: 1,
      }),
      'Modules/Platform/Assize.cmake': importstr 'Assize.cmake',
      'Modules/Platform/Assize-Initialize.cmake': 'set(UNIX 1)\n',
      'Utilities/cmlibuv/src/sys/statfs.h': '#include <sys/statvfs.h>\n#define statfs statvfs\n',
      'cmSTL.hxx': { CMake_HAVE_CXX_FILESYSTEM: 1, CMake_HAVE_CXX_MAKE_UNIQUE: 1 },
      'cmThirdParty.h': { ['CMAKE_USE_SYSTEM_' + it]: 1 for it in words('EXPAT LIBARCHIVE ZLIB') },
      'cmVersionConfig.h': {
        CMake_VERSION: '"%s"' % this.version,
        CMake_VERSION_IS_DIRTY: 0,
        CMake_VERSION_MAJOR: numbers[0],
        CMake_VERSION_MINOR: numbers[1],
        CMake_VERSION_PATCH: numbers[2],
        CMake_VERSION_SUFFIX: '""',
      },
    },

    cc+:: { exceptions:: true, fullLibc:: true, cflags:: ['-O1'] },
    dependencies:: [packages.expat, packages.libarchive, packages.zlib],
    libraries:: packages.libarchive.dependencies,
    local units(files, flags=[], cc=this.cc, headers=[]) = cc.units({
      name: this.name,
      src: this.tree,
      files: files,
      headers: ['cmsys/*'],
      include: words('. Source Source/CTest Source/LexerParser Utilities') +
               unix.paths('Utilities/%s', 'cmjsoncpp/include cmlibuv/include cmlibuv/src std'),
      dependencies: this.dependencies + headers,
      flags: ['-D_GNU_SOURCE', '-DNDEBUG', '-w'] + flags + this.flags,
    }),
    portableObjects:: units(
      ['merged/*.cxx', 'Source/LexerParser/*.cxx', 'Utilities/cmjsoncpp/src/lib_json/*.cpp'] + apart,
      cc=this.cc { fullLibc:: false },
      headers=[{ headers: packages.libc.addedHeaders }],
    ),
    local forking = this.cc { exceptions:: false, setjmp:: true },
    local kwsys = ['-DKWSYS_NAMESPACE=cmsys', '-DKWSYS_STRING_C'] +
                  unix.paths('-DKWSYS_CXX_HAS_%s=1', 'SETENV UNSETENV UTIMENSAT UTIMES'),
    objects::
      self.portableObjects + units(nearSystem + ['own/*.cxx']) +
      units(words('Source/*.c Source/LexerParser/*.c Utilities/cmlibrhash/librhash/*.c Utilities/cmllpkgc/*.c'), ['-DNO_IMPORT_EXPORT']) +
      units(unix.paths('Source/kwsys/%s.c', 'Base64 EncodingC MD5 ProcessUNIX String System Terminal'), kwsys, forking) +
      units(unix.paths('Source/kwsys/%s.cxx', |||
        CommandLineArguments Directory DynamicLoader EncodingCXX FStream Glob RegularExpression Status SystemInformation
        SystemTools
      |||), kwsys) +
      units(unix.paths('Utilities/cmlibuv/src/%s.c', |||
        strscpy strtok timer uv-common unix/cmake-bootstrap unix/core unix/fs unix/loop unix/loop-watcher unix/no-fsevents
        unix/pipe unix/poll unix/posix-hrtime unix/posix-poll unix/process unix/signal unix/stream unix/tcp unix/tty
      |||), ['-DCMAKE_BOOTSTRAP'], forking),

    build:: packages.tools.wrap({
      name: this.name,
      src: this.executable,
      add: { 'share/cmake': packages.tools.select({ name: 'cmake-modules', from: this.tree, globs: ['Modules/**', 'Templates/**'] }) },
      // CMake looks for its modules beside the directory in which it finds itself.
      local wrapper = { module: 'bin/cmake.wasm', env: { PATH: '/bin' }, mounts: { '/share/cmake': 'share/cmake' } },
      programs: { cmake: wrapper, ctest: wrapper },
    }),
    check:: packages.sh.check.systems.cmake,
  }
