//! Tests with clients that send invalid data, clients that send nothing, and clients run by other
//! users. The owner disconnects them, and its other clients are not affected.

use std::{
    fs::{self, Permissions},
    io::{Read as _, Write as _},
    os::unix::{fs::PermissionsExt as _, net::UnixStream, process::CommandExt as _},
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use protocol::{evidence::Evidence, id::StatementId};

use super::{
    claim, client, serve,
    support::{
        Random,
        children::{home, output, report, start, wait_for},
        statement,
    },
    wait_until,
};

/// The greeting sent by a client that speaks the current protocol version.
const HELLO: &[u8] = b"\x0f\0\0\0\x82\x6cassize store\x06";

fn connect(home: &Path) -> UnixStream {
    UnixStream::connect(home.join("store.sock")).unwrap()
}

fn frame(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_le_bytes(), bytes].concat()
}

fn after_hello(bytes: &[u8]) -> Vec<u8> {
    [HELLO, bytes].concat()
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn invalid_data_ends_the_connection() {
    let home = tempfile::tempdir().unwrap();
    let (_store, _service) = serve(home.path());
    let client = client(home.path());
    let mut random = Random::new();
    let noise: Vec<u8> = (0..100_000).map(|_| random.next() as u8).collect();
    let deep = vec![0x81; 1 << 20];
    let empty = [&[0x82, 8, 0x9a, 0, 0x10, 0, 0][..], &vec![0x40; 1 << 20]].concat();
    for garbage in [
        b"GET / HTTP/1.1\r\n\r\n".to_vec(),
        b"\xff\xff\xff\xff".to_vec(),
        frame(b"\x82\x6cassize store\x18\x01"),
        noise.clone(),
        after_hello(&noise),
        after_hello(b"\xff\xff\xff\xff"),
        after_hello(&frame(&[])),
        after_hello(&frame(&noise)),
        after_hello(&frame(&deep)),
        after_hello(&frame(&empty)),
        // A request with trailing data, a request whose encoding is not canonical, and an unknown
        // request.
        after_hello(&frame(b"\x81\x03\x00")),
        after_hello(&frame(b"\x81\x18\x03")),
        after_hello(&frame(b"\x81\x18\x63")),
        // An array whose declared length exceeds the available memory.
        after_hello(&frame(b"\x82\x08\x9b\xff\xff\xff\xff\xff\xff\xff\xff")),
    ] {
        let mut stream = connect(home.path());
        stream.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
        // The owner may close the connection before everything has been sent.
        let _ = stream.write_all(&garbage);
        let mut answer = Vec::new();
        let end = stream.read_to_end(&mut answer);
        assert!(
            !end.is_err_and(|e| e.kind() == std::io::ErrorKind::WouldBlock),
            "the connection is still open"
        );
        // The response contains at most a greeting.
        assert!(answer.len() <= 6, "{answer:x?}");
    }
    assert_eq!(client.attesters().unwrap(), []);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn client_with_future_version_is_refused() {
    let home = tempfile::tempdir().unwrap();
    let (_store, _service) = serve(home.path());
    let mut stream = connect(home.path());
    stream.write_all(&frame(b"\x82\x6cassize store\x18\x63")).unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    assert_eq!(answer, frame(&[0x82, 1, 6]));
}

/// An invalid location and a forged statement each cause an error, but the connection remains open.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn invalid_requests_are_refused() {
    let home = tempfile::tempdir().unwrap();
    let (_store, _service) = serve(home.path());
    let mut stream = connect(home.path());
    stream.write_all(HELLO).unwrap();
    stream
        .write_all(&frame(
            &[&[0x82, 4, 0x81, 0x4c][..], &[0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 9]].concat(),
        ))
        .unwrap();
    let forged = statement(1, 0, StatementId::from_bytes([0; 32]), claim(1, 1));
    let mut forged = Evidence::Statement(forged).to_bytes();
    *forged.last_mut().unwrap() ^= 1;
    let item = [&[0x82, 10, 0x81, 0x58, forged.len() as u8][..], &forged].concat();
    assert!(forged.len() < 256);
    stream.write_all(&frame(&item)).unwrap();
    let mut answers = [0; 6];
    stream.read_exact(&mut answers).unwrap();
    for _ in 0..2 {
        let mut len = [0; 4];
        stream.read_exact(&mut len).unwrap();
        let mut answer = vec![0; u32::from_le_bytes(len) as usize];
        stream.read_exact(&mut answer).unwrap();
        // The last part of the response is an error, which has kind 12 and three elements.
        assert_eq!(answer[..4], [0x82, 0xf4, 0x83, 12], "{}", answer.escape_ascii());
    }
}

/// One client sends only half of a frame, and another reads no responses. Neither delays other
/// clients or service shutdown.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn silent_clients_do_not_delay_others() {
    let home = tempfile::tempdir().unwrap();
    let (store, service) = serve(home.path());
    let client = client(home.path());
    let mut silent = connect(home.path());
    silent.write_all(&after_hello(b"\xff\0\0\0half")).unwrap();
    let mut deaf = connect(home.path());
    deaf.set_nonblocking(true).unwrap();
    let _ = deaf.write_all(&after_hello(&frame(b"\x81\x03").repeat(100_000)));
    assert_eq!(client.attesters().unwrap(), []);

    // A thread that still waited for either client would keep the store open.
    drop((client, service));
    wait_until(|| std::sync::Arc::strong_count(&store) == 1);
}

/// Runs as a different user, connects to the socket, and reports the response.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn child_of_another_user() {
    let Some(home) = home() else { return };
    let Ok(mut stream) = UnixStream::connect(home.join("store.sock")) else {
        return report("closed", 0);
    };
    let _ = stream.write_all(HELLO);
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer);
    report("answered", answer.last().copied().unwrap_or(255).into());
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn other_users_are_refused() {
    let temp = tempfile::tempdir().unwrap();
    let binary = temp.path().join("test");
    fs::copy(std::env::current_exe().unwrap(), &binary).unwrap();
    for path in [temp.path(), &binary] {
        fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
    }
    let home = temp.path().join("home");
    let (_store, _service) = serve(&home);
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&home.join("store.sock")), 0o600);
    let command_as_nobody = || {
        let mut command = Command::new(&binary);
        command.uid(65534).gid(65534);
        command
    };
    if !command_as_nobody()
        .arg("--list")
        .stdout(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
    {
        return crate::skip::skip("acting as another user needs root");
    }
    let mut child = start(command_as_nobody(), "hostile::child_of_another_user", &home, 0);
    wait_for(&mut output(&mut child), "closed");
    child.wait().unwrap();
    // Other users are refused even if the directory and the socket have the wrong mode.
    fs::set_permissions(&home, Permissions::from_mode(0o755)).unwrap();
    fs::set_permissions(home.join("store.sock"), Permissions::from_mode(0o666)).unwrap();
    let mut child = start(command_as_nobody(), "hostile::child_of_another_user", &home, 0);
    assert_eq!(wait_for(&mut output(&mut child), "answered"), 3);
    child.wait().unwrap();
}
