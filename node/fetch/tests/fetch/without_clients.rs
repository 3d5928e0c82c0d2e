//! Fetches on a machine without pip, npm and apt. A local proxy stands in for the internet.

use std::{env, fs};

use super::{
    Fetching, body,
    server::{Server, serve, write_response},
};

const NPM: &str = "npm:@scope/a@1.0.0";
const PYPI: &str = "pypi:a@1.0#a-1.0.tar.gz";
const DEBIAN: &str = "debian:abc/abc_1.orig.tar.gz";

/// Starts a server with the three packages. Its npm tarball is at `tarballs`, if that is given.
fn registry(tarballs: Option<String>) -> Server {
    serve(move |_, request, out| {
        let own = format!("http://{}/a.tgz", request.headers["host"]);
        let tarball = tarballs.clone().unwrap_or(own);
        let content = match request.line.split(' ').nth(1).unwrap() {
            "/npm/@scope%2fa" => {
                serde_json::json!({ "versions": { "1.0.0": { "dist": { "tarball": tarball } } } })
                    .to_string()
                    .into()
            }
            "/simple/a/" => b"<a href='/a-1.0.tar.gz'>a-1.0.tar.gz</a>".into(),
            "/a.tgz" | "/a-1.0.tar.gz" | "/debian/pool/main/a/abc/abc_1.orig.tar.gz" => body(),
            _ => return write_response(out, "404 Not Found", "", b""),
        };
        write_response(out, "200 OK", "", &content)
    })
}

/// Fetches with one file in the home directory. Also returns the requests to the internet.
fn fetch(
    location: &str,
    (path, content): (&str, &[u8]),
    variables: &[(&str, &str)],
) -> (Result<String, String>, Vec<String>) {
    let internet = serve(|_, _, out| write_response(out, "403 Forbidden", "", b""));
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path().to_str().unwrap();
    let path = directory.path().join(path);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
    let apt = format!("{home}/apt.conf");
    fs::write(&apt, format!("Dir \"{home}\";")).unwrap();
    let proxy = internet.url("");
    let own = [
        ("PATH", home),
        ("HOME", home),
        ("APT_CONFIG", &apt),
        ("npm_config_prefix", home),
        ("all_proxy", &proxy),
        ("no_proxy", "127.0.0.1"),
    ];
    let inherited: Vec<_> = env::vars().map(|(name, _)| name).collect();
    let set = own.iter().chain(variables).map(|(name, value)| (*name, Some(*value)));
    let all: Vec<_> = inherited.iter().map(|name| (name.as_str(), None)).chain(set).collect();
    let result = Fetching::new(&[location]).child(&all);
    (result, internet.requests().into_iter().map(|request| request.line).collect())
}

#[test]
fn public_addresses_are_the_default() {
    for (location, host) in
        [(NPM, "registry.npmjs.org"), (PYPI, "pypi.org"), (DEBIAN, "deb.debian.org")]
    {
        let (_, requests) = fetch(location, ("none", b""), &[("PIP_CONFIG_FILE", "/dev/null")]);
        assert_eq!(requests[0], format!("CONNECT {host}:443 HTTP/1.1"));
    }
}

#[test]
fn files_apply_however_they_were_saved() {
    let url = registry(None).url("");
    for (location, path, text) in [
        (NPM, ".npmrc", format!("registry = \"{url}/npm\"\n; registry={url}/old\n")),
        (NPM, ".npmrc", format!("@scope:registry={url}/npm/ # ours\nregistry={url}/other\n")),
        (NPM, "etc/npmrc", format!("registry={url}/npm")),
        (PYPI, ".pip/pip.conf", format!("[global]\n  timeout = 1\n  index_url: {url}/simple\n")),
        (
            PYPI,
            ".config/pip/pip.conf",
            format!("[global]\nindex-url={url}/no\nextra-index-url =\n {url}/no\n {url}/simple"),
        ),
        (
            DEBIAN,
            "etc/apt/sources.list",
            format!("#deb {url}/no/debian x main\ndeb [a=b c=d] {url}/debian x main\n"),
        ),
        (
            DEBIAN,
            "etc/apt/sources.list.d/a.sources",
            format!(
                "URIs: {url}/no/debian\nComponents: main\nEnabled: no\n\nURIs:\n {url}/debian\nComponents: main\n"
            ),
        ),
    ] {
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let wide: Vec<_> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for content in [text.as_bytes(), windows.as_bytes(), &wide] {
            let (result, requests) = fetch(location, (path, content), &[]);
            assert!(result.is_ok() && requests.is_empty(), "{text}: {result:?} {requests:?}");
        }
    }
}

#[test]
fn mirror_list_is_tried_by_priority_and_ubuntu_gets_the_public_mirror() {
    let server = registry(None);
    let url = server.url("");
    let list = tempfile::NamedTempFile::new().unwrap();
    fs::write(
        &list,
        format!("# a\n{url}/last-debian\n{url}/b-debian\tpriority:2\n{url}/a-debian\tpriority:1\n"),
    )
    .unwrap();
    let sources =
        format!("deb {url}/ubuntu x main\ndeb mirror+file://{} x main", list.path().display());
    let (_, internet) = fetch(DEBIAN, ("etc/apt/sources.list", sources.as_bytes()), &[]);
    let asked = Vec::from_iter(
        server.requests().iter().map(|request| request.line.split('/').nth(1).unwrap().to_owned()),
    );
    assert_eq!(asked, ["a-debian", "b-debian", "last-debian"]);
    assert_eq!(internet[0], fetch(DEBIAN, ("none", b""), &[]).1[0]);
}

#[test]
fn variables_override_files() {
    let server = registry(None);
    fetch(NPM, (".npmrc", b"registry=wrong"), &[("NPM_CONFIG_REGISTRY", &server.url("/npm"))])
        .0
        .unwrap();
    fetch(
        PYPI,
        (".pip/pip.conf", b"[global]\nindex-url=wrong"),
        &[("PIP_INDEX_URL", &server.url("/simple"))],
    )
    .0
    .unwrap();
}

#[test]
fn invalid_file_does_not_lead_to_the_public_index() {
    let (result, requests) = fetch(PYPI, (".pip/pip.conf", b"\nindex-url = private"), &[]);
    assert!(result.unwrap_err().contains("pip.conf`: line 2") && requests.is_empty());
}

#[test]
fn token_goes_only_to_its_registry() {
    let other = registry(None);
    let server = registry(Some("http://files.example/a.tgz".into()));
    let npmrc =
        format!("registry={}\n//{}/:_authToken=${{TOKEN}}", server.url("/npm"), server.address);
    let (result, _) = fetch(
        NPM,
        (".npmrc", npmrc.as_bytes()),
        &[("TOKEN", "secret"), ("http_proxy", &other.url(""))],
    );
    assert!(!result.unwrap_err().contains("secret"));
    assert_eq!(server.requests()[0].headers["authorization"], "Bearer secret");
    assert!(!other.requests()[0].headers.contains_key("authorization"));
}
