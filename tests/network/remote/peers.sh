# shellcheck shell=bash disable=SC2016

settings() { echo "{ network: { listen: ['/ip4/127.0.0.1/tcp/0'], mdns: false }, $2 }" >"$1/config.jsonnet"; }
node_of() { "$1" node status --json | jq .data.node; }
action_of() { plain -q build "$1" --json | jq -j '.data[0].action'; }

# Alice needs two votes. The named builders have her in `buildFor`.
circle() {
  settings alice
  alice node start
  for who in bob carol dave erin; do
    settings $who
    [[ $* != *$who* ]] || settings $who "buildFor: [$(node_of alice)]"
    $who trust add alice "$(alice key show)"
    assize --home $who node run &>$who.log &
    echo $! >$who.pid
    await "$who peer invite >ticket && $who node status | grep -q /ip4"
    ticket=$($who peer invite)
    alice peer add "$ticket"
    alice trust add $who "$ticket"
    builders+="$who: $(node_of $who),"
  done
  rule="{ atLeast: 2, of: ['bob', 'carol', 'dave', 'erin'] }"
  settings alice "builders: { $builders }, policy: { rule: $rule, dissent: 'alarm' }"
}

one_quorum() {
  right alice a; lacks ' by '
  remote alice many --share; has 'built many by'
  says 0 alice why many; has_times 2 agrees
  [ -z "$(alice attest list self)" ]
  for who in bob carol dave erin; do $who attest list self | grep . >>votes; done
  has_lines 26 votes
  says 100 alice build fails --share; has /in/absent
  alice node stop
  right alice b --share; has 'builders are not asked'
}

dead_and_lying_builders() {
  trap 'kill -CONT "$(cat carol.pid)" || true' EXIT
  kill -STOP "$(cat carol.pid)"
  remote alice a --share &
  await "bob attest list self --json | grep -q $1"
  kill -KILL "$(cat carol.pid)"
  wait $!
  has 'built a by dave, erin'; has 'the builder carol does not answer'
  says 0 alice why a; has 'bob: got different outputs'
  remote alice both --share
}

unlisted_node() {
  bob node stop
  settings bob "buildFor: [$(node_of carol)]"
  bob node start
  bob peer add "$(alice peer invite)"
  await 'alice node status --json | jq -e ".data.peers | length == 4"'
  right alice both --share; has_times 4 'does not have this node in `buildFor`'; has 'built both here'
  [ -z "$(bob attest list self)" ]
}

quorum_for_fetch() {
  echo text >file
  fetch="name: 'file', hash: 'sha256-$(openssl dgst -sha256 -binary file | base64)', url: 'http://127.0.0.1:$PROXY/file'"
  echo "{ file: (import 'assize.libsonnet').fetch({ $fetch }) }" >build.jsonnet
  echo "+ { fetch: { privateHosts: ['127.0.0.1'] } }" >>alice/config.jsonnet
  python3 -m http.server -b 127.0.0.1 "$PROXY" &>/dev/null &
  echo $! >proxy.pid
  await "curl -s 127.0.0.1:$PROXY/file"
  alice build file --share
  says 0 alice why file; has accepted
}
