# shellcheck shell=bash
export ASSIZE_HOOK=1
_assize_hook() {
  local code=$? lines
  lines=$(@assize@ hook bash --seen "${_assize_seen-}") || true
  _assize_seen=${lines%%$'\n'*}
  [[ $lines != *$'\n'* ]] || PATH=${lines#*$'\n'}
  return $code
}
if [[ -n ${ZSH_VERSION-} ]]; then
  autoload -Uz add-zsh-hook
  add-zsh-hook precmd _assize_hook
  add-zsh-hook chpwd _assize_hook
else
  [[ ${PROMPT_COMMAND[*]-} = *_assize_hook* ]] || PROMPT_COMMAND="_assize_hook${PROMPT_COMMAND:+$'\n'$PROMPT_COMMAND}"
  # Bash has no event for a new directory, and `cd project && make` shows no prompt.
  declare -F cd >/dev/null || function cd { builtin cd "$@" && _assize_hook; }
  declare -F pushd >/dev/null || function pushd { builtin pushd "$@" && _assize_hook; }
  declare -F popd >/dev/null || function popd { builtin popd "$@" && _assize_hook; }
fi
_assize_hook
