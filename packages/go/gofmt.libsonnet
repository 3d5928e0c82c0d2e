function(assize, packages) assize.package {
  local this = self,
  name:: 'gofmt',
  version:: packages.go.version,
  description:: 'Formats Go programs',
  license:: 'BSD-3-Clause',
  homepage:: 'https://go.dev/cmd/gofmt',
  updates:: 'debian:golang-1.24',
  access:: { env: ['PWD'] },
  archive:: packages.go.archive,
  src:: packages.go.cmd,
  // Arguments for the linker.
  flags:: [],
  build:: packages.go.program({
    name: this.name,
    src: if this.patches == [] then this.src
    else packages.tools.tree({ name: 'gofmt-patched', src: this.src, patches: this.patches }),
    directory: 'src/cmd',
    package: './gofmt',
    ldflags: this.flags,
  }),
  check:: packages.tools.expect({
    name: 'gofmt-check',
    tool: this,
    args: ['-s'],
    stdin: 'package p\nimport ("os";"fmt")\nfunc f(a[]int){for i,_:=range a[1:len(a)]{fmt.Fprint(os.Stdout,i)}}\n',
    contains: ['import (\n\t"fmt"\n\t"os"\n)\n', '\tfor i := range a[1:] {\n\t\tfmt.Fprint(os.Stdout, i)\n\t}\n'],
  }),
}
