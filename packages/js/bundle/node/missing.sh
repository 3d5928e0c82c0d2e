# shellcheck shell=sh
# A script can ignore the failure of a command, as in `$(hg id)`, and would then write another bundle than its author's.
command_not_found_handle() {
  echo "\`$1\` cannot run, because it is neither a shell utility nor in the lock file" >>/tmp/.refusal
  return 127
}
