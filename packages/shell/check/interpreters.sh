# shellcheck shell=bash disable=SC2016,SC2164,SC1091
# Interpreters, their applications and a prebuilt module, as children of the shell.
mkdir perl python applications

cat >perl/child <<'END'
#!/usr/bin/perl -w
use File::Spec;
open FILE, '<', File::Spec->rel2abs(shift) or die $!;
print <STDIN>, <FILE>, $ENV{WORD};
open NEW, '>', shift or die $!;
print $_ $ENV{WORD} for *NEW, *STDERR;
exit $ENV{STATUS};
END

cat >python/child <<'END'
#!/usr/bin/env python3
import os, pathlib, sys
word = os.environ["WORD"]
sys.stdout.write(sys.stdin.read() + pathlib.Path(sys.argv[1]).resolve().read_text() + word)
pathlib.Path(sys.argv[2]).write_text(word)
sys.stderr.write(word)
sys.exit(int(os.environ["STATUS"]))
END

for language in perl python; do
  echo "checking $language"
  (cd $language && PATH=$PWD:$PATH && . /in/check)
done

cd applications
echo 'print(6 * 7)' >own.py
[ "$(python -c 'import own')" = 42 ]

echo 'tea 2' >../table
[ "$(echo 'cake 3' | tabulate -f tsv | tr '\t' -)" = cake-3 ]
tabulate -f plain -o table ../table
tabulate -f plain <../table >>table
[ "$(uniq -d table)" = 'tea  2' ]
[ "$(tabulate --unknown >/dev/null || echo $?)" = 2 ]

echo 'tea: 2' >../yaml
[ "$(echo 'cake: 3' | js-yaml | tr -d ' \n')" = '{"cake":3}' ]
js-yaml ../yaml >json
[ "$(js-yaml <json)" = 'tea: 2' ]
[ "$(js-yaml missing 2>errors || echo $?)" = 2 ]
grep -q missing errors
[ "$(COLUMNS=40 js-yaml -h | wc -l)" -gt "$(js-yaml -h | wc -l)" ]

echo '<svg xmlns="http://www.w3.org/2000/svg" width="20" height="20"><text y="15">a</text></svg>' >../a.svg
resvg ../a.svg a.png
resvg --resources-dir . - -c <../a.svg >b.png
cmp a.png b.png
sed s/15/16/ ../a.svg | usvg - -c | grep -q '<path'
[ "$(resvg missing.svg a.png || echo $?)" = 1 ]
