//! A cluster that fails in the middle of a build.

use crate::site::Site;

fn gated(site: Site) -> Site {
    site.ok(r#"gated; use alice "$GATED"; use bob "$GATED""#);
    site
}

#[test]
fn killed_worker_and_restarted_server() {
    let site = gated(Site::buildgrid());
    site.ok(r#"held remote alice a; pid=$(cat $RUN/built)
        until grep -qx $pid $RUN/worker?.pid; do parent=$(ps -o ppid= -p $pid); doomed+=" $pid"; pid=$((parent)); done
        kill -KILL $pid $doomed; release; [ $(wc -l <$RUN/built) = 2 ]"#);
    // On a busy machine, the restart can take so long that the client builds locally.
    site.ok("held right alice b; pkill -KILL --session $(cat $RUN/server.pid); sleep 1; cluster server; release");
}

#[test]
fn restarted_server_has_forgotten_everything() {
    gated(Site::justbuild()).ok("held remote alice both; cluster stop; sleep 1; mv $RUN/cas $RUN/old; cluster justbuild; release");
}

#[test]
fn evicted_and_damaged_blobs() {
    let site = gated(Site::buildgrid());
    site.ok("remote alice a; find $RUN/cas -type f -delete; remote bob a; held remote alice both; find $RUN/cas -type f -size +20k -delete; release");
    site.ok("grep -rlaF nix-archive-1 $RUN/cas | xargs sed -i s/regular/regulaR/; right bob b");
}

#[test]
fn broken_stream_interruption_and_unserved_queue() {
    let site = gated(Site::buildgrid());
    site.proxy(
        "",
        "location ~ v2.Execution { grpc_read_timeout 2s; grpc_pass 127.0.0.1:'$PORT'; }",
    );
    site.ok(r#"PORT=$PROXY use alice "$GATED"; held remote alice a; await 'grep -q WaitExecution access.log'; release; [ $(wc -l <$RUN/built) = 1 ]"#);
    site.ok(r#"set -m; held assize --home bob build b; kill -INT $build; says 130 wait $build
        await "! ps -o stat= -p $(cat $RUN/built) | grep -qv Z"; rm $RUN/hold"#);
    site.ok(r#"use carol "$GATED platform: { ISA: 'arm-a64' }, queueSeconds: 2"; right carol both
        [ $(grep -c 'no worker has taken' said) = 1 ]; has 'built both here'"#);
}

#[test]
fn absent_server_is_named_once() {
    Site::new().ok("use alice; right alice many; [ $(grep -c 'cluster has failed: Connection refused' said) = 1 ]; right alice a --offline; lacks failed");
}
