set -gx ASSIZE_HOOK 1
function _assize_hook --on-event fish_prompt --on-variable PWD
    set -l lines (@assize@ hook fish --seen "$_assize_seen")
    set -g _assize_seen $lines[1]
    if set -q lines[2]
        # On Windows, Assize gets and prints the PATH with semicolons and drive letters.
        if test -x /usr/bin/cygpath
            set lines[2] (/usr/bin/cygpath -up $lines[2])
        end
        set -gx PATH (string join \n -- $lines[2..] | string collect)
    end
end
_assize_hook
