# shellcheck shell=bash
# Runs before each script, whose text is the only argument.
script_text=$1
set --
export HOME=${HOME-/build} TMPDIR=${TMPDIR-/tmp}
PATH=$(/bin/printenv PATH)
export PATH=${PATH:+$PATH:}/tmp/.bin:/bin

link_programs() {
  local program name
  for program in /in/*/bin/*; do
    case $program in /in/shell/* | /in/src/*) continue ;; esac
    name=${program##*/}
    # A wrapper sorts before its module.
    [ -e "/tmp/.bin/${name%.wasm}" ] || ln -s "$program" "/tmp/.bin/${name%.wasm}"
  done
}
mkdir /tmp/.bin 2>/dev/null && link_programs

report_failure() {
  local text=$script_text
  [ ! -f "${FAILED_FILE-}" ] || text=$(/bin/cat "$FAILED_FILE")
  echo "${FAILED_FILE-$0}: line $2: exit code $1: $(printf '%s\n' "$text" | /bin/sed -n "$2s/^ *//p")" >&2
}
on_error() { case $- in *e*) trap_has_reported=1 && report_failure "$@" ;; esac; }
# A final `false && command` fails the script, but does not raise ERR.
on_exit() { [ "$1" = 0 ] || [ -n "${ENDED_EARLY-}${trap_has_reported-}" ] || { unset FAILED_FILE && report_failure "$@"; }; }
trap 'on_error $? $LINENO' ERR
trap 'on_exit $? $LINENO' EXIT
set -eEuo pipefail
cd /build
