//! Files that vanish, and servers that ask for a pause. Local servers play the public archives.

use std::{
    sync::LazyLock,
    time::{Duration, Instant},
};

use fetch::{Mirrors, Prefix};
use protocol::sri::{Algorithm, Sri};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::{
    Fetching, body,
    server::{Server, serve, write_response},
};

pub(super) static NOTHING: LazyLock<Server> =
    LazyLock::new(|| serve(|_, _, out| write_response(out, "404 Not Found", "", b"")));

pub(super) fn archives_at(server: &Server) -> Mirrors {
    let own = std::env::var("TEST_ARCHIVE").unwrap_or(server.url("/"));
    let hosts = ["snapshot.debian.org", "tarballs.nixos.org", "archive.softwareheritage.org"];
    let url = hosts
        .map(|host| (Prefix::new(format!("https://{host}/")).unwrap(), Prefix::new(&own).unwrap()));
    Mirrors { url: url.into(), ..Mirrors::default() }
}

/// Fetches on a machine without apt, to which all origins answer with `status`.
fn fetch(
    location: &str,
    status: &'static str,
    archive: &Server,
    off: &str,
) -> Result<String, String> {
    let origins = serve(move |_, _, out| write_response(out, status, "", b""));
    let apt = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&apt, "Dir \"/dev/null\";").unwrap();
    let sri = Sri::new(Algorithm::Sha256, Sha256::digest(body()).to_vec()).unwrap();
    Fetching { sri, ..Fetching::new(&[location]) }.child(&[
        ("PATH", Some("/absent")),
        ("APT_CONFIG", apt.path().to_str()),
        ("all_proxy", Some(&origins.url(""))),
        ("no_proxy", Some("127.0.0.1")),
        ("TEST_ARCHIVE", Some(&archive.url("/"))),
        ("ASSIZE_NO_FALLBACK", Some(off)),
    ])
}

#[test]
fn replaced_debian_file_comes_from_a_snapshot_with_the_right_hash() {
    const FILES: [&str; 4] = [
        "a_1+ds.orig.tar.xz",
        "a_1+ds.orig-doc.tar.gz",
        "a_1+ds-2.debian.tar.xz",
        "b_1+ds-2+b1_all.deb",
    ];
    let archive = serve(|_, request, out| {
        let names = FILES.map(|file| json!({ "name": file }));
        let page = match request.line.split(' ').nth(1).unwrap() {
            "/mr/package/a/" => {
                let versions = ["2-1", "3:1+ds-3", "3:1+ds-2"];
                json!({ "result": versions.map(|version| json!({ "version": version })) })
            }
            "/mr/binary/b/" => json!({ "result": [{ "binary_version": "3:1+ds-2+b1" }] }),
            "/mr/package/a/3:1+ds-2/srcfiles?fileinfo=1"
            | "/mr/binary/b/3:1+ds-2+b1/binfiles?fileinfo=1" => {
                json!({ "fileinfo": { "01": names, "02": names } })
            }
            "/file/02" => return write_response(out, "200 OK", "", &body()),
            _ => json!({}),
        };
        write_response(out, "200 OK", "", page.to_string().as_bytes())
    });
    for file in FILES {
        assert!(
            fetch(&format!("debian:a/{file}"), "404 Not Found", &archive, "")
                .unwrap()
                .contains("/file/02")
        );
    }
    assert!(archive.requests().iter().all(|request| !request.line.contains("/2-1/")));
    let error = fetch("debian:a/a_9.orig.tar.gz", "404 Not Found", &archive, "").unwrap_err();
    assert!(error.contains("did not provide the file"), "{error}");
}

#[test]
fn only_a_vanished_public_file_is_sought_by_its_hash() {
    let archive = serve(|n, _, out| write_response(out, "200 OK", "", &body()[1 - n % 2..]));
    let public = "http://files.example/a";
    fetch(public, "403 Forbidden", &archive, "").unwrap_err();
    fetch(public, "404 Not Found", &archive, "1").unwrap_err();
    fetch(&NOTHING.url("/a"), "404 Not Found", &archive, "").unwrap_err();
    assert!(archive.requests().is_empty());
    let hash = data_encoding::HEXLOWER.encode(&Sha256::digest(body()));
    for location in [public, "npm:a@1.0.0", "pypi:a@1.0"] {
        assert!(
            fetch(location, "404 Not Found", &archive, "")
                .unwrap()
                .contains(&format!("/sha256:{hash}/raw/"))
        );
    }
}

#[test]
fn no_request_comes_before_the_end_of_a_pause() {
    let date = |minute| {
        format!(
            "date: Sun, 06 Nov 1994 08:00:00 GMT\r\nretry-after: Sun, 06 Nov 1994 08:{minute} GMT\r\n"
        )
    };
    let server = |headers: String| {
        serve(move |n, _, out| match n {
            0 => write_response(out, "429 Too Many Requests", &headers, b""),
            _ => write_response(out, "200 OK", "", &body()),
        })
    };

    // This server bans a client that comes back too early.
    let reopens = std::sync::OnceLock::new();
    let strict = serve(move |n, _, out| {
        let reopens = *reopens.get_or_init(|| Instant::now() + Duration::from_secs(2));
        if n == 0 {
            write_response(out, "429 Too Many Requests", &date("00:02"), b"")
        } else if Instant::now() < reopens {
            write_response(out, "403 Forbidden", "", b"")
        } else {
            write_response(out, "200 OK", "", &body())
        }
    });
    Fetching::new(&[&strict.url("/a")]).run().unwrap();

    for headers in [date("30:00"), format!("retry-after: {}\r\n", u64::MAX)] {
        let server = server(headers);
        let error = Fetching::new(&[&server.url("/a"), &server.url("/b")]).run().unwrap_err();
        assert!(error.hint().unwrap().contains("pause") && server.requests().len() == 1, "{error}");
    }
}

#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn go_asks_only_the_proxies_that_its_settings_allow() {
    let company = serve(|_, _, out| write_response(out, "403 Forbidden", "", b"")).url("");
    for (before, private, is_asked) in [
        (format!("{company},"), "", false),
        (format!("{company}|"), "", true),
        (String::new(), "corp.example", false),
    ] {
        let public = serve(|_, _, out| write_response(out, "404 Not Found", "", b""));
        let error = Fetching::new(&["go:corp.example/a@v1.0.0"])
            .child(&[
                ("GOPROXY", Some(&format!("{before}{},direct", public.url("")))),
                ("GOPRIVATE", Some(private)),
                ("GONOPROXY", None),
                ("GOENV", Some("off")),
                ("https_proxy", Some(&company)),
            ])
            .unwrap_err();
        assert_eq!(!public.requests().is_empty(), is_asked, "{error}");
    }
}
