#!/bin/sh
# shellcheck shell=bash disable=SC2086,SC2154
# The compilers and the binary utilities. LLVM's module cannot start its own linker.
set -f
# Each line of a setting is one argument.
IFS=$'\n'
# shellcheck source=/dev/null
. /in/cc/settings

# LLVM would take `build/x` for `/build/x`, and does not know that `/usr/local` is the output.
tool() {
  local argument path
  for argument; do
    shift
    path=${argument#-L}
    case $path/ in
      build/* | ./build/* | dev/* | ./dev/* | in/* | ./in/* | out/* | ./out/* | out-* | tmp/* | ./tmp/*)
        argument=${argument%"$path"}$PWD/$path ;;
      /usr/local/*) argument=${argument%"$path"}/out${path#/usr/local} ;;
    esac
    set -- "$@" "$argument"
  done
  $llvm "$@"
}

# Leaves out the options that matter only to dynamic linking and to the order of libraries.
link() {
  local argument previous='' directories='' directory output=a.out messages status
  for argument; do
    case $argument in -L/in/*) ;; -L*) directories=$directories$IFS${argument#-L} ;; esac
  done
  for argument; do
    shift
    case "$previous $argument" in
      '-z stack-size='* | '-z muldefs') set -- "$@" -z "$argument" ;;
      -z\ * | -rpath\ * | -rpath-link\ * | *\ -z | *\ -rpath* | *\ --*as-needed | *\ --start-group | *\ --end-group | *\ -E) ;;
      *\ --allow-shlib-undefined | *\ --no-undefined | *\ --hash-style=* | *\ -B[sd]* | *\ --sort-common* | *\ --*able-new-dtags | *\ --eh-frame-hdr) ;;
      *\ -l*)
        for directory in $directories; do
          [ ! -f "$directory/lib${argument#-l}.so" ] || argument=$directory/lib${argument#-l}.so
        done
        set -- "$@" "$argument" ;;
      *) set -- "$@" "$argument" ;;
    esac
    [ "$previous" != -o ] || output=$argument
    previous=$argument
  done
  { messages=$(tool wasm-ld "$@" 2>&1 >&3); status=$?; } 3>&1
  [ -z "$messages" ] || printf '%s\n' "$messages" >&2
  # `configure` calls functions without their declarations, so only an installed program must not have this warning.
  case $messages in *'signature mismatch'*)
    /bin/mkdir -p /tmp/.mismatches
    echo "$messages" | /bin/sed -n 's/.*signature mismatch: //p' >"/tmp/.mismatches/${output##*/}" ;;
  esac
  return $status
}

# All linking is static, so a shared library becomes an archive of its objects.
archive() {
  local argument previous='' output
  for argument; do
    shift
    case "$previous $argument" in
      -o\ *) output=$argument ;;
      *\ /in/* | *\ -* | -soname\ * | *.so) ;;
      *.a | *.obj | *.os | *\ *.*o) [ -d "$argument" ] || set -- "$@" "$argument" ;;
    esac
    previous=$argument
  done
  rm -f "$output" && tool ar qcsL "$output" "$@"
}

# LLVM fails to set the mode of a file that it has stripped.
strip() {
  local options='' files='' output='' file
  while [ $# -gt 0 ]; do
    case $1 in
      -o) output=$2 && shift ;;
      -p) ;;
      -[KNR]) options=$options$IFS$1$IFS$2 && shift ;;
      -*) options=$options$IFS$1 ;;
      *) files=$files$IFS$1 ;;
    esac
    shift
  done
  [ -n "$files" ] || exec $llvm strip $options
  for file in $files; do
    tool strip $options "$file" -o - >/tmp/.stripped && cat /tmp/.stripped >"${output:-$file}" || exit
  done
}

case ${0##*/} in
  cc | gcc | clang) flags=$c_flags ;;
  c99) flags=$c_flags && set -- -std=c99 "$@" ;;
  cpp) flags=$c_flags && set -- -E -xc "${@:--}" ;;
  *++) flags=$cxx_flags && set -- --driver-mode=g++ -nostdlib++ "$@" ;;
  ld) link "$@"; exit ;;
  strip) strip "$@"; exit ;;
  *) tool "${0##*/}" "$@"; exit ;;
esac

last=link sources=0 has_input=
for argument; do
  shift
  case $argument in
    -f[pP][iI][cCeE] | -pie | -pthread | -march=* | -mtune=* | -m32 | -m64 | -fcf-protection* | -fcommon) continue ;;
    -mfpmath=* | -mbranch-protection=* | -m*omit-leaf-frame-pointer) continue ;;
    # The system layer replaces parts of this library, so it must come first.
    -lc) link_flags=$link_flags$IFS-lc && continue ;;
    -I/usr/local/*) argument=-I/out${argument#-I/usr/local} ;;
    /usr/local/*) argument=/out${argument#/usr/local} ;;
  esac
  case $argument in
    -shared) last=${last:+archive} && continue ;;
    -[cESM] | -MM | -fsyntax-only | -print-* | -dump* | --version | --help) last= ;;
    -r) link_flags=-nostdlib ;;
    -?*) ;;
    *.c | *.cc | *.cpp | *.cxx | *.C | *.s) sources=$((sources + 1)) has_input=yes ;;
    *.S) sources=2 has_input=yes ;;
    *) has_input=yes ;;
  esac
  set -- "$@" "$argument"
done
set -- $flags -working-directory "$PWD" -Qunused-arguments "$@"
# clang runs a single job itself.
if [[ -z "$has_input" || -z "$last" && $sources -le 1 ]]; then exec $llvm clang "$@"; fi

jobs=$($llvm clang -### "$@" ${last:+$link_flags} 2>&1) || { echo "$jobs" | /bin/grep 'error: ' >&2; exit 1; }
# clang quotes its jobs for a shell, except for backquotes.
jobs=${jobs//\`/\\\`}
for job in $jobs; do
  case $job in
    ' "'*'"-cc1'*) job=${job#*\"-cc1} && eval "tool clang \"-cc1$job" || exit ;;
    ' "'*) job=${job#*\" } && eval "$last $job" || exit ;;
    *'warning: '*) echo "$job" >&2 ;;
  esac
done
