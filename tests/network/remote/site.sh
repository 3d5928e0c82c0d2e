# shellcheck shell=bash
# The users, servers and assertions of all scripts. site.rs sets PORT, PROXY, INSTANCE, RUN and REPOSITORY.
set -eE
trap 'echo "failed: $BASH_COMMAND" >&2' ERR

# `alice build` runs `assize build` as Alice. `plain` is a user without other machines.
for who in alice bob carol dave erin plain; do
  eval "$who() { assize --home $who \"\$@\"; }"
  mkdir -p $who
done

cluster() { "$REPOSITORY"/node/cluster/local/cluster "$1" "$RUN"; }

# usage: use USER [EXECUTOR'S SETTINGS] [OTHER SETTINGS]
use() {
  local executor="url: 'grpc://127.0.0.1:$PORT', instance: '$INSTANCE', mine: true"
  echo "{ executor: { $executor } + { $2 }, $3 }" >"$1/config.jsonnet"
}

# usage: says CODE COMMAND...
says() {
  local code=0
  "${@:2}" &>said || code=$?
  cat said
  [ $code = "$1" ]
}
has() { grep -qF -- "$1" said; }
lacks() { ! has "$1"; }
has_times() { [ "$(grep -c -- "$2" said)" = "$1" ]; }
has_lines() { [ "$(wc -l <"$2")" = "$1" ]; }

# A user's build gives the same hash as a local one.
right() {
  says 0 "$1" build "${@:2}"
  has "$(plain -q build "$2" | cut -c-56)"
}

# The same, and no part was built here.
remote() {
  right "$@"
  [ "$(grep -v 'is disputed' said | grep -c ' here')" = 0 ]
}

await() {
  for _ in {1..1200}; do
    eval "$1" && return
    sleep 0.1
  done 2>/dev/null
  false
}

# With the setting $GATED, workers wait after each build while $RUN/hold exists, and return $RUN/false.
export GATED="runner: '$RUN/runner',"
gated() {
  cp "$(type -P assize)" "$RUN/assize"
  install /dev/stdin "$RUN/runner" <<END
#!/bin/sh
[ \$2 = remote ] || exec $RUN/assize "\$@"
$RUN/assize "\$@" || exit
[ -f action ] || { echo >>$RUN/compiled; exit; }
echo \$\$ >>$RUN/built
while [ -f $RUN/hold ]; do /bin/sleep 0.1; done
[ ! -f $RUN/false ] || /bin/cp $RUN/false out/out.nar
END
  for who; do use "$who" "$GATED"; done
}

held() {
  rm -f "$RUN/built"
  touch "$RUN/hold"
  "$@" &
  build=$!
  await "[ -s $RUN/built ]"
}

release() {
  rm "$RUN/hold"
  wait "$build"
}

# Puts nginx in front of the server, at the port $PROXY.
# usage: proxy [OPTIONS OF LISTEN] [DIRECTIVES]
proxy() {
  cat >nginx.conf <<END
master_process off; pid proxy.pid; events {}
http {
  $(printf '%s_temp_path .;' client_body proxy fastcgi uwsgi scgi)
  client_max_body_size 0;
  log_format short "\$request_uri \$request_length"; access_log access.log short;
  server { listen 127.0.0.1:$PROXY $1 http2; $2 location / { grpc_pass 127.0.0.1:$PORT; } }
}
END
  nginx -p "$PWD" -c nginx.conf -e stderr &>nginx.log
}

stop_all() {
  set +e
  cluster stop
  kill "$(cat proxy.pid)"
  for socket in */node.sock; do "${socket%/*}" node stop; done
}
