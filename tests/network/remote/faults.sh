# shellcheck shell=bash

killed_worker_and_server() {
  gated alice
  held remote alice a
  doomed=("$(cat "$RUN/built")")
  until grep -qx "${doomed[0]}" "$RUN"/worker?.pid; do doomed=($(($(ps -o ppid= -p "${doomed[0]}"))) "${doomed[@]}"); done
  kill -KILL "${doomed[@]}"
  release
  has_lines 2 "$RUN/built"

  # On a busy machine, the restart can take so long that the client builds locally.
  held right alice b
  pkill -KILL --session "$(cat "$RUN/server.pid")"
  sleep 1
  cluster server
  release
}

forgetful_server() {
  gated alice
  held remote alice both
  cluster stop
  sleep 1
  mv "$RUN/cas" "$RUN/old"
  cluster justbuild
  release
}

lost_blobs() {
  gated alice bob
  remote alice a
  find "$RUN/cas" -type f -delete
  remote bob a
  held remote alice both
  find "$RUN/cas" -type f -size +20k -delete
  release
  grep -rlaF nix-archive-1 "$RUN/cas" | xargs sed -i s/regular/regulaR/
  right bob b
}

broken_stream() {
  proxy '' "location ~ v2.Execution { grpc_read_timeout 2s; grpc_pass 127.0.0.1:$PORT; }"
  PORT=$PROXY gated alice
  held remote alice a
  await 'grep -q WaitExecution access.log'
  release
  has_lines 1 "$RUN/built"
}

interruption() {
  use bob "$GATED"
  set -m
  held assize --home bob build b
  kill -INT $!
  says 130 wait $!
  await "! ps -o stat= -p $(cat "$RUN/built") | grep -qv Z"
  rm "$RUN/hold"
}

unserved_queue() {
  use carol "$GATED platform: { ISA: 'arm-a64' }, queueSeconds: 2"
  right carol both; has_times 1 'no worker has taken'; has 'built both here'
}

absent_server() {
  use alice
  right alice many; has_times 1 'cluster has failed: Connection refused'
  right alice a --offline; lacks failed
}
