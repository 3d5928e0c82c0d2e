//! Tests fetching from misbehaving servers and from the real registries.
//!
//! Tests that depend on environment variables run the fetch in a child process. The child is this
//! test binary, and receives its task through an environment variable.

use std::{
    assert_matches,
    collections::BTreeMap,
    fs,
    path::PathBuf,
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use fetch::{Config, FetchError, Mirrors, Prefix, Progress, Template, fetch};
use protocol::{
    derivation::Fetch,
    name::Name,
    sri::{Algorithm, Sri},
};
use tempfile::TempDir;

use server::{BreakingConnection, Server, hang, serve, serve_tls, write_file, write_response};

#[path = "fetch/outside.rs"]
mod outside;
#[path = "fetch/server.rs"]
mod server;
#[path = "fetch/without_clients.rs"]
mod without_clients;

/// Length of the file that most tests fetch, in bytes.
const FILE_BYTES: usize = 3_000_000;

#[test]
fn fetched_file_is_reused_while_intact() {
    let body = body();
    let server = serve(move |_, request, out| write_file(request, out, "1", &body));
    let mut fetching = Fetching::new(&[&server.url("/a?token=secret")]);
    let path = fetching.run().unwrap();
    assert_eq!(fs::read(&path).unwrap(), self::body());
    assert_eq!(fetching.progress[0], Progress::Trying { location: server.url("/a?…") });
    assert!(
        fetching
            .progress
            .contains(&Progress::Bytes { done: FILE_BYTES as u64, total: Some(FILE_BYTES as u64) })
    );
    assert_eq!(fetching.progress.last(), Some(&Progress::Verifying));
    assert_eq!(server.requests()[0].headers["accept-encoding"], "identity");
    assert_eq!(fetching.files(), [path.file_name().unwrap().to_str().unwrap()]);

    fetching.config.offline = true;
    assert_eq!(fetching.run().unwrap(), path);
    assert_eq!(server.requests().len(), 1);
    fs::write(&path, "something else").unwrap();
    let error = fetching.run().unwrap_err();
    assert_matches!(error, FetchError::Offline { .. });
}

#[test]
fn content_encoding_is_not_decoded() {
    let body = body();
    let server =
        serve(move |_, _, out| write_response(out, "200 OK", "content-encoding: gzip\r\n", &body));
    Fetching::new(&[&server.url("/a.tar.gz")]).run().unwrap();
}

#[test]
fn empty_file_is_fetched() {
    let server = serve(|_, _, out| write_response(out, "200 OK", "", b""));
    let mut fetching = Fetching::new(&[&server.url("/")]);
    fetching.sri = sri(b"");
    assert_eq!(fs::read(fetching.run().unwrap()).unwrap(), b"");
}

#[test]
fn broken_connection_is_resumed() {
    let server = breaking_once(FILE_BYTES / 2, write_file);
    let mut fetching = Fetching::new(&[&server.url("/a")]);
    fetching.run().unwrap();
    let requests = server.requests();
    let at = requests[1].range().unwrap() as u64;
    assert!(fetching.progress.contains(&Progress::Resuming { at }), "{:?}", fetching.progress);
    assert!(at > 0 && requests[1].headers["if-range"] == "\"1\"" && requests.len() == 2);
}

#[test]
fn next_run_resumes_download() {
    let server = breaking_once(FILE_BYTES / 2, write_file);
    let mut fetching = Fetching::new(&[&server.url("/a")]);
    fetching.config.retries = 0;
    let error = fetching.run().unwrap_err();
    assert_matches!(error, FetchError::Truncated { expected, .. } if expected == FILE_BYTES as u64);
    fetching.run().unwrap();
    assert!(
        fetching
            .progress
            .iter()
            .any(|progress| matches!(progress, Progress::Resuming { at } if *at > 0))
    );
}

#[test]
fn server_without_ranges_restarts_download() {
    let server = breaking_once(FILE_BYTES / 2, |_, out, _, body| {
        write_response(out, "200 OK", "etag: \"1\"\r\n", body)
    });
    let mut fetching = Fetching::new(&[&server.url("/a")]);
    fetching.run().unwrap();
    assert!(
        !fetching.progress.iter().any(|progress| matches!(progress, Progress::Resuming { .. }))
    );
    assert!(server.requests()[1].range().is_some());
}

#[test]
fn weak_etag_prevents_range_request() {
    let server = breaking_once(FILE_BYTES / 2, |_, out, _, body| {
        write_response(out, "200 OK", "etag: W/\"1\"\r\n", body)
    });
    Fetching::new(&[&server.url("/a")]).run().unwrap();
    assert_eq!(server.requests()[1].range(), None);
}

/// The server sends the first half of one file and the second half of another, both with the same
/// `ETag`.
#[test]
fn mismatched_halves_are_downloaded_again() {
    let server = serve(|n, request, out| match n {
        0 => write_file(
            request,
            &mut BreakingConnection { out, bytes_left: FILE_BYTES / 2 },
            "1",
            &[0; FILE_BYTES],
        ),
        _ => write_file(request, out, "1", &body()),
    });
    Fetching::new(&[&server.url("/a")]).run().unwrap();
    let ranges: Vec<_> =
        server.requests().iter().map(|request| request.range().is_some()).collect();
    assert_eq!(ranges, [false, true, false]);
}

#[test]
fn wrong_file_is_refused_and_next_location_tried() {
    let bad = serve(|_, request, out| write_file(request, out, "1", b"another"));
    let good = serve(|_, request, out| write_file(request, out, "1", &body()));
    let mut fetching = Fetching::new(&[&bad.url("/a"), &good.url("/a")]);
    fetching.run().unwrap();

    let mut fetching = Fetching::new(&[&bad.url("/a")]);
    let error = fetching.run().unwrap_err();
    let found = sri(b"another");
    let hint = error.hint().unwrap();
    match &error {
        FetchError::Hash { expected, found: there, location } => {
            assert_eq!((expected, there, location), (&fetching.sri, &found, &bad.url("/a")));
        }
        other => panic!("{other:?}"),
    }
    assert!(error.is_mismatch() && hint.contains(&found.to_string()), "{hint}");
    assert_eq!(fetching.files(), [""; 0]);

    let gone = serve(|_, _, out| write_response(out, "404 Not Found", "", b"<html>\x1b[2J"));
    let error = Fetching::new(&[&gone.url("/a"), &bad.url("/b")]).run().unwrap_err();
    let text = error.to_string();
    assert!(text.contains("returned status 404") && text.contains("hash mismatch for"), "{text}");
    assert!(error.is_mismatch() && !text.contains('\x1b'), "{text}");
}

#[test]
fn redirects_are_followed_up_to_limit() {
    let server = serve(|_, request, out| match request.line.split(' ').nth(1).unwrap() {
        "/b/c" => write_response(out, "302 Found", "location: ../d?e=f\r\n", b"moved"),
        "/d?e=f" => write_file(request, out, "1", &body()),
        "/ftp" => write_response(out, "301 Moved", "location: ftp://user:secret@h/a\r\n", b""),
        _ => write_response(out, "307 Again", "location: /loop\r\n", b""),
    });
    Fetching::new(&[&server.url("/b/c")]).run().unwrap();
    let error = Fetching::new(&[&server.url("/loop")]).run().unwrap_err();
    assert_matches!(error, FetchError::TooManyRedirects { limit: 10, .. });
    let error = Fetching::new(&[&server.url("/ftp")]).run().unwrap_err();
    assert_eq!(error.to_string(), "`ftp://h/a` is not an http or https URL");
    assert_eq!(server.requests().len(), 2 + 11 + 1);
}

#[test]
fn query_follows_only_redirects_that_keep_its_method() {
    let server = serve(|_, request, out| {
        match request.line.split(' ').nth(1).unwrap() {
            "/moved" => write_response(out, "200 OK", "", b"")?,
            path => {
                write_response(out, &format!("{} Moved", &path[1..]), "location: /moved\r\n", b"")?
            }
        }
        // This server does not read the body, so closing at once would reset the connection.
        hang()
    });
    let config = Config { private_hosts: vec![server.address.clone()], ..Config::default() };
    let service = fetch::service::Service::new(&config, &server.url("/")).unwrap();
    let post = |status| service.post(&[status], &"query".into());
    assert_eq!(
        ["307", "308", "302", "303"].map(|status| post(status).is_ok()),
        [true, true, false, false]
    );
    let mut moved = server.requests();
    moved.retain(|request| request.line.starts_with("POST /moved"));
    assert_eq!(
        Vec::from_iter(moved.iter().map(|request| &request.headers["content-length"])),
        ["7"; 2]
    );
}

#[test]
fn stalled_server_is_abandoned() {
    let drip = serve(|_, _, out| {
        write!(out, "HTTP/1.1 200 OK\r\ncontent-length: 1000\r\n\r\n")?;
        for _ in 0..1000 {
            out.write_all(b"x")?;
            out.flush()?;
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(())
    });
    let silent = serve(|_, _, _| hang());
    for server in [drip, silent] {
        let mut fetching = Fetching::new(&[&server.url("/a")]);
        (fetching.config.retries, fetching.config.stall_timeout) = (0, Duration::from_millis(400));
        let error = fetching.run().unwrap_err();
        assert_matches!(error, FetchError::Stalled { .. });
    }
}

#[test]
fn file_over_limit_is_refused() {
    let announced =
        serve(|_, _, out| write!(out, "HTTP/1.1 200 OK\r\ncontent-length: 99999999999\r\n\r\n"));
    let endless = serve(|_, _, out| {
        write!(out, "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n")?;
        loop {
            write!(out, "1000\r\n{}\r\n", "x".repeat(0x1000))?;
        }
    });
    for (server, expected) in [(announced, Some(99_999_999_999)), (endless, None)] {
        let mut fetching = Fetching::new(&[&server.url("/a")]);
        fetching.config.limit = 1 << 20;
        let error = fetching.run().unwrap_err();
        match error {
            FetchError::TooLong { found, limit, .. } => {
                assert_eq!((found, limit), (expected, 1 << 20))
            }
            other => panic!("{other:?}"),
        }
        assert_eq!(fetching.files(), [""; 0]);
        assert_eq!(server.requests().len(), 1);
    }
}

#[test]
fn only_transient_errors_are_retried() {
    let server = serve(|n, request, out| match n {
        0 => write_response(out, "503 Service Unavailable", "retry-after: 0\r\n", b""),
        1 => Ok(()), // Closes the connection without a response.
        _ => write_file(request, out, "1", &body()),
    });
    Fetching::new(&[&server.url("/a")]).run().unwrap();
    assert_eq!(server.requests().len(), 3);

    for (status, requests) in [("404 Not Found", 1), ("403 Forbidden", 1), ("500 Oops", 3)] {
        let server = serve(move |_, _, out| write_response(out, status, "", b""));
        let error = Fetching::new(&[&server.url("/a")]).run().unwrap_err();
        assert_matches!(error, FetchError::Status { .. });
        assert_eq!(server.requests().len(), requests, "{status}");
    }
    let error = Fetching::new(&["http://127.0.0.1:9/a"]).run().unwrap_err();
    assert_matches!(error, FetchError::Transport { .. });
}

#[test]
fn cancelled_fetch_does_not_wait_for_the_server() {
    let cancel = Arc::new(AtomicBool::new(false));
    let server = serve({
        let cancel = cancel.clone();
        move |_, _, out| {
            write!(out, "HTTP/1.1 200 OK\r\ncontent-length: 1000000\r\n\r\n")?;
            out.write_all(&[0; 5000])?;
            out.flush()?;
            // The fetch is probably blocked in a read by then.
            std::thread::sleep(Duration::from_millis(300));
            cancel.store(true, Ordering::Relaxed);
            hang()
        }
    });
    let mut fetching = Fetching::new(&[&server.url("/a"), &server.url("/b")]);
    fetching.cancel = cancel;
    fetching.config.stall_timeout = Duration::from_hours(24);

    let error = fetching.run().unwrap_err();
    assert_matches!(error, FetchError::Cancelled);
    assert_eq!(server.requests().len(), 1);
}

#[test]
fn concurrent_fetches_download_file_once() {
    let body = body();
    let server = serve(move |_, request, out| write_file(request, out, "1", &body));
    let fetching = Fetching::new(&[&server.url("/a")]);
    let derivation = fetching.derivation();
    let run = || {
        fetch(&derivation, &fetching.config, fetching.work.path(), &mut |_| {}, &fetching.cancel)
            .unwrap()
    };
    std::thread::scope(|scope| {
        let others = [scope.spawn(run), scope.spawn(run)];
        others.map(|other| other.join().unwrap())
    });
    assert_eq!((server.requests().len(), fetching.files().len()), (1, 1));
}

#[test]
fn mirrors_are_tried_first_and_verified() {
    let mirror = serve(|_, request, out| match request.line.split(' ').nth(1).unwrap() {
        "/m/@a/b/b-1.0.0.tgz" | "/c/a/1.0.0" | "/u/x.tar" => write_file(request, out, "1", &body()),
        "/d/pool/main/libx/libxy/a" | "/p/a-1.0.tar.gz" | "/a/file" => {
            write_file(request, out, "1", &body())
        }
        _ => write_response(out, "200 OK", "", b"a wrong file"),
    });
    let origin = serve(|_, request, out| write_file(request, out, "1", &body()));
    let template = |path: &str| Some(Template::new(mirror.url(path)).unwrap());
    let prefix = |url: String| Prefix::new(url).unwrap();
    let mirrors = Mirrors {
        debian: Some(prefix(mirror.url("/d/"))),
        archive: Some(prefix(mirror.url("/a/"))),
        npm: template("/m/{name}/{file}"),
        pypi: template("/p/{file}"),
        crates: template("/c/{name}/{version}"),
        url: BTreeMap::from([(prefix(origin.url("/")), prefix(mirror.url("/u/")))]),
    };
    let here = origin.url("/x.tar");
    let archive = format!("nar:{}+1", "a".repeat(52));
    for location in [
        "npm:@a/b@1.0.0",
        "pypi:a@1.0#a-1.0.tar.gz",
        "crate:a@1.0.0",
        "debian:libxy/a",
        &here,
        &archive,
    ] {
        let mut fetching = Fetching::new(&[location]);
        fetching.config.mirrors = mirrors.clone();
        fetching.run().unwrap_or_else(|error| panic!("{location}: {error:?}"));
    }
    assert_eq!(origin.requests().len(), 0);
    let mut fetching = Fetching::new(&[&origin.url("/y.tar")]);
    fetching.config.mirrors = mirrors;
    fetching.run().unwrap();
    let tried: Vec<_> = fetching
        .progress
        .iter()
        .filter(|progress| matches!(progress, Progress::Trying { .. }))
        .collect();
    assert_eq!((tried.len(), origin.requests().len()), (2, 1));
}

/// Checks that build files and redirects cannot send requests to this machine. Configured hosts and
/// mirrors can still be used.
#[test]
fn private_hosts_need_permission() {
    let private = serve(|_, request, out| write_file(request, out, "1", &body()));
    let port = private.address.rsplit_once(':').unwrap().1.to_owned();
    let to = private.url("/a");
    let redirecting = serve(move |_, _, out| {
        write_response(out, "302 Found", &format!("location: {to}\r\n"), b"")
    });
    let with_hosts = |url: &str, hosts: &[&str]| {
        let mut fetching = Fetching::new(&[url]);
        fetching.config.private_hosts = hosts.iter().map(|host| (*host).to_owned()).collect();
        fetching
    };
    for host in ["127.0.0.1", "localhost", "[::ffff:127.0.0.1]", "0.0.0.0"] {
        let error = with_hosts(&format!("http://{host}:{port}/a"), &[]).run().unwrap_err();
        assert_matches!(error, FetchError::PrivateHost { .. });
    }
    let error = with_hosts(&redirecting.url("/a"), &[&redirecting.address]).run().unwrap_err();
    assert!(error.hint().unwrap().contains(&private.address), "{error:?}");
    assert_eq!((redirecting.requests().len(), private.requests().len()), (1, 0));

    with_hosts(&private.url("/a"), &[&private.address]).run().unwrap();
    let mut mirrored = with_hosts("crate:a@1.0.0", &[]);
    mirrored.config.mirrors.crates = Some(Template::new(private.url("/{version}")).unwrap());
    mirrored.run().unwrap();
}

/// The length of a resumed download is the resume offset plus a length that the server controls, so
/// the sum could overflow.
#[test]
fn extreme_length_of_resumed_download_is_refused() {
    let server = serve(|n, request, out| match n {
        0 => write_file(
            request,
            &mut BreakingConnection { out, bytes_left: FILE_BYTES / 2 },
            "1",
            &body(),
        ),
        _ => {
            let at = request.range().unwrap();
            let length = u64::MAX;
            write!(
                out,
                "HTTP/1.1 206 Partial Content\r\ncontent-length: {length}\r\n\
                 content-range: bytes {at}-{length}/*\r\nconnection: close\r\n\r\n"
            )
        }
    });
    let error = Fetching::new(&[&server.url("/a")]).run().unwrap_err();
    assert_matches!(error, FetchError::TooLong { found: Some(u64::MAX), .. });
}

#[test]
fn invalid_location_is_refused() {
    let error = Fetching::new(&["file:///absent"]).run().unwrap_err();
    assert_matches!(error, FetchError::Location(_));
}

#[test]
fn environment_proxies_are_used() {
    let origin = serve(|_, request, out| write_file(request, out, "1", &body()));
    let proxy = serve(|_, request, out| match request.line.starts_with("CONNECT") {
        true => write_response(out, "403 Forbidden", "", b""),
        false => write_file(request, out, "1", &body()),
    });
    let through = format!("http://user:pass%21@{}", proxy.address);
    let url = origin.url("/a?b=c");
    let fetching = Fetching::new(&[&url]);

    fetching.child(&[("HTTP_PROXY", Some(&through))]).unwrap();
    let request = &proxy.requests()[0];
    assert_eq!(request.line, format!("GET {url} HTTP/1.1"));
    assert_eq!(request.headers["host"], origin.address);
    assert_eq!(request.headers["proxy-authorization"], "Basic dXNlcjpwYXNzIQ==");
    assert_eq!(origin.requests().len(), 0);

    Fetching::new(&[&url])
        .child(&[("all_proxy", Some(&through)), ("NO_PROXY", Some("127.0.0.0/8"))])
        .unwrap();
    assert_eq!((proxy.requests().len(), origin.requests().len()), (1, 1));

    let secure = Fetching::new(&["https://assize.invalid/a"]);
    let error = secure.child(&[("https_proxy", Some(&through))]).unwrap_err();
    assert_eq!(proxy.requests().last().unwrap().line, "CONNECT assize.invalid:443 HTTP/1.1");
    assert!(error.contains("CONNECT proxy failed") && !error.contains("pass"), "{error}");
}

/// The operating system's root certificates are trusted. On Unix, `SSL_CERT_FILE` replaces
/// them.
#[test]
fn untrusted_certificate_and_downgrade_are_refused() {
    let plain = serve(|_, request, out| write_file(request, out, "1", &body()));
    let (server, roots, down) = {
        let down = plain.url("/a");
        let (config, roots) = tls();
        let to = down.clone();
        let server =
            serve_tls(config, move |_, request, out| match request.line.contains("/down") {
                true => write_response(out, "302 Found", &format!("location: {to}\r\n"), b""),
                false => write_file(request, out, "1", &body()),
            });
        (server, roots, down)
    };
    let port = server.address.rsplit_once(':').unwrap().1.to_owned();
    let url = |path: &str| format!("https://localhost:{port}{path}");
    let dir = tempfile::tempdir().unwrap();
    let roots_file = dir.path().join("roots.pem");
    fs::write(&roots_file, roots).unwrap();
    let trusting = [("SSL_CERT_FILE", roots_file.to_str()), ("SSL_CERT_DIR", None)];

    Fetching::new(&[&url("/a")]).child(&trusting).unwrap();
    let error = Fetching::new(&[&url("/a")]).child(&[]).unwrap_err();
    assert!(
        error.contains("UnknownIssuer") && error.contains("set SSL_CERT_FILE to the file"),
        "{error}"
    );

    let error = Fetching::new(&[&url("/down")]).child(&trusting).unwrap_err();
    assert!(error.contains(&format!("redirects to {down}, which is not encrypted")), "{error}");
    assert_eq!(plain.requests().len(), 0);
}

#[test]
fn missing_package_manager_is_reported() {
    let empty = tempfile::tempdir().unwrap();
    let nowhere = [("PATH", empty.path().to_str()), ("CARGO_HOME", empty.path().to_str())];
    let error = Fetching::new(&["crate:itoa@1.0.9"]).child(&nowhere).unwrap_err();
    assert!(
        error.starts_with(
            "cargo not found; it is needed to fetch crate:itoa@1.0.9\ninstall Rust's cargo"
        ),
        "{error}"
    );
}

const IS_NUMBER: &str = "sha512-41Cifkg6e8TylSpdtTpeLVMqvSBEVzTttHvERD741+pnZ8ANv0004MRL43QKPDlK9cGvNp6NZWZUBlbGXYxxng==";
const SIX_WHEEL: &str = "8abb2f1d86890a2dfb989f9a77cfcfd3e47c2a354b01111771326f8aa26e0254";
const SIX_SOURCE: &str = "1e61c37477a1626458e36f7b1d82aa5c9b094fa4802892072e49de9c60c4c926";
const ITOA: &str = "af150ab688ff2122fcef229be89cb50dd66af9e01a4ff320cc137eecc9bacc38";

const FUTURES_UTIL: &str = "3d6401deb83407ab3da39eba7e33987a73c3df0c82b4bb5813ee871c19c41d48";

#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn npm_location_gives_tarball() {
    require_program("npm", "install Node.js");
    let mut fetching = Fetching::new(&["npm:is-number@7.0.0"]);
    fetching.sri = IS_NUMBER.parse().unwrap();
    fetching.run().unwrap();
    assert!(fetching.progress.contains(&Progress::Running { client: "npm" }));
    assert_eq!(fetching.files().len(), 1);
    // Fetching the same package with a different hash fails.
    let mut fetching = Fetching::new(&["npm:is-number@7.0.0"]);
    fetching.sri = Sri::new(Algorithm::Sha512, vec![0; 64]).unwrap();
    let error = fetching.run().unwrap_err();
    assert_matches!(&error, FetchError::Hash { found, .. } if found.to_string() == IS_NUMBER);
    let error = Fetching::new(&["npm:is-number@7.0.99"]).run().unwrap_err();
    assert_matches!(&error, FetchError::ClientFailed { client: "npm", .. });
}

#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn pypi_location_gives_matching_file() {
    require_program("pip", "install Python's pip");
    for (location, hash) in [
        ("pypi:six@1.16.0#six-1.16.0-py2.py3-none-any.whl", SIX_WHEEL),
        ("pypi:six@1.16.0#six-1.16.0.tar.gz", SIX_SOURCE),
        ("pypi:SIX@1.16", SIX_WHEEL),
        ("pypi:six@1.16.0", SIX_SOURCE),
    ] {
        let mut fetching = Fetching::new(&[location]);
        fetching.sri = sha256(hash);
        fetching.run().unwrap_or_else(|error| panic!("{location}: {error:?}"));
    }
    let error = Fetching::new(&["pypi:six@1.16.0#six-1.16.0.zip"]).run().unwrap_err();
    assert!(error.to_string().contains("six-1.16.0.tar.gz"), "{error}");
}

/// Checks that the index in pip's configuration is used. The test index serves HTML, requires
/// credentials, and links to files on another host.
#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn pip_configuration_is_used() {
    require_program("pip", "install Python's pip");
    let files = serve(|_, request, out| write_file(request, out, "1", &body()));
    let at = files.url("/f/a_b-1.0.tar.gz");
    let index = serve(move |_, _, out| {
        write_response(
            out,
            "200 OK",
            "content-type: text/html\r\n",
            format!("<a href=\"{at}\">a_b-1.0.tar.gz</a>").as_bytes(),
        )
    });
    let url = format!("http://user:secret@{}/simple", index.address);
    Fetching::new(&["pypi:A.b@1.0"])
        .child(&[("PIP_INDEX_URL", Some(&url)), ("PIP_CERT", None)])
        .unwrap();
    let request = &index.requests()[0];
    assert_eq!(request.line, "GET /simple/a-b/ HTTP/1.1");
    assert_eq!(request.headers["authorization"], "Basic dXNlcjpzZWNyZXQ=");
    assert!(request.headers["accept"].contains("application/vnd.pypi.simple.v1+json"));
    assert!(!files.requests()[0].headers.contains_key("authorization"));
}

#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn fetched_crate_is_reused_from_cargo_cache() {
    require_program("cargo", "install Rust");
    let home = cargo_home();
    let env = [("CARGO_HOME", home.path().to_str())];
    let mut fetching = Fetching::new(&["crate:itoa@1.0.9"]);
    fetching.sri = sha256(ITOA);
    let progress = fetching.child(&env).unwrap();
    assert!(progress.contains("Running { client: \"cargo\" }"), "{progress}");
    // The crate is now in cargo's cache, so neither cargo nor the network is needed.
    let mut fetching = Fetching::new(&["crate:itoa@1.0.9"]);
    (fetching.sri, fetching.config.offline) = (sha256(ITOA), true);
    let progress = fetching.child(&[env[0], ("PATH", home.path().to_str())]).unwrap();
    assert!(!progress.contains("Running"), "{progress}");
}

#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn yanked_crate_is_fetched() {
    require_program("cargo", "install Rust");
    let home = cargo_home();
    let mut fetching = Fetching::new(&["crate:futures-util@0.3.30"]);
    fetching.sri = sha256(FUTURES_UTIL);
    fetching.child(&[("CARGO_HOME", home.path().to_str())]).unwrap();
    let error = Fetching::new(&["crate:itoa@0.0.99"])
        .child(&[("CARGO_HOME", home.path().to_str())])
        .unwrap_err();
    assert!(error.contains("could not find `itoa@0.0.99`"), "{error}");
}

/// Creates a cargo home with an empty cache and the same configuration as the real cargo home.
fn cargo_home() -> TempDir {
    let home = tempfile::tempdir().unwrap();
    let real = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let real = real.or_else(|| Some(std::env::home_dir()?.join(".cargo"))).unwrap();
    for name in ["config.toml", "config", "credentials.toml"] {
        let _ = fs::copy(real.join(name), home.path().join(name));
    }
    home
}

/// A fetch and its reported progress.
struct Fetching {
    locations: Vec<String>,
    sri: Sri,
    config: Config,
    work: TempDir,
    progress: Vec<Progress>,
    cancel: Arc<AtomicBool>,
}

impl Fetching {
    /// Creates a fetch of [`body`].
    fn new(locations: &[&str]) -> Self {
        Self {
            locations: locations.iter().map(|location| (*location).to_owned()).collect(),
            sri: sri(&body()),
            config: Config {
                mirrors: outside::archives_at(&outside::NOTHING),
                retries: 2,
                retry_delay: Duration::from_millis(20),
                private_hosts: vec!["127.0.0.1".into(), "localhost".into()],
                ..Config::default()
            },
            work: tempfile::tempdir().unwrap(),
            progress: Vec::new(),
            cancel: Arc::default(),
        }
    }

    fn run(&mut self) -> Result<PathBuf, FetchError> {
        self.progress.clear();
        let derivation = self.derivation();
        let mut seen = |step| self.progress.push(step);
        fetch(&derivation, &self.config, self.work.path(), &mut seen, &self.cancel)
    }

    fn derivation(&self) -> Fetch {
        let locations = self.locations.clone();
        let sri = self.sri.clone();
        Fetch { name: Name::new("file").unwrap(), locations, sri, executable: false }
    }

    /// Runs the fetch in a child process with different environment variables. Returns the
    /// progress, or the error and its hint.
    fn child(&self, variables: &[(&str, Option<&str>)]) -> Result<String, String> {
        let task = serde_json::json!({
            "locations": self.locations, "sri": self.sri.to_string(), "offline": self.config.offline,
        });
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .args(["--exact", "child", "--nocapture"])
            .env(TASK_VARIABLE, task.to_string())
            .stdin(Stdio::null());
        for proxy in ["http_proxy", "https_proxy", "all_proxy", "no_proxy"] {
            command.env_remove(proxy).env_remove(proxy.to_uppercase());
        }
        for (name, value) in variables {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        let output = command.output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let result = text.split(RESULT_MARK).nth(1).unwrap_or_else(|| panic!("{text}")).to_owned();
        result.strip_prefix("ok ").map(str::to_owned).ok_or(result)
    }

    /// Returns the names of the files that are left in `work`.
    fn files(&self) -> Vec<String> {
        let entries = fs::read_dir(self.work.path()).unwrap();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }
}

const TASK_VARIABLE: &str = "ASSIZE_TEST_FETCH";
const RESULT_MARK: &str = "\n====\n";

/// Not an actual test: [`Fetching::child`] runs this function in a child process.
#[test]
fn child() {
    let Ok(task) = std::env::var(TASK_VARIABLE) else {
        return;
    };
    let task: serde_json::Value = serde_json::from_str(&task).unwrap();
    let locations: Vec<String> = serde_json::from_value(task["locations"].clone()).unwrap();
    let mut fetching = Fetching::new(&locations.iter().map(String::as_str).collect::<Vec<_>>());
    fetching.sri = task["sri"].as_str().unwrap().parse().unwrap();
    fetching.config.offline = task["offline"].as_bool().unwrap();
    match fetching.run() {
        Ok(_) => println!("{RESULT_MARK}ok {:?}{RESULT_MARK}", fetching.progress),
        Err(error) => {
            let mut text = error.to_string();
            let mut source = std::error::Error::source(&error);
            while let Some(cause) = source {
                text = format!("{text}: {cause}");
                source = cause.source();
            }
            println!("{RESULT_MARK}{text}\n{}{RESULT_MARK}", error.hint().unwrap_or_default());
        }
    }
}

/// Starts a server that drops the first connection after `left` bytes.
fn breaking_once(
    left: usize,
    answer: impl Fn(&server::Request, &mut dyn std::io::Write, &str, &[u8]) -> std::io::Result<()>
    + Send
    + Sync
    + 'static,
) -> Server {
    serve(move |n, request, out| match n {
        0 => answer(request, &mut BreakingConnection { out, bytes_left: left }, "1", &body()),
        _ => answer(request, out, "1", &body()),
    })
}

/// Returns the configuration of a server for `localhost`, and the certificate of the CA that issued
/// the server's certificate.
fn tls() -> (rustls::ServerConfig, String) {
    let mut params = rcgen::CertificateParams::default();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let ca_key = rcgen::KeyPair::generate().unwrap();
    let ca = rcgen::CertifiedIssuer::self_signed(params, ca_key).unwrap();
    let key = rcgen::KeyPair::generate().unwrap();
    let params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
    let certificate = params.signed_by(&key, &ca).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key.serialize_der().try_into().unwrap())
        .unwrap();
    (config, ca.pem())
}

/// Returns bytes without a repeating pattern, so that misplaced bytes are detected.
fn body() -> Vec<u8> {
    (0..FILE_BYTES as u64).map(|n| (n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as u8).collect()
}

fn sri(bytes: &[u8]) -> Sri {
    Sri::new(Algorithm::Blake3, blake3::hash(bytes).as_bytes().to_vec()).unwrap()
}

fn sha256(hex: &str) -> Sri {
    Sri::new(Algorithm::Sha256, data_encoding::HEXLOWER.decode(hex.as_bytes()).unwrap()).unwrap()
}

#[track_caller]
fn require_program(client: &str, install: &str) {
    let mut command = Command::new(client);
    let found = command.arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
    assert!(found.is_ok(), "{client} not found: {install}");
}
