//! Mirrors with proxies and logins, with passing faults, and on hosts with their own habits.

use std::{
    io::{self, Read as _},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    thread,
};

use super::{club::Club, servers::Host};

/// Makes the group's only mirror `$URL/alice`, and adds the package `big` with this many random bytes.
fn alone(club: &Club, bytes: u64) {
    club.ok(&format!(r#"head -c {bytes} /dev/urandom >set/noise
        echo "+ {{ big: assize.run({{ name: 'big', tool: assize.source('files.wasm'), inputs: {{ it: assize.source('noise') }},
          args: ['copy', '/in/it', '/out/it'] }}) }}" >>set/build.jsonnet
        alice group start club --as alice --packages set --mirror ${{FRONT-$URL}}/alice --push $DEST/alice -y
        alice group build --push $DEST/alice; alice -q --json group show --offline | jq -r .data.link >link"#));
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn votes_and_pushes_pass_squid() {
    let proxy = Host::squid();
    let mut club = Club::new(Host::minio());
    club.host.prelude +=
        &format!("\nunset no_proxy NO_PROXY; export http_proxy=http://{}", proxy.address);
    club.found().ok("dave join $(cat link) -y; dave install app").lacks(" built").lacks("warning");
    let log = proxy.log("access.log");
    assert!(
        ["GET 200", "HEAD 404", "PUT 200"].iter().all(|request| log.contains(request))
            && !log.contains(" 400"),
        "{log}"
    );
}

/// Forwards connections, and breaks the first few that reach 100 kB.
pub(super) fn unreliable(server: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let breaks =
        std::sync::Arc::new(std::sync::Mutex::new([true, true, false, true, true].into_iter()));
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let server = TcpStream::connect(server).unwrap();
            let [mut from, mut to] = [&client, &server].map(|stream| stream.try_clone().unwrap());
            thread::spawn(move || io::copy(&mut from, &mut to));
            let breaks = breaks.clone();
            thread::spawn(move || {
                let sent = io::copy(&mut (&server).take(100_000), &mut &client)?;
                if sent == 100_000 && breaks.lock().unwrap().next() != Some(true) {
                    io::copy(&mut &server, &mut &client)?;
                }
                client.shutdown(Shutdown::Both)
            });
        }
    });
    address
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn broken_downloads_continue_with_and_without_ranges() {
    for (directives, has_ranges) in [("", true), ("max_ranges 0;", false)] {
        let mut club = Club::new(Host::nginx(directives));
        club.host.prelude += &format!("\nFRONT=http://{}/club", unreliable(club.host.address));
        alone(&club, 500_000);
        club.ok("join dave; dave build big -o out; cmp out/it set/noise")
            .lacks(" built")
            .lacks("warning");
        assert_eq!(club.host.log("access.log").contains(".zst 206"), has_ranges);
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn passing_fault_is_awaited_and_starts_no_build() {
    let club = Club::new(Host::nginx("if (-f $request_filename.busy) { return 503; }"));
    alone(&club, 1);
    let until_asked = |file: &str, times: u32| {
        format!(
            ": >$ROOT/access.log; (for _ in {{1..600}}; do [ $(grep -c ' 503 ' $ROOT/access.log) -lt {times} ] || break; sleep 0.1; done; rm $DEST/alice/{file}.busy) &"
        )
    };
    club.ok("join dave; touch $DEST/alice/$(archive app).busy");
    club.exits(20, "dave install app").has("503").has("--no-substitute").lacks("built app");
    club.ok(&format!("{} dave install app", until_asked("archives/*", 2))).lacks(" built");

    // Dave has fresh news, but not the votes for a new set.
    club.ok("sed -i s/first/newer/ set/build.jsonnet; change --packages set --delay 0s; push alice; dave search
        alice group build --push $DEST/alice; touch $DEST/alice/$(feed alice).busy");
    club.exits(20, "dave build a").has("nothing was built");
    club.ok(&format!("{} dave build a", until_asked("feeds/*", 5)))
        .has("waiting for the mirror")
        .lacks("built a");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn declined_upgrade_builds_no_package() {
    let club = Club::new(Host::nginx(""));
    club.ok("echo '+ { other: super.app, packageIndex:: { [name]: { cost: { builds: 3, cpuSeconds: 600, memoryMiB: 1, sizeMiB: 1 } } for name in [\"app\", \"other\"] } }' >>set/build.jsonnet
        change club --as alice --packages set --only a --mirror $URL/alice; alice group build; alice --json push $DEST/alice | jq -r .data.link >link
        join dave; dave install app; dave install other --as other
        sed -i s/third/fourth/ set/build.jsonnet; change --packages set --delay 0s; alice group build; push alice");

    let said =
        club.exits(1, "printf 'n\\ny\\ny\\n' | script -qec 'assize --home dave upgrade' /dev/null");

    said.has("did not agree").lacks("built app").lacks("assize remove");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn long_build_needs_consent_on_a_terminal() {
    let club = Club::new(Host::nginx(""));
    club.ok("echo '+ { packageIndex:: { app: { cost: { builds: 3, cpuSeconds: 600, memoryMiB: 1, sizeMiB: 1 } } } }' >>set/build.jsonnet
        change club --as alice --packages set --only a --mirror $URL/alice; alice group build; alice --json push $DEST/alice | jq -r .data.link >link
        join dave; join erin");
    club.exits(1, "echo n | script -qec 'assize --home dave run app' /dev/null")
        .has("10 min")
        .has("waiting for alice")
        .lacks("built app");
    club.ok("dave install app").has("10 min").has("built app");
    club.ok("alice group build app; alice push $DEST/alice --archives none");
    club.exits(1, "echo n | script -qec 'assize --home erin install app' /dev/null")
        .has("no reachable peer or mirror")
        .has("did not agree");
    club.ok("echo y | script -qec 'assize --home erin install app' /dev/null").has("installed app");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn login_reaches_only_its_mirror() {
    let other = Host::nginx("");
    let club = Club::new(Host::nginx(&format!(
        r#"if ($http_authorization !~ "^(Bearer t0ken|Basic ZGF2ZTpzM2NyZXQ=)$") {{ return 401; }}
           location ~ /archives/ {{ return 302 http://{}$request_uri; }}"#,
        other.address
    )));
    alone(&club, 1);
    club.ok(&format!("cp -r $DEST/alice {:?}/files/club", other.directory.path()));
    club.exits(20, "join dave").has("401").has("assize group login");
    club.exits(2, "dave join $(sed s,//,//dave:s3cret@, link)")
        .has("assize group login")
        .lacks("s3cret");
    club.ok(r"printf '\xef\xbb\xbfdave:s3cret\r\n' | dave group login $(cat link); join dave; dave use app; dave group show; dave push copy
        grep -rl s3cret dave copy assize-tools* | xargs stat -c '%n %a' | diff - <(echo dave/logins.json 600)").lacks("s3cret").lacks(" built");
    club.ok(r#"export ASSIZE_LOGINS="$URL t0ken"; join erin; erin fetch a"#).lacks("t0ken");
    club.exits(1, "ASSIZE_LOGINS=t0ken erin fetch a").has("line 1").lacks("t0ken");
    club.ok("dave group login $URL/alice --remove; dave search").has("needs a login");
    let log = other.log("access.log");
    assert!(log.contains(".zst 200") && log.lines().all(|line| line.ends_with("--")), "{log}");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn refused_login_is_named_with_its_source() {
    let club =
        Club::new(Host::nginx(r#"if ($http_authorization != "Bearer new") { return 401; }"#));
    alone(&club, 1);
    club.exits(20, "echo old | dave group login $URL; join dave").has("stored login was sent");
    let expired = r#"export ASSIZE_LOGINS="$URL/alice expired""#;
    club.exits(20, &format!("{expired}; echo new | dave group login $URL/alice; join dave"))
        .has("the login in ASSIZE_LOGINS is sent instead")
        .has("although the login from ASSIZE_LOGINS was sent")
        .lacks("assize group login");
    let proxy = format!("unset no_proxy NO_PROXY; export http_proxy=http://{}", club.host.address);
    club.exits(20, &format!("{proxy}; join dave")).has("only with https").has("NO_PROXY");
    club.ok("join dave; printf '%04096d\n' 0 | erin group login $URL");
    club.exits(1, "printf '%04097d' 0 | erin group login $URL").has("longer than 4096 bytes");
    club.exits(1, r#"ASSIZE_LOGINS="$URL $(printf %04097d 0)" dave search"#)
        .has("longer than 4096");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn denial_is_named_even_if_it_concerns_only_archives() {
    let club = Club::new(Host::nginx(
        r#"location = /gate { return 200 "<!doctype html><form></form>"; }
           if (-f $request_filename.403) { return 403; }
           if (-f $request_filename.gate) { return 302 /gate?session=s3cret; }
           if (-f $request_filename.page) { return 200 "<!doctype html><form></form>"; }"#,
    ));
    alone(&club, 1);
    club.ok("join dave");
    for (suffix, text) in [
        ("403", "or refuses it (status 403)"),
        ("gate", "redirects to the web page http://"),
        ("page", "sends a web page instead of"),
    ] {
        for files in ["$DEST/alice/$(archive a)", "$DEST/alice/{heads,$(feed alice)}"] {
            let deny = format!(
                "find $DEST -name '*.403' -delete -o -name '*.[gp]a[tg]e' -delete; touch {files}.{suffix}"
            );
            club.ok(&format!("{deny}; dave fetch a || true"))
                .has(text)
                .has("assize group login")
                .lacks("s3cret");
            club.ok("dave -q store gc --older-than 0");
        }
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn mirror_suits_static_hosts() {
    let club =
        Club::new(Host::nginx("location / { try_files $uri $uri/ /club/alice/index.html; }"));
    club.ok("sed -i 's/exits/<script>/' set/build.jsonnet");
    alone(&club, 26 << 20);
    club.ok("find $DEST -size +24M; ls -A $DEST/alice")
        .lacks(".zst")
        .has(".gitattributes")
        .has("404.html");
    club.ok("dave join $(cat link) -y; dave fetch big -o out; cmp out/it set/noise")
        .lacks("warning");
    let link = club.ok("cat link").text;
    let page = club.ok("get alice/");
    page.has(link.trim()).has("alice must agree").has(">1.0<").has("<td>&lt;script&gt;</td>");
    assert_eq!(page.text.matches("<script").count(), 1, "only the page's own script may run");
    club.ok("mkdir site; echo mine >site/index.html; alice -q push site --archives none; cat site/index.html; ls site").has("mine").lacks("404.html");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn cached_feed_is_no_forgery() {
    let club = Club::new(Host::nginx(""));
    club.found().ok("get carol/$(feed carol) >old; carol group build b; push carol; put carol/$(feed carol) old; join dave; dave why a")
        .has("carol: agrees").has("probably in a cache").lacks("invalid");
}
