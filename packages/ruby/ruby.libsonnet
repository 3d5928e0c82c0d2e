function(assize, packages) assize.package {
  local this = self,
  local tools = packages.tools,

  name:: 'ruby',
  version:: '4.0.0',
  description:: 'Runs Ruby scripts',
  license:: '(Ruby OR BSD-2-Clause) AND MIT',
  homepage:: 'https://www.ruby-lang.org/',
  updates:: 'npm:@ruby/4.0-wasm-wasi',
  prebuilt:: 'The module is compiled by the Ruby project',
  src:: tools.unpack({
    name: 'ruby-npm',
    archive: assize.fetch({
      npm: '@ruby/4.0-wasm-wasi@2.10.1',
      hash: 'sha256-SLp1OLrbEPgpwTvg954QnH7RSh0p9FpCpdOE7vGNws4=',
    }),
    strip: 2,
    only: ['ruby+stdlib.wasm'],
  }),
  build:: tools.wrap({
    name: this.name,
    src: tools.command({
      name: 'ruby',
      from: this.src,
      module: 'ruby+stdlib.wasm',
      start: assize.source('ruby.wat'),
      traps: ['canonical_abi', 'rb-js-abi-host'],
    }),
    add: { 'lib/main.rb': assize.source('main.rb') },
    // The module never reads the locale, so `-Ku` selects UTF-8.
    programs: {
      ruby: { module: 'bin/ruby.wasm', args: ['-Ku', '-r/ruby-main/main'], mounts: { '/ruby-main': 'lib' } },
    },
  }),
  check:: tools.expect({
    name: 'ruby-check',
    tool: this,
    stdin: 'to be or\nnot to bé\n',
    args: ['-rdigest', '-rjson', '-ryaml', '-lane', |||
      BEGIN { words = [] }
      words += $F
      END {
        puts words.tally.to_json, words.last.reverse
        puts Digest::SHA256.hexdigest('abc'), YAML.load('[6, 7]').inject(:*)
      }
    |||],
    contains: ['{"to":2,"be":1,"or":1,"not":1,"bé":1}\néb\nba7816bf8f01cfea', '\n42\n'],
  }),
}
