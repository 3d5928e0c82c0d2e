// Compiles clang, LLD and the binary utilities into one module, with an action for each unit and each table in plan.json.
function(assize, packages, source, wasi, flags)
  local unix = packages.unix, words = unix.words;
  local plan = import 'plan.json';
  local components(path) = std.split(path, '/');
  local basename(path) = std.reverse(components(path))[0];
  local dirname(path) = std.join('/', components(path)[:std.length(components(path)) - 1]);
  local isBelow(path, directory) = std.startsWith(path + '/', directory + '/');
  local isBelowAny(path, directories) = std.any([isBelow(path, directory) for directory in directories]);

  // The module links nothing from the prebuilt sysroot. awk only edits headers.
  local fromSource = packages.frozen { sysroot: wasi.sysroot, awk: packages.frozen.awk };
  local linker = fromSource.cc + fromSource.fast.libc + { fullLibc:: true, setjmp:: true };

  // A library reads files up to this directory, such as `llvm/lib/Target/X86` for `llvm/lib/Target/X86/AsmParser`.
  local topOf(library) = std.join('/', components(library)[:if isBelow(library, 'llvm/lib/Target') then 4 else 3]);
  local outputOf(library) = std.strReplace(topOf(library), '/', '-');
  local libraries = std.objectFields(plan.units);
  local parts = packages.tools.split({
    name: 'llvm-files',
    from: source.patched,
    parts: { [outputOf(top)]: [top + '/**'] for top in std.set(std.map(topOf, libraries)) } +
           { headers: unix.paths('%s/include/**', 'clang lld llvm third-party/siphash'), descriptions: ['**/*.td'] },
  });

  // TableGen writes headers that most libraries need. It is built in two stages, since its second stage needs some too.
  local support = words('llvm/lib/Demangle llvm/lib/Support llvm/lib/TableGen');
  local generatorLibraries = {
    'llvm-min-tblgen': support + ['llvm/utils/TableGen/Basic'],
    'llvm-tblgen': support + ['llvm/lib/CodeGenTypes', 'llvm/utils/TableGen'],
    'clang-tblgen': support + ['clang/lib/Support', 'clang/utils/TableGen'],
  };
  local tableDirectoriesOf(library) =
    if isBelowAny(library, generatorLibraries['llvm-min-tblgen'] + generatorLibraries['clang-tblgen']) then []
    else ['llvm/include'] + (if isBelow(library, 'clang') then ['clang/include'] else []) +
         [directory for directory in std.objectFields(plan.tables) if isBelow(library, directory)];

  // Only these libraries get the full C library, so that a change to its headers leaves the others alone.
  local nearSystem = ['llvm/lib/Support'];
  local portable = packages.cc { baseSysroot:: wasi.headers, cflags:: ['-Os', '-fno-ident'] };
  local full = portable { fullLibc:: true, setjmp:: true };

  {
    local table(directory, file) =
      local command = words(plan.tables[directory][file]);
      local include = [dirname(command[1]), 'clang/include', 'llvm/include', 'llvm/lib/Target'];
      assize.run({
        name: 'llvm-' + file,
        tool: $.generators[command[0]],
        inputs: { src: parts.descriptions },
        args: command[2:] + ['-I/in/src/' + path for path in include] + ['/in/src/' + command[1], '-o', '/out/' + file],
      }),

    // Maps a directory of the source to the generated files below it.
    tables: {
      [root]:
        local all = [
          { directory: directory[std.length(root):], output: table(directory, file) }
          for directory in std.objectFields(plan.tables)
          if isBelow(directory, root)
          for file in std.objectFields(plan.tables[directory])
        ];
        local numbers = std.range(0, std.length(all) - 1);
        assize.derivation({
          name: std.strReplace(root, '/', '-') + '-tables',
          inputs: { ['table%d' % n]: all[n].output for n in numbers } + { files: packages.tools.files },
          steps: [unix.files(['copy', '/in/table%d/.' % n, '/out%s/' % all[n].directory]) for n in numbers],
        })
      for root in ['clang/include', 'llvm/include'] + [path for path in std.objectFields(plan.tables) if components(path)[1] != 'include']
    },

    // Compiles `paths` as if they were one file.
    local compile(library, paths, src=parts[outputOf(library)], tableDirectories=tableDirectoriesOf(library)) =
      local cc = if isBelowAny(library, nearSystem) then full else portable;
      local isCxx = std.endsWith(paths[0], '.cpp');
      local name = std.split(basename(paths[0]), '.')[0];
      local tables = { [std.strReplace(directory, '/', '-')]: $.tables[directory] for directory in tableDirectories };
      local include = ['src/' + library, 'src/' + topOf(library), 'configuration'] + std.objectFields(tables) +
                      unix.paths('headers/%s/include', 'clang lld llvm third-party/siphash');
      local last = std.length(paths) - 1;
      assize.derivation({
        name: '%s-%s' % [components(library)[0], name],
        inputs: tables { clang: cc.clang, configuration: source.configuration, headers: parts.headers, src: src, sysroot: cc.sysroot },
        steps: [{
          run: '/in/clang/' + cc.module,
          args: cc.argv('clang') + cc.flagsFor(isCxx) + (if isCxx then ['-std=c++17', '-fno-rtti'] else []) +
                words('-w -fno-strict-aliasing -DNDEBUG -D_GNU_SOURCE -DCLANG_BUILD_STATIC -DLLVM_BUILD_STATIC') + flags +
                ['-I/in/' + directory for directory in include] + ['--include=/in/src/' + path for path in paths[:last]] +
                ['-c', '/in/src/' + paths[last], '-o', '/out/%s.o' % name],
        }],
      }) { object:: name + '.o', needs:: ['c++'] },

    objects: {
      [library]: [
        compile(library, ['%s/%s%s' % [library, file, if std.endsWith(file, '.c') then '' else '.cpp'] for file in words(unit)])
        for unit in plan.units[library]
      ]
      for library in libraries
    },
    local objectsBelow(directories) = std.flattenArrays([$.objects[library] for library in libraries if isBelowAny(library, directories)]),

    local generatorMain = compile('llvm/utils/TableGen/Basic', ['llvm/utils/TableGen/llvm-min-tblgen.cpp']),
    generators: {
      [name]: linker.program({
        name: name,
        objects: objectsBelow(generatorLibraries[name]) + if name == 'clang-tblgen' then [] else [generatorMain],
      })
      for name in std.objectFields(generatorLibraries)
    },

    local onlyForGenerators = words('clang/utils llvm/lib/TableGen llvm/utils'),
    program: linker.program({
      name: 'llvm',
      objects: [compile('llvm', ['main.cpp'], assize.source('src'), [])] +
               objectsBelow([library for library in libraries if !isBelowAny(library, onlyForGenerators)]),
      ldflags: ['--strip-all', '--compress-relocations'],
    }),
  }
