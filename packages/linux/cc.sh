#!/bin/sh
# shellcheck shell=bash disable=SC2086,SC2154
# The compilers and the binary utilities for a native target.
set -f
# Each line of a setting is one argument.
IFS=$'\n'
# shellcheck source=/dev/null
. /in/cc/settings
llvm=/in/clang/llvm.core.wasm

case ${0##*/} in
  cc | gcc | clang) ;;
  c99) set -- -std=c99 "$@" ;;
  cpp) set -- -E -xc "${@:--}" ;;
  *++) set -- --driver-mode=g++ "$@" ;;
  # Makefiles ask this command which system they are building for.
  uname) /bin/uname "$@" | /bin/sed "s/$(/bin/uname -s)/Linux/g; s/$(/bin/uname -m)/$processor/g"; exit ;;
  *) exec $llvm "${0##*/}" "$@" ;;
esac

placement=-static-pie is_program=yes has_input=
for argument; do
  case $argument in
    -march=native | -mcpu=native | -mtune=native)
      echo "error: $argument would give each builder other bytes; name a processor, or leave it out" >&2
      exit 1 ;;
    -no-pie | -nopie | -fno-[pP][iI][cCeE]) placement=-static ;;
    -[cESMr] | -MM | -fsyntax-only | -shared) is_program= ;;
    -?*) ;;
    *) has_input=yes ;;
  esac
done

# clang takes any option of the linker for an input, so a plain `cc -v` must get none.
if [[ -n "$is_program" && -n "$has_input" ]]; then set -- $placement -Wl,--gc-sections,-z,now "$@" $libraries; fi
exec $llvm clang $flags -rtlib=compiler-rt -unwindlib=libunwind -fuse-ld=lld --ld-path=/in/cc/bin/ld.lld "$@"
