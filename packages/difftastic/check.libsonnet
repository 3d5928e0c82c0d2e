// Runs each parser. After a parse error, difftastic would name the language `Text`.
function(assize, tools, difft)
  local samples = {
    'a.sh': ['Bash', 'cat <<END\n%d\nEND'],
    'a.c': ['C', 'int x = %d;'],
    'a.cmake': ['CMake', 'set(X %d)'],
    Dockerfile: ['Dockerfile', 'FROM debian:%d'],
    'a.cpp': ['C++', 'auto x = R"(%d)";'],
    'a.css': ['CSS', 'a b { order: %d; }'],
    'a.go': ['Go', 'package a\nvar x = %d'],
    'a.tf': ['HCL', 'x = "%d"'],
    'a.html': ['HTML', '<p>x</p><script>f(%d)</script>'],
    'a.java': ['Java', 'class A { int x = %d; }'],
    'a.js': ['JavaScript', 'let x = `%d`'],
    'a.json': ['JSON', '[%d]'],
    'a.lua': ['Lua', 'x = [[%d]]'],
    Makefile: ['Make', 'all:\n\techo %d'],
    'a.nix': ['Nix', '{ x = "%d"; }'],
    'a.php': ['PHP', '<?php $x = "%d";'],
    'a.proto': ['Proto', 'syntax = "proto3";\nmessage A { bool x = %d; }'],
    'a.py': ['Python', 'def f():\n    return %d'],
    'a.rb': ['Ruby', 'x = "#{%d}"'],
    'a.rs': ['Rust', 'const X: &str = r"%d";'],
    'a.toml': ['TOML', 'x = %d'],
    'a.ts': ['TypeScript', 'let x: number = %d'],
    'a.tsx': ['TypeScript TSX', 'let x = <a>%d</a>'],
    'a.xml': ['XML', '<a>%d</a>'],
    'a.yaml': ['YAML', 'x:\n  - %d'],
    // The parser for Julia is not built.
    'a.jl': ['Text', 'x = %d'],
  };
  local files = std.objectFields(samples);
  local side(number) = assize.derivation({
    name: 'difft-samples',
    inputs: { files: tools.files },
    stdin: { [file]: samples[file][1] % number + '\n' for file in files },
    steps: [{ run: '/in/files', args: ['files', 'write', '--json-field', file, '/out/' + file] } for file in files],
  });
  local file = 'src/diff/stack.rs';
  {
    parsers: tools.expect({
      name: 'difft-check-parsers',
      tool: difft,
      inputs: { old: side(1), new: side(2) },
      args: ['/in/old', '/in/new'],
      contains: ['%s --- %s\n' % [file, samples[file][0]] for file in files],
    }),
    layout: tools.expect({
      name: 'difft-check-layout',
      tool: difft,
      inputs: {
        old: difft.src,
        new: tools.substitute({ name: 'difft-reformatted', from: difft.src, file: file, replace: [[' {\n', '\n{\n']] }),
      },
      args: ['/in/old/' + file, '/in/new/' + file],
      contains: ['--- Rust\nNo syntactic changes.'],
    }),
  }
