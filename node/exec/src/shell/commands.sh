# shellcheck shell=bash disable=SC2154
# The commands of a build's shell. The worker puts these before this text:
#   _name   the name of the build
#   _state  the directory of the files below
#   _tree   the writable copy of the source, whose original is /in/.src
#   _step_1, _step_2 and so on, the phases, and steps
#
# The patch must not have the changes of the steps, which would then be made twice. The directory `a` therefore follows
# the steps, except for the files in the list `edited`. `b` is a symlink to the tree. The list `seen` has the files that the
# steps have left, and the new ones that have been reported.

unset ENV
set -- ''
# shellcheck source=/dev/null
. /usr/setup.sh
trap - ERR EXIT
set +eEu +o pipefail
exec 9<&0

help() {
  echo 'steps              list the steps of the build'
  echo 'step NUMBER...     run steps; a phase also runs by its name, such as buildPhase'
  echo 'edit FILE...       open files in your own editor'
  echo 'changes [FILE]...  show and save the patch with your changes, and add new files to it'
  echo 'exit               save the patch, and discard everything else'
}

_no_editor() { echo "a build has no editor; use \`edit FILE\` to open your own" >&2 && return 127; }
vi() { _no_editor; }
vim() { _no_editor; }
nvim() { _no_editor; }
nano() { _no_editor; }
emacs() { _no_editor; }
code() { _no_editor; }

cd() {
  command cd "$@" || return
  PS1="[$_name $PWD]\$ "
  printf %s "$PWD" >"$_state/directory"
}

# usage: _ask REQUEST
# The worker answers at the next read from the terminal. That also ends an interruption.
_ask() {
  local answer
  printf %s "$1" >"$_state/request" && read -r answer <&9 || return
  [ -z "$answer" ] || { echo "$answer" >&2 && return 1; }
}

# Lists the files of the source that are changed or gone.
_differing() { _ask compare && /bin/cat "$_state/differing"; }

_list_tree() { /bin/find "$_tree" -type f | /bin/cut -c "$((${#_tree} + 2))-"; }

_follow_steps() {
  local PATH=/bin file
  _differing >/dev/null
  while IFS= read -r file; do
    grep -qxF -e "$file" "$_state/edited" && continue
    rm -f "$_state/a/$file"
    [ ! -f "$_tree/$file" ] || cp "$_tree/$file" "$_state/a/$file"
  done <"$_state/differing"
  _list_tree >"$_state/seen"
  : >"$_state/followed"
}

# A new file may as well come from a compiler, so only the user can add it.
_report_new_files() {
  local PATH=/bin names
  _list_tree >"$_state/present"
  # A name from the lists that are given twice is never unique.
  names=$(command cd "$_state" && sort present seen seen edited edited | uniq -u | sed '6s/.*/and more/; 7,$d' | tr '\n' ' ')
  [ -z "$names" ] || echo "the patch leaves out new files, unless you run changes FILE: ${names% }" >&2
  mv "$_state/present" "$_state/seen"
}

_save() {
  local PATH=/bin file old new
  _differing >>"$_state/edited"
  _report_new_files
  sort -u "$_state/edited" | while IFS= read -r file; do
    command cd "$_state" || exit
    old=a/$file new=b/$file
    [ -f "$old" ] || old=/dev/null
    [ -f "$new" ] || new=/dev/null
    diff -u -L "$old" -L "$new" "$old" "$new" >part
    case $(head -c 3 part) in
      ---)
        cat part
        [[ "$old" = /dev/null && ! -f "/in/.src/$file" ]] || cmp -s "$old" "/in/.src/$file" ||
          echo "the patch may not apply, because a step has changed $file before you; use --shell=start" >&2 ;;
      '') [ "${old#a}" = "${new#b}" ] || echo "the patch leaves out $file, which is empty" >&2 ;;
      *) echo "the patch leaves out $file, which is not text" >&2 ;;
    esac
  done >"$_state/patch"
  _ask save
}

# usage: _include ABSOLUTE_PATH
_include() {
  case $1 in
    "$_tree"/*) echo "${1#"$_tree"/}" >>"$_state/edited" ;;
    *) echo "the patch leaves out $1, which is not in the source" >&2 ;;
  esac
}

step() {
  local number status
  for number in "${@:-}"; do
    command -v "_step_$number" >/dev/null || { echo "there is no step '$number'; run steps" >&2 && return 2; }
    _save
    /bin/rm -f "$_state/followed"
    "_step_$number" 9<&-
    status=$?
    _follow_steps
    [ $status = 0 ] || return $status
  done
}

edit() {
  local file is_generated
  [ $# -gt 0 ] || { echo 'usage: edit FILE...' >&2 && return 2; }
  for file; do
    # realpath accepts a missing file only with a directory.
    case $file in /*) ;; *) file=./$file ;; esac
    file=$(/bin/realpath "$file") || return
    is_generated=
    if [[ -e "$file" && ! -e "/in/.src${file#"$_tree"}" ]]; then
      /bin/grep -qxF -e "${file#"$_tree"/}" "$_state/edited" || is_generated=yes
    fi
    _ask "edit $file" || return
    if [ -n "$is_generated" ]; then echo "the patch leaves out $file, which is not in the source" >&2; else _include "$file"; fi
    _save
  done
}

changes() {
  local file
  for file; do
    [ -f "$file" ] || { echo "there is no file $file" >&2 && return 1; }
    _include "$(/bin/realpath "$file")"
  done
  _save && /bin/cat "$_state/patch"
}

if [ ! -d "$_state/a" ]; then
  /bin/mkdir -p "$_state/a" "$_tree"
  /bin/ln -s "$_tree" "$_state/b"
  : >"$_state/edited"
  [ ! -d /in/.src ] || /bin/cp -a /in/.src/. "$_state/a"
  [ "$_tree" = /build ] || /bin/cp -a /in/.src/. "$_tree"
fi
[ -e "$_state/followed" ] || _follow_steps
cd "$(/bin/cat "$_state/directory")" || cd /build || exit
