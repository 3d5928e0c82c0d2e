# shellcheck shell=bash
# Runs BusyBox's tests of its shell, except those in excluded.txt.
cp -a /in/src/. .
for helper in recho zecho; do cc -w $helper.c -o $helper; done
ln -s /bin/sh ash
export THIS_SH=$PWD/ash PATH=$PWD:$PATH CONFIG_FEATURE_FANCY_ECHO=y
for test in ash-*/*.tests; do
  name=$(basename "$test" .tests)
  if [ ! -f "${test%.*}.right" ] || grep -v '^#' /in/excluded | grep -qw "$name"; then continue; fi
  echo "$name"
  (cd "${test%/*}" && "$THIS_SH" "./$name.tests") >/tmp/found 2>&1 || true
  # As in BusyBox's own runner, this hides a difference between C libraries.
  sed -i "/: invalid option /s:'::g" /tmp/found
  if diff -a "${test%.*}.right" /tmp/found; then echo "$name" >>/out/passed; else failed="${failed-} $name"; fi
done
echo "$(wc -l </out/passed) passed; failed:${failed- none}"
[ -z "${failed-}" ]
