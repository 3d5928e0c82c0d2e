# shellcheck shell=bash
export ASSIZE_HOOK=1
_assize_hook() {
  local code=$? lines
  lines=$(@assize@ hook bash --seen "${_assize_seen-}") || true
  _assize_seen=${lines%%$'\n'*}
  if [[ $lines = *$'\n'* ]]; then
    lines=${lines#*$'\n'}
    # On Windows, Assize gets and prints the PATH with semicolons and drive letters.
    case ${OSTYPE-} in msys* | cygwin*) lines=$(cygpath -up "$lines") || return $code ;; esac
    PATH=$lines
  fi
  return $code
}
if [[ -n ${ZSH_VERSION-} ]]; then
  autoload -Uz add-zsh-hook
  add-zsh-hook precmd _assize_hook
  add-zsh-hook chpwd _assize_hook
else
  # Bash has no event for a new directory, and `cd project && make` shows no prompt.
  _assize_wrap() {
    local name own
    [[ $(declare -f cd pushd popd || true) != "${_assize_wrappers-none}" ]] || return 0
    for name in cd pushd popd; do
      own=$(declare -f "$name") || own="$name () { builtin $name \"\$@\"; }"
      [[ $own != *_assize_hook* ]] || continue
      # The wrapper contains the user's function, because that may be exported, or be wrapped again.
      _assize_copies=$((${_assize_copies-0} + 1))
      eval "function $name {
        function _assize_$$_$_assize_copies ${own#*)}
        _assize_$$_$_assize_copies \"\$@\" || return
        if declare -F _assize_hook >/dev/null; then _assize_hook; fi
      }"
    done
    _assize_wrappers=$(declare -f cd pushd popd)
  }
  # A later line of the settings may define `cd` anew.
  _assize_prompt() {
    local code=$?
    _assize_wrap
    _assize_hook
    return $code
  }
  # A shell that inherits PROMPT_COMMAND lacks this variable, and only passes on the exit code.
  _assize_command=_assize_prompt
  # shellcheck disable=SC2016
  [[ ${PROMPT_COMMAND[*]-} = *_assize_command* ]] ||
    PROMPT_COMMAND='eval "${_assize_command-(exit $?)}"'${PROMPT_COMMAND:+$'\n'$PROMPT_COMMAND}
  _assize_wrap
fi
_assize_hook
