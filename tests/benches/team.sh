#!/usr/bin/env bash
# Measures a commit's job, and a node's HTTP server beside nginx. Needs Git, nginx and wrk.
# usage: team.sh ASSIZE STORE   STORE has built a C program, and is copied
set -euo pipefail

assize=$(realpath "$1") store=$(realpath "$2") top=$(mktemp -d)
trap 'as ann node stop || true; kill "$(cat "$top/pid")"; rm -rf "$top"' EXIT
cd "$top"
export XDG_CONFIG_HOME=$top/config
NGINX=127.0.0.1:47230 NODE=127.0.0.1:47231

as() { ASSIZE_HOME=$top/$1 ASSIZE_CACHE=$top/$1 "$assize" -q "${@:2}"; }
cpu_seconds() { local TIMEFORMAT='%U %S' && { time "$@" &>>"$top/log"; } 2>&1 | awk '{ print $1 + $2 }'; }
commit() {
  echo "#include <stdio.h>
int main(void) { return puts(\"$1\") < 0; }" >main.c
  git add -A && git -c user.name=a -c user.email=a@example.org commit -qm "$1"
}

mkdir -p www config/assize app
echo "{ network: { listen: [], mdns: false } }" >config/assize/config.jsonnet
echo "user $(id -un); pid pid; worker_processes auto; events {} http { access_log off; log_not_found off; sendfile on; server { listen $NGINX; root www; } }" >nginx.conf
nginx -p "$top" -c nginx.conf -e stderr

cp -a "$store" ann && rm -rf ann/keys
as ann group start team --as ann --only none --mirror "http://$NGINX/" --push www --yes >log
link=$(as ann group show --link)
cd app && git init -q && printf 'app: main.c\n\t%s -o app main.c\n' "\$(CC)" >Makefile && commit first
as ann init && commit second
as ann build --share >>../log
as ann push ../www --archives all --sources=public >>../log

commit third
cp -a ../ann ../warm && rm -rf ../warm/modules
job() { as job join "$link" --yes && as job build --share; }
fresh=$(cpu_seconds job) warm=$(cpu_seconds as warm build --offline)
echo "a job with an empty store: $fresh s of CPU time; a store with the toolchain, but without machine code: $warm s"

as ann node start --http "$NODE" >>../log
archive=$(find ../www/archives -size +100k -printf '%s archives/%f\n' | sort -n | sed -n '1s/.* //p')
rate() { wrk -t1 -c32 -d5s "http://$1" | awk '/Non-2xx/ { exit 1 } /Requests\/sec/ { print $2 }'; }
for path in heads "$archive"; do
  echo "$path, $(wc -c <"../www/$path") bytes: the node $(rate "$NODE/$path"), nginx $(rate "$NGINX/$path") requests a second"
done
