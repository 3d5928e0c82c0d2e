# shellcheck shell=bash
# The functions that tasks can use.

# Copies inputs into the current directory.
take() { (cd "$DATA" && cp -a "$@" "$OLDPWD"); }

# Prints the exit code of a command that may fail.
status() { "$@" && echo 'status 0' || echo "status $?"; }

# Runs a command, presses Ctrl-C as soon as FILE exists, and prints the exit code.
# usage: interrupt FILE COMMAND...
interrupt() {
  env --default-signal=INT "${@:2}" <&0 &
  until [ -e "$1" ]; do kill -0 $! && sleep 0.02 || return; done
  sleep 0.3
  kill -INT $!
  status wait $!
}

# Starts a server until the task ends, and waits until it listens on $PORT.
serve() {
  "$@" >/dev/null 2>&1 &
  # shellcheck disable=SC2064
  trap "kill $!; wait" EXIT
  until (: <>"/dev/tcp/127.0.0.1/$PORT") 2>/dev/null; do kill -0 $! && sleep 0.05 || return; done
}

# Runs $TEST with the variables that the Makefile of a GNU program sets.
gnu_test() {
  local top=${PWD%/tests}
  mkdir -p "$top/src"
  LC_ALL=C AWK=awk PERL=perl PCRE_WORKS=1 srcdir=. abs_srcdir=$PWD top_srcdir=$top abs_top_srcdir=$top \
    abs_top_builddir=$top bash "$TEST" 9>&2
}

# Prints the tests of libjpeg-turbo, in the order in which they read each other's output.
# Columns: program, name, options, output, input, and the name of the checksum.
jpeg_tests() {
  perl -0ne 's/TESTIMAGES/testimages/g; s/TESTORIG/testorig.jpg/g; s/""/;/g;
    s/add_test\(cjpeg\S+\s+\S+\s+cjpeg\S+([^)]*?)-outfile/"add_bittest(cjpeg input " . join(";", split " ", $1)/ge;
    print join(" ", split " ", tr/"${}//dr), "\n" for /add_bittest\((.*?)\)/gs' CMakeLists.txt |
    grep -v '^PROG\|FLOAT\|_scale'
}

# Runs the lines of `jpeg_tests` on stdin, and returns whether the last output has its checksum.
run_jpeg_tests() {
  local program options words output input sum
  while read -r program _ options output input sum _; do
    IFS=';' read -ra words <<<"${options#;}"
    rm -f "$output"
    "$program" "${words[@]}" -outfile "$output" "$input" &&
      grep -Pzq "$sum\s+$(md5sum <"$output" | head -c 32)" CMakeLists.txt
  done
}

# Turns tests of $P that are written in Rust into scripts, and prints their names.
# usage: replay FILE
replay() { python3 -B "${BASH_SOURCE%/*}/replay.py" "$P" "$1" && basename -s .test ./*.test; }
