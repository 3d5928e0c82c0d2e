function(assize, packages) assize.package {
  local this = self,
  local tools = packages.tools,

  name:: 'perl',
  version:: '5.42.0',
  description:: 'Runs Perl scripts, with a part of the standard library',
  license:: '(Artistic-1.0-Perl OR GPL-1.0-or-later) AND Apache-2.0',
  homepage:: 'https://www.perl.org/',
  updates:: 'npm:@6over3/zeroperl-ts',
  prebuilt:: 'The module is compiled by zeroperl, which is independent of Perl',
  src:: tools.unpack({
    name: 'zeroperl',
    archive: assize.fetch({
      npm: '@6over3/zeroperl-ts@1.0.10',
      hash: 'sha256-xGxf//TywiFhN6azS06wP1VU4XoriJeUY8X2Hf+zb+0=',
    }),
    strip: 2,
    only: ['esm/zeroperl.wasm'],
  }),
  build:: tools.command({
    name: this.name,
    from: this.src,
    module: 'esm/zeroperl.wasm',
    start: assize.source('perl.wat'),
    traps: ['env'],
  }),
  // The file stays open, and the destructor runs last, so the check also covers the end of the interpreter.
  check:: tools.expect({
    name: 'perl-check',
    tool: this,
    env: { OUT: '/out/words' },
    stdin: 'to be or\nnot to be\n',
    args: ['-MDigest::SHA=sha256_hex', '-MJSON::PP', '-lane', |||
      $count{$_}++ for @F;
      END {
        open OUT, '>', $ENV{OUT} or die $!;
        print OUT JSON::PP->new->canonical->encode(\%count), sha256_hex('abc');
        eval { die "caught\n" }; print OUT $@;
        $object = bless [];
      }
      sub DESTROY { print OUT 'destroyed' }
    |||],
    file: '/out/words',
    contains: ['{"be":2,"not":1,"or":1,"to":2}ba7816bf8f01cfea', 'caught', 'destroyed'],
  }),
}
