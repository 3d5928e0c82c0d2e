// Each check is a build that fails if the result is wrong.
function(assize, packages, go)
  local sample(name, fields={}) = go.program({ name: name, src: assize.source('samples/' + name) } + fields);
  local prints(program, texts) =
    packages.tools.expect({ name: 'go-check-' + program.name, tool: program, contains: texts });
  local features = { package: './cmd/features', tags: ['extra'], ldflags: ['-X=main.stamp=set'] };
  local linux = { os: 'linux', arch: 'amd64' };

  {
    hello: prints(sample('hello'), ['hello from go%s on wasip1/wasm' % go.version]),
    vendored: prints(sample('vendored'), ['example.org/greeting@v1.2.3/greeting.go']),
    child: packages.sh.check.child(sample('child')),
    features: prints(sample('features', features), [
      'embed: [text/shown.txt] [text/_hidden.txt text/shown.txt]',
      'assembly: 42',
      'tags: extra',
      'ldflags: set',
      'old loops: true',
      'file: example.org/features/cmd/features/main.go',
      'zone: 1970-01-01 09:00:00 +0900 JST',
      'dep\texample.org/old\tv1.0.0\n=>\t./old\t(devel)',
      'asynctimerchan=1',
      'recovered: <nil>',
    ]),
    release: go.release({
      name: 'hello',
      src: assize.source('samples/hello'),
      targets: ['linux/amd64', 'darwin/arm64', 'windows/amd64'],
    }),

    // The pinned tools build themselves.
    fixpoint: {
      [name]: assize.derivation({
        name: 'go-fixpoint-' + name,
        inputs: { files: packages.tools.files, pinned: go.toolchain[name].input, next: go.next.toolchain[name].input },
        steps: [{
          run: '/in/files',
          args: ['files', 'test-equal', '/in/pinned' + go.toolchain[name].module, '/in/next/bin/%s.wasm' % name],
        }],
      })
      for name in std.objectFields(go.toolchain)
    },

    // Builds cannot run native programs. `.ci/go` runs these, and compares them with those of `go build`.
    programs:: {
      local plain = { system: false },
      hello: sample('hello', plain),
      features: sample('features', features + plain),
      vendored: sample('vendored', plain),
      helloLinux: sample('hello', linux),
      featuresLinux: sample('features', features + linux),
    },
  }
