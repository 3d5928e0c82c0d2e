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
  case $- in *e*) ;; *) return ;; esac
  local text=$script_text
  [ ! -f "${FAILED_FILE-}" ] || text=$(/bin/cat "$FAILED_FILE")
  echo "${FAILED_FILE-$0}: line $2: exit code $1: $(printf '%s\n' "$text" | /bin/sed -n "$2s/^ *//p")" >&2
}
trap 'report_failure $? $LINENO' ERR
set -eEuo pipefail
cd /build
