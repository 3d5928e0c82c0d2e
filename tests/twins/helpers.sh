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

# Runs $TEST with the variables that the Makefile of a GNU program sets.
gnu_test() {
  local top=${PWD%/tests}
  mkdir -p "$top/src"
  LC_ALL=C AWK=awk PERL=perl PCRE_WORKS=1 srcdir=. abs_srcdir=$PWD top_srcdir=$top abs_top_srcdir=$top \
    abs_top_builddir=$top bash "$TEST" 9>&2
}
