# shellcheck shell=bash disable=SC2164
# Checks the command `child FILE NEW`. It must do the following:
# * Print its input, the text of FILE and the variable WORD.
# * Write WORD to the file NEW and to stderr.
# * Exit with the variable STATUS.
mkdir -p a/out && cd a
printf 'file ' >../file
export WORD='a word' STATUS=0
[ "$(printf 'pipe ' | child ../file new | tr ' ' -)" = pipe-file-a-word ]
[ "$(cat new)" = 'a word' ]

echo -n 'first ' >output
WORD=other child new out/new <../file >>output 2>errors
[ "$(cat output)" = 'first file a wordother' ]
[ "$(cat out/new errors)" = otherother ]

[ "$(seq 30000 | child new ../new | child ../new /tmp/new | wc -l)" = 30000 ]
[ "$(STATUS=3 child new new >/dev/null || echo $?)" = 3 ]
[ "$(STATUS=200 child new new >/dev/null || echo $?)" = 200 ]
