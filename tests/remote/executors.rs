//! The contract of all executors, and the connection to a cluster.

use crate::site::Site;

fn contract(site: &Site) {
    site.ok("remote alice both; right alice both; lacks built
        head -c 9000000 /dev/urandom >data; remote alice large");
    site.ok("says 100 alice build fails; has /in/absent; lacks 'building here'; says 0 alice log fails; has /in/absent
        says 100 alice build invalid; has '`/in/tool` cannot be used'");
    site.ok("echo '+ { limits: { seconds: 2 } }' >>alice/config.jsonnet; says 101 alice build endless; has 'timed out after 2 s'");
}

#[test]
fn local() {
    let site = Site::new();
    site.ok("echo {} >alice/config.jsonnet");
    contract(&site);
}

#[test]
fn buildgrid() {
    let site = Site::buildgrid();
    site.ok("remote alice a; has 'built a on the cluster (worker'; use bob; remote bob a; has \"in the cluster's cache\"");
    contract(&site);
}

#[test]
fn justbuild() {
    let site = Site::justbuild();
    site.ok("remote alice a; has 'built a on the cluster'");
    contract(&site);
}

#[test]
fn inputs_travel_once_and_modules_are_compiled_once() {
    let site = Site::justbuild();
    site.proxy("", "");
    site.ok(r#"PORT=$PROXY; use alice; use bob; remote alice many; remote bob both
        [ $(awk '/Write/ && $2 > 1000000' access.log | wc -l) = 1 ]
        gated; use carol "$GATED"; use dave "$GATED"; remote carol many; remote dave both
        [ $(wc -l <$RUN/compiled) = 1 ]; [ $(wc -l <$RUN/built) = 16 ]"#);
}

#[test]
fn certificates_and_tokens() {
    let site = Site::justbuild();
    site.ok("new() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$1 -keyout $1.key -out $1.pem ${@:2}; }
        new ca; for it in server client; do new $it -CA ca.pem -CAkey ca.key -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:false; done");
    site.proxy("ssl", "ssl_certificate server.pem; ssl_certificate_key server.key; ssl_client_certificate ca.pem;
        ssl_verify_client optional; if ($ssl_client_verify != SUCCESS) { return 403; } if ($http_x_token != secret) { return 401; }");
    site.ok(r#"url="url: 'grpcs://127.0.0.1:$PROXY'," ca="ca: '$PWD/ca.pem'," token="headersFile: '$PWD/headers',"
        client="certificate: '$PWD/client.pem', key: '$PWD/client.key',"
        printf '\357\273\277# The token\r\n\r\nX-Token: secret \r\n' >headers
        use alice "$url $ca $client $token"; remote alice a
        use bob "$url $ca $client"; right bob a; has 401; has 'built a here'
        use carol "$url $ca $token"; right carol a; has 403
        use dave "$url $client $token"; right dave a; has 'invalid peer certificate'
        echo secret >headers; says 3 alice build b; has 'line 1 of'; lacks secret"#);
}

#[test]
fn unsafe_settings_are_refused() {
    let site = Site::new();
    for (setting, message) in [
        ("mine: false", "mine: true"),
        ("url: 'grpc://cluster.invalid'", "only for loopback"),
        ("url: 'https://cluster.invalid'", "grpcs://HOST"),
        ("sample: 5", "between 0 and 1"),
        ("jobs: 0", "nonzero"),
        ("ca: 'ca.pem'", "absolute"),
        ("workers: 1", "unknown field"),
    ] {
        site.ok(&format!("use alice \"{setting}\"; says 3 alice build a; has '{message}'"));
    }
}

/// Needs the store of the proof `rust/compiler`.
#[test]
#[ignore = "compiles clang and rustc on the cluster"]
fn rust_and_c_are_compiled_on_the_cluster() {
    let site = Site::buildgrid();
    tests::copy_dir(&tests::cache().join("rust/home"), &site.sandbox.project().join("alice"));
    site.sandbox
        .write("one/Cargo.toml", "[package]\nname = 'one'\nedition = '2024'")
        .write("one/src/main.rs", r#"fn main() { println!("Rust {}", 6 * 7) }"#)
        .write("two/a.c", "int six(void) { return 6; }")
        .write("two/b.cpp", "#include <iostream>\nextern \"C\" int six(); int main() { std::cout << \"C++ \" << six() * 7; }")
        .write("build.jsonnet", "local assize = import 'assize.libsonnet', packages = import '@packages', cc = packages.cc; {
          one: packages.rust.workspace({ src: assize.source('one') }).one,
          two: cc.program({ name: 'two', objects: cc.units({ name: 'two', src: assize.source('two'), files: ['*'] }) }),
        }");
    site.ok("(cd one; cargo generate-lockfile); alice add packages builtin; use alice
        says 0 alice build one two; lacks ' here'; has 'built one on the cluster'; has 'built two on the cluster'; grep ^nar: said >hashes
        says 0 alice run one; has 'Rust 42'; says 0 alice run two; has 'C++ 42'
        alice build one two --no-substitute | cmp hashes");
}

#[test]
#[ignore = "needs the package set"]
fn set_runs_scripts_on_the_cluster() {
    let site = Site::justbuild();
    site.sandbox.write("build.jsonnet", "local packages = import '@packages'; { a: packages.sh.run({
      name: 'a', inputs: { figlet: packages.figlet }, script: 'echo TIME $$ $RANDOM | figlet >/out/a' }) }");
    site.ok(&format!("alice add packages builtin; use alice; export ASSIZE_HOME={:?}
        assize build --builtin figlet sh.inputs.shell
        mkdir -p config/assize; cp alice/config.jsonnet config/assize; sed -i \"s/TIME/$(date +%s)/\" build.jsonnet
        XDG_CONFIG_HOME=$PWD/config says 0 assize build a; has 'built a on the cluster'
        assize build a --no-substitute | cmp <(grep ^nar: said)", tests::cache().join("set")));
}
