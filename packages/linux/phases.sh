#!/bin/sh
# shellcheck shell=bash disable=SC2317
# The default phases of a package with a native target. They differ from the usual ones in what counts as a program.
# shellcheck source=/dev/null
. /in/usual-phase true

is_elf() { begins_with '7f 45 4c 46' "$1"; }
# The usual `install` copies the files for which the first holds, and refuses those that the second finds.
is_wasm() { is_elf "$1"; }
find_native() { return 1; }

# Succeeds for a file with the name of an object or a program of this build. Other binary files may be data for tests.
is_named_like_product() {
  case $1 in
    *.o | *.lo) [ -n "$(find /in/src -name "$(basename "${1%.*}").[cS]*")" ] ;;
    *) [[ -f "/out/bin/${1##*/}" || "bin/${1##*/}" = "$main_program" ]] ;;
  esac
}

# make would keep an object or a program from an earlier build, and builders would then vote for bytes that they never made.
refuse_leftovers() {
  find /in/src -type f | while IFS= read -r file; do
    if is_named_like_product "$file" && is_elf "$file" && cmp -s "$file" "/build${file#/in/src}"; then
      echo "${file#/in/src/} is from an earlier build; run \"make clean\" in the source" >&2
      exit 1
    fi
  done
}

if [ "$1" = finish ]; then
  main_program=$2
  cd /out || exit
  refuse_leftovers

  # A project's directory often has another name than its only program.
  programs=$(find bin -type f 2>/dev/null || true)
  if [[ "${main_program%/*}" = bin && ! -e "$main_program" && -f "$programs" ]]; then
    ln -s "${programs#bin/}" "$main_program"
  fi

  # Native programs get no wrappers.
  is_wasm() { return 1; }
fi
"$@"
