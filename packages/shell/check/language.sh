# shellcheck shell=bash disable=SC2016
# The parts of the shell that depend on processes, descriptors and pipes.

# usage: gives OUTPUT SCRIPT. Line ends in the output count as spaces.
gives() {
  found=$(sh -c "$2" 2>&1 | tr '\n' ' ') || true
  [ "$found" = "$1 " ] || { printf '%s\n  gave `%s`, not `%s`\n' "$2" "$found" "$1" && failed=1; }
}

gives xx0 'seq 10 | sed s/1/x/ | grep x | awk "{ s = s \$1 } END { print s }"'
gives '2/tmp 1 /build' 'x=1; f() { x=2; cd /tmp; }; (f; echo $x$PWD); echo $(echo $(echo $x)) $PWD'
gives 5000 'wc -l <<END
$(seq 5000)
END'
gives 'a b' 'exec 3>log; sh -c "echo a >&3"; echo b >&3; cat log'
gives '2 3' 'seq 3 >in; { read a; sh -c "read b; echo \$b"; cat; } <in'
gives 'a b c' '{ /bin/echo a; sh -c "echo b >&2"; echo c >/dev/stderr; } >log 2>&1; cat log'
gives 'inner exit 3' 'trap "echo exit \$?" EXIT; (echo inner; exit 3)'
gives 'caught 143' 'trap "echo caught" USR1; (kill -USR1 $$); exec 2>&-; sh -c "kill \$\$"; echo $?'
gives '1 2 127 126' 'exec 2>&-; (set -e; false; :); echo $?; (: ${u?}); echo $?; nothing; echo $?; /tmp; echo $?'
gives '/build/a x' 'mkdir -p a/b; cd a/b/..; printf "#!/usr/bin/env sh\npwd" >s; ./s; echo "{ echo \$1; }" >t; env ./t x'
gives 'xargs: nothing: No such file or directory' 'echo | xargs nothing'
gives '7 same' '(sleep 1000; exit 7) & wait $!; echo $?; cmp <(seq 3) <(seq 3) && echo same'
gives 'b 4' 'awk "BEGIN { \"echo a\" | getline x; print x | \"tr a b\"; exit system(\"exit 4\") }"; echo $?'
gives 'no no' '[ -d "" ] || echo no; [ -e /a ] || echo no'
gives deep 'echo "case \$1 in 50) echo deep ;; *) sh \$0 \$((\$1 + 1)) ;; esac" >r; sh r 0'
gives deep 'f() { case $1 in 100) echo deep ;; *) (f $(($1 + 1)); :) ;; esac; }; f 0'
gives 'n 141' 'set -o pipefail; yes $(seq 900) | tr 1 n | head -1 | cut -c1; echo $?'
gives '1 after' 'x=$(seq 9000); while :; do echo "$x"; done | head -1; echo after'
gives 67108864 'truncate -s 64M large; cat large | cat >copy; stat -c %s copy; rm large copy'
gives '511 refused' 'exec 511>&1; echo 511 >/dev/fd/511; (exec 4096>&1) 2>&- || echo refused'
gives 'ok refused' 'echo "#!/bin/true" >1; for n in 1 2 3 4; do echo "#!/build/$n" >$((n + 1)); done
  ./4 && echo ok; ./5 2>&- || echo refused'
gives 'a b0' 'printf %s "$(echo a; echo b)"; echo $?'
gives ff0a '/bin/echo "$(printf "\377")" | od -An -tx1 | tr -d " "'
gives '3072 in 3.0K in' 'head -c 3072 /dev/zero >in; du -b in | xargs; du -bh in | xargs'
gives '3 127' 'timeout 9 sh -c "exit 3"; echo $?; timeout 9 nothing 2>&-; echo $?'
gives 'Hello WORLD' 'echo hello world | sed -E "s/(\w+) (\w+)/\u\1 \U\2/"'
gives '0a1 > 0 2c3 < 2 --- > b 4d4 < 4' 'seq 4 >in; printf "%s\n" 0 1 b 3 | diff in -'
gives 'a b' 'printf "%s\n" b a B A | sort -uf'
gives 1099511627776 'awk "BEGIN { printf \"%d\n\", 2 ^ 40 }"'
gives 'sizes/0 sizes/11' 'mkdir sizes; : >sizes/0; echo >sizes/11; find sizes -type f -size -1k; find sizes -regex ".*/1+"'
for script in 'sed 0,/a/d' 'sed l' 'sed "s/a/\x41/"' 'tr a "[b*]"' 'grep -I a' 'date -d 2021-02-30' 'date +%:z' 'stat -c %W .'; do
  gives refused "echo a | $script 2>&- || echo refused"
done
gives '{a,b}' 'echo {a,b}'

# usage: in_bash OUTPUT SCRIPT. The outputs are those of GNU Bash 5.2.
in_bash() { SCRIPT=$2 gives "$1" 'bash -c "$SCRIPT"'; }
in_bash 'ac ad bc bd x xy xz1 xz2' 'echo {a,b}{c,d} x{,y,z{1,2}}'
in_bash '{a,b} {a,b} {a,b} {} {a} {a1} {a2} a,b c' 'echo "{a,b}" \{a,b} {a\,b} {} {a} {a{1,2}} {"a,b",c}'
in_bash '1 2 3 08 09 10 e c a -1 0 {1..a}' 'echo {1..3} {08..10} {e..a..2} {-1..0} {1..a}'
in_bash '1a4 124 134 p,q r' 'echo $(echo 1){a,$(echo 2),$((1 + 2))}$(echo 4) {${u:-p,q},r}'
in_bash 'x.a x.o' 'mkdir braces; cd braces; touch x.{o,a,c}; for f in *.{a,o}; do echo $f; done'
in_bash '0 1 0 0' 'v="a b"; [[ $v == a* ]]; echo $?; [[ $v == "a*" ]]; echo $?; [[ -z $u ]]; echo $?; [[ aa =~ ^a{2,3}$ ]]; echo $?'
in_bash 'last 1b' 'echo last >/dev/null; echo $_; printf $'\''\e'\'' | od -An -tx1 | tr -d " "'
gives 'new new' 'echo old >target; ln -s target link; echo new >in; cp in link; cat target; install in link; [ -L link ] || cat link'
for script in 'echo $(<in)' 'echo ${@:2}' 'echo ${#@}' 'echo ${a/#b/}' 'a=ä; echo ${a:1}' 'printf -v a b' 'printf %q a' \
  'type -t cd' 'read -ra a' '[[ -v a ]]' 'echo $"a"' 'shopt -s nullglob' 'a+=b' 'a[1]=b' '(( 1 > 2 ))' '[[ a > b ]]' 'echo $[1]' 'echo $PIPESTATUS' 'echo ${a^^}'; do
  SCRIPT=$script gives 2 'bash -c "$SCRIPT; echo went on" 2>&-; echo $?'
done
exit "${failed-0}"
