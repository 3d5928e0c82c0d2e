#!/usr/bin/env bash
# Checks the hash of one commit in checkouts with different settings, and through a release.
set -euo pipefail
expected=nar:qwlyo42ld2dynwv4u5wcprdpnybp2ik5y7u4gn3yhepsjma5lwca
git init -q origin
add() { git -C origin update-index --add --cacheinfo "$1,$(printf %b "$3" | git -C origin hash-object -w --stdin),$2"; }
add 100755 src/bin/script 'a\n'
add 120000 src/bin/link ../grün.txt
add 100644 src/grün.txt 'a\nb\n'
add 100644 src/dos 'a\r\n'
add 100644 src/Zebra '\0\n'
add 100644 .gitattributes '*.txt text\n'
add 100644 .gitignore '*.o\n'
add 100644 build.jsonnet "local assize = import 'assize.libsonnet', src = assize.source('src');
{ hash:: src.nar + ' ' + assize.source('src/bin').path,
  copy: (import '@packages').tools.tree({ name: 'copy', src: src }) }\n"
git -C origin -c user.name=a -c user.email=a@example.org commit -qm a
for crlf in false true; do
  git clone -q -c core.autocrlf=$crlf -c core.symlinks=false origin $crlf
  cd $crlf
  touch src/bin/ignored.o
  found=$(assize eval hash)
  [ "$found" = "\"$expected src/bin\"" ] || { echo "error: the source is $found" >&2 && exit 1; }
  assize -q add packages builtin
  assize -q publish copy --version $crlf
  for it in copy self/copy; do assize -q build --json $it; done | jq -se '.[0].data[0].action == .[1].data[0].action'
  cd ..
done
