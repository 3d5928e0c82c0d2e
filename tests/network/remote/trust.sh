# shellcheck shell=bash

# Each named user gets a false result for `a`, and the cluster's cache keeps it.
deceive() {
  gated "$@"
  mkdir false
  assize nar dump false >"$RUN/false"
  for who; do wrong=$("$who" build a | cut -c-56); done
  rm "$RUN/false"
  says 0 plain build a --share; lacks "$wrong"
  plain attest export -o votes
  action=$(plain -q build a --json | jq -r '.data[0].action')
}

has_signed_the_truth() { says 0 "$1" attest list self --json; has "$action"; lacks "$wrong"; }

no_vote() {
  deceive alice bob carol dave erin
  # Another key's statement would make a private build eligible for signing.
  alice attest import votes
  says 0 alice build a both; has "$wrong"
  alice attest publish
  [ -z "$(alice attest list self)" ]

  use alice "$GATED" "policy: 'solo'"
  says 10 alice why a; has 'executed by your cluster'; lacks agrees
  says 10 alice why --all both; has_times 3 'not a vote'
  says 10 alice why --json "$action"; has '"executor"'
  says 10 alice fetch --offline a
  right alice a --share; has discarded
  has_signed_the_truth alice

  plain node start --no-mdns --listen /ip4/127.0.0.1/tcp/0
  ticket=$(plain peer invite)
  for who in bob erin; do
    use $who "$GATED" 'network: { mdns: false }'
    $who build b --share
    $who peer add "$ticket"
    $who trust add plain "$ticket"
  done
  erin node start --watch --listen /ip4/127.0.0.1/tcp/0
  await "erin attest list self --json >said; has $action"; lacks "$wrong"
  bob attest rebuild "$action"
  has_signed_the_truth bob

  right carol a --check 2; has discarded
  dave publish a --version 1
  has_signed_the_truth dave
  grep -rlF '{"Done"' "$RUN/cas" | xargs cat >said; has usage; lacks transcript
}

consent() {
  deceive alice bob carol dave
  alice build both
  rm alice/config.jsonnet
  right alice both; has 'built a'
  use bob "$GATED" "policy: 'local-only'"
  right bob a; has 'built a here'
  right dave a --no-substitute
  carol trust add plain "$(plain key show)"
  carol attest import votes
  says 1 carol build a; has 'cannot trust the cluster'
  right carol a
}

sample() {
  deceive alice
  use bob "$GATED"
  remote bob b
  use bob "$GATED sample: 1"
  says 1 bob build a; has 'all results of the cluster are now discarded'
  use bob "$GATED"
  remote bob both; has 'built b on the cluster'; has 'built a on the cluster'
}
