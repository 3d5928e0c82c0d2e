//! A cluster's result is no vote, and is never signed. The cluster lies here, so a mistake would show.

use crate::site::Site;

/// Each user has a false result for `a`, and the cluster's cache keeps it.
fn deceived(users: &str) -> Site {
    let site = Site::justbuild();
    site.ok(&format!(r#"gated; mkdir false; assize nar dump false >$RUN/false
        for who in {users}; do use $who "$GATED"; $who build a | cut -c-56 >wrong; done; rm $RUN/false
        says 0 plain build a --share; lacks $(cat wrong); plain attest export -o votes
        plain -q build a --json | jq -r .data[0].action >action"#));
    site
}

#[test]
fn result_is_neither_signed_nor_a_vote() {
    let site = deceived("alice bob carol dave erin");
    // Another key's statement would make a private build eligible for signing.
    site.ok("alice attest import votes; says 0 alice build a both; has $(cat wrong); alice attest publish; [ -z \"$(alice attest list self)\" ]");
    site.ok(r#"use alice "$GATED" "policy: 'solo'"; says 10 alice why a; has 'executed by your cluster'; lacks agrees
        says 10 alice why --all both; [ $(grep -c 'not a vote' said) = 3 ]
        says 10 alice why --json $(cat action); has '"executor"'; says 10 alice fetch --offline a"#);
    site.ok("right alice a --share; has discarded; says 0 alice attest list self --json; has $(cat action); lacks $(cat wrong)");
    site.ok("plain node start --no-mdns --listen /ip4/127.0.0.1/tcp/0; ticket=$(plain peer invite)
        for who in bob erin; do use $who \"$GATED\" 'network: { mdns: false }'; $who build b --share; $who peer add $ticket; $who trust add plain $ticket; done
        erin node start --watch --listen /ip4/127.0.0.1/tcp/0; await 'erin attest list self --json >said; has $(cat action)'; lacks $(cat wrong)
        bob attest rebuild $(cat action)
        says 0 bob attest list self --json; has $(cat action); lacks $(cat wrong)");
    site.ok("right carol a --check 2; has discarded");
    site.ok("dave publish a --version 1; says 0 dave attest list self --json; has $(cat action); lacks $(cat wrong)");
    site.ok("grep -rlF '{\"Done\"' $RUN/cas | xargs cat >said; has usage; lacks transcript");
}

#[test]
fn result_needs_consent_and_yields_to_any_vote() {
    let site = deceived("alice bob carol dave");
    site.ok("alice build both; rm alice/config.jsonnet; right alice both; has 'built a'");
    site.ok(r#"use bob "$GATED" "policy: 'local-only'"; right bob a; has 'built a here'"#);
    site.ok("right dave a --no-substitute");
    site.ok("carol trust add plain $(plain key show); carol attest import votes
        says 1 carol build a; has 'cannot trust the cluster'; right carol a");
}

#[test]
fn sample_finds_a_planted_result_and_voids_all_others() {
    deceived("alice").ok(r#"use bob "$GATED"; remote bob b; use bob "$GATED sample: 1"
        says 1 bob build a; has 'all results of the cluster are now discarded'
        use bob "$GATED"; remote bob both; has 'built b on the cluster'; has 'built a on the cluster'"#);
}
