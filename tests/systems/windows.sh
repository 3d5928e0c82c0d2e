#!/usr/bin/env bash
# Uses Assize under Wine, beside $LINUX. `.ci/windows` prepares both, and the current directory.
set -euo pipefail
here=$(dirname "$0") top=$PWD
unset ASSIZE_HOME ASSIZE_CACHE
data=$WINEPREFIX/drive_c/users/$(id -un)/AppData/Local/assize
store=$data/store
rm -rf "$data"
export XDG_CONFIG_HOME=$top/config
linux() { ASSIZE_CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/assize-tests/set "$LINUX" --home "${home:-$top/linux}" "$@"; }
installed() { wine "$store/bin/$1.exe" "${@:2}"; }
trap 'linux node stop &>/dev/null || true; [ -z "${server-}" ] || kill "$server"' EXIT
trap 'echo "error: line $LINENO of $0 has failed" >&2' ERR
# usage: gives CODE TEXT COMMAND...
gives() {
  local out code=0
  # Wine passes stderr on to every process, so a pipe would wait for those in the background.
  "${@:3}" &>"$top/said" || code=$?
  out=$(<"$top/said")
  [[ $code = "$1" && $out = *"$2"* ]] || { echo "exit code $code, expected $1 and '$2': $out" >&2 && return 1; }
}

mkdir -p "$data/config" config/assize www checkouts 'my project'
echo "{ share: [], fetch: { privateHosts: ['127.0.0.1'] }, network: { listen: ['/ip4/127.0.0.1/tcp/0'], mdns: false } }" |
  tee "$data/config/config.jsonnet" >config/assize/config.jsonnet
exec 3< <(exec python3 -u -m http.server --bind 127.0.0.1 --directory www 0 2>/dev/null)
server=$!
read -r _ _ _ _ _ port _ <&3
printf abc >www/abc

echo '== sources'
(cd checkouts && "$here/checkout.sh" >/dev/null)
mkdir -p tree/d && touch tree/x tree/d/ü && chmod +x tree/x && ln -s 'd/a\b' tree/link
restore() { rm -rf out && linux nar dump tree | assize nar restore - out; }
restore
gives 0 "$(linux nar hash tree)" assize nar hash out
for name in aux.c a:b 'a\b' a. $'\xe9'; do
  touch "tree/$name" && gives 1 'Windows cannot store' restore
  rm "tree/$name"
done
touch tree/X && gives 1 'same name' restore

echo '== builds'
cd 'my project'
cp "$here/../../packages/stage0/seeds/files.wasm" .
cat >build.jsonnet <<END
local assize = import 'assize.libsonnet', files = assize.source('files.wasm'), tools = assize.tools(files, null);
{ [it]: tools.write({ name: it, file: 'text', text: it }) for it in ['a', 'b', 'c', 'd'] } + {
  cat: tools.wrap({ name: 'cat', add: { 'a.wasm': files, share: \$.a },
    programs: { cat: { module: 'a.wasm', args: ['concat'], mounts: { '/data': 'share' } } } }),
  abc:: assize.fetch({ url: 'http://127.0.0.1:$port/abc', hash: 'sha256-ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=' }),
}
END
gives 0 'builds for others are refused' assize doctor
# Wine translates the permissions, and counts its one group as the user.
[[ $(stat -c %a "$store") = 7?0 ]]
gives 0 "$(linux -q build abc a)" assize -q build abc a
builders=()
for it in b c d b; do assize -q build $it >/dev/null & builders+=($!); done
for it in "${builders[@]}"; do wait "$it"; done
gives 0 81 assize run --builtin numbers.numbers -- squares

echo '== installed programs'
gives 0 SetEnvironmentVariable assize install numbers.numbers
assize -q install -f . cat
gives 0 97 installed numbers primes
installed cat ../joined /data/text '..\www\abc' 'c:\TËST\www\abc'
gives 0 aabcabc cat ../joined
gives 0 64 assize shell numbers.numbers -- cmd /c numbers cubes
for key in keys/attester KEYS/ATTESTER keys./attester keys/../keys/attester; do
  (cd "$data/../.." && gives 1 '' installed cat "C:/tëst/stolen" "Local/ASSIZE/Store/$key")
done
[ ! -s ../stolen ]
assize -q remove numbers && [ ! -e "$store/bin/numbers.exe" ]
assize -q rollback
gives 0 "$(linux -q build b | cut -c-56)" assize --json store gc
gives 0 '2 installed' assize doctor
assize -q store verify

echo '== a quorum of two systems'
windows_key=$(assize key show)
assize -q build --share b c && linux -q build --share b d
gives 0 '"os":"windows"' assize --json attest list self
gives 0 '' assize node start
linux -q node start
linux -q trust add windows "$windows_key"
linux -q peer add "$(assize -q peer invite)"
echo '{ "rule": { "atLeast": 2, "of": ["linux", "windows"] } }' >../both.json
on_windows() { assize --home ../third "$@"; }
on_linux() { home=../fourth linux "$@"; }
for user in on_windows on_linux; do
  $user -q trust add windows "$windows_key" && $user -q trust add linux "$(linux key show)"
  $user -q peer add "$(assize -q peer invite)" && $user -q peer add "$(linux -q peer invite)"
  gives 0 'linux, windows' $user fetch b --policy ../both.json --wait
  gives 10 '' $user fetch c --policy ../both.json
done
gives 0 '' on_linux fetch c --policy one --wait
gives 1 'without a sandbox' assize watch --once
assize -q node stop && linux -q node stop

echo '== a group'
linux -q group draft club --as linux --member "windows=$windows_key" --packages . --mirror "http://127.0.0.1:$port"/{l,w} >../club.group
cd ..
linux -q group sign club.group -y && linux -q join club.group -y && linux -q group build
link=$(linux -q --json push www/l | jq -r .data.link)
assize -q join "$link" -y
gives 1 'without a sandbox' assize group build
sed -i 's/^{/{ buildUnconfined: true,/' "$data/config/config.jsonnet"
assize -q group build && assize -q push www/w && linux -q push www/l
assize -q --home fifth join "$link" -y
gives 0 'linux, windows' assize --home fifth fetch cat
assize -q group leave

# Wine accepts these characters, but Windows does not.
if find "$data" third fifth www -name '*[:<>"|?*\\]*' | grep .; then false; fi
[ $# -gt 0 ] || exit 0

echo '== packages'
store=$top/packages
expected=$(PATH=${LINUX%/*}:$PATH "$here/reference.sh" "$store" "$@")
"$here/results.sh" packages --offline "$@" >results
diff - results <<<"$expected"
echo "$(wc -l <<<"$expected") actions are equal"
export ASSIZE_HOME='C:\tëst\packages'
assize -q install --offline lua
cp "$here/files.lua" 'my project' && cd 'my project'
gives 3 'all is right' installed lua 'C:\tëst\my project\files.lua' <<<piped
gives 0 '/C:/tëst/joined' installed lua -e 'print(arg[1]) os.exit()' files.lua 'C:\tëst\joined'
opens() { installed lua -e "os.exit(io.open('$1', 'a') and 0 or 9)" "${@:2}"; }
gives 9 'assize allow' opens ../joined
assize -q allow lua --write '..\joined' && opens ../joined
cd .. && opens a.txt && gives 9 'belongs to Assize' opens a.DLL
cd "$data/../../.." && gives 9 'no access' opens appdata/a appdata
gives 9 'no access' opens documents/powershell
