#!/usr/bin/env bash
# Prints the results of this machine, and leaves only its downloads in STORE, for one without a network.
# usage: reference.sh STORE PACKAGE...
set -euo pipefail
ASSIZE_HOME=$(mktemp -d)
trap 'rm -rf "$ASSIZE_HOME"' EXIT
export ASSIZE_HOME ASSIZE_CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/assize-tests/set
# No registry has the Rust compiler. The proof `rust/compiler` leaves its files here.
for file in "${ASSIZE_CACHE%/*}"/rust/*.{tar,wasm}; do
  [ ! -f "$file" ] || assize nar dump "$file" | assize -q store import - >/dev/null
done
"$(dirname "$0")/results.sh" "$ASSIZE_HOME" "${@:2}"
mkdir -p "$1/fetch"
assize --json attest list self | jq -r .data.built.action | xargs -n 1 assize --json show |
  jq -r '.data | select(.what.kind == "fetch") | .outputs[0].nar' |
  while read -r nar; do
    assize nar cat "$nar" / >"$1/file"
    for hash in sha256 sha512; do ln -f "$1/file" "$1/fetch/$hash-$(${hash}sum <"$1/file" | cut -d ' ' -f 1)"; done
    rm "$1/file"
  done
