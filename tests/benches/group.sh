#!/usr/bin/env bash
# The commands of group.rs.
# usage: group.sh found|found-with-jq|measure|audit SERVER LINK STORES
set -euo pipefail
url=http://$3
export XDG_CONFIG_HOME=$PWD NO_COLOR=1 NIX_CONFIG=$'experimental-features = nix-command flakes\nbuild-users-group ='
export NIX_STORE_DIR=$PWD/nix/store NIX_STATE_DIR=$PWD/nix/state NIX_LOG_DIR=$PWD/nix/log
as() { ASSIZE_HOME=$1 ASSIZE_CACHE=$1 assize "${@:2}"; }
sign() { for n in 1 2 3; do as "$1" -q push mirror --key-file $n.key; done; }

if [[ $1 = found* ]]; then
  members=() only=() rows=('rust/home rg' 'go/home gofmt' 'set jq tree black prettier')
  [ "$1" = found ] || only=(--only jq) rows=('set jq')
  for n in 1 2 3; do members+=("m$n=$(as "$PWD/admin" push mirror --key-file $n.key --new)"); done
  echo '{ fetch: { offline: true } }' >admin/config.jsonnet
  as "$PWD/admin" -q group draft club --format 2 --member "${members[@]}" --mirror "$url" "${only[@]}" >club.group
  as "$PWD/admin" -q group sign club.group --yes
  as "$PWD/admin" -q join club.group --yes
  as "$PWD/admin" -q push mirror --json | jq -r .data.link >link.txt
  for row in "${rows[@]}"; do
    read -ra words <<<"$row"
    as "$4/${words[0]}" -q build --builtin --share "${words[@]:1}"
    sign "$4/${words[0]}"
  done
  [ "$1" = found ] || exit 0
  # Nix gets the same file by its store path, so it evaluates nothing.
  as "$4/rust/home" -q build --builtin rg -o rg
  nix-store --add rg >path.txt
  nix copy --to "file://$PWD/mirror/nix?compression=zstd" "$(cat path.txt)"
  exit
fi

echo "daemon off; master_process off; pid pid; events {} http { access_log access.log;
  $(printf '%s_temp_path .;' client_body proxy fastcgi uwsgi scgi) server { listen $2; root mirror; } }" >nginx.conf
nginx -p "$PWD" -c nginx.conf -e errors.log &
trap 'kill $!' EXIT
sign "$PWD/job"

measure() {
  local TIMEFORMAT="  $1: %1R s, %1U s of user time"
  : >access.log
  time { "${@:2}" &>log || { cat log && exit 1; }; }
  awk '{ bytes += $10 } END { printf "    %d requests, %.1f MB\n", NR, bytes / 1e6 }' access.log
  if grep -v 'may lack security fixes' log | grep -E 'building|warning'; then exit 1; fi
}
install() { as "$home" install "$1" && { [ "$1" = gofmt ] || "$home/bin/$1" --version; }; }
first_page() { curl -fsSL -c jar --noproxy '*' "$(as "$home" dashboard)" | grep -c 'Your programs'; }
if [ "$1" = audit ]; then
  home=$(mktemp -d -p "$PWD")
  as "$home" -q join "$(cat link.txt)" --yes && as "$home" -q install jq
  measure 'why jq, with excerpts of long feeds' as "$home" why jq
  measure 'the first audit list, which downloads all statements' as "$home" audit list
  for _ in 1 2 3; do
    measure 'why jq' as "$home" why jq
    measure 'audit list' as "$home" audit list
    measure 'list' as "$home" list
    measure 'start the dashboard, and load its first page' first_page
    as "$home" -q dashboard --stop
  done
  exit
fi
first() { as "$home" join "$(cat link.txt)" --yes && install rg; }
for _ in 1 2 3; do
  home=$(mktemp -d -p "$PWD")
  measure 'join, install rg and run it' first
  for name in tree jq; do measure "then $name" install $name; done
  chmod -R u+w nix && rm -r nix
  HOME=$home XDG_CACHE_HOME=$home measure 'nix profile install' nix profile install \
    --profile "$home/nix-profile" --substituters "$url/nix" "$(cat path.txt)"
done
for name in gofmt black prettier; do measure "then $name" install $name; done
