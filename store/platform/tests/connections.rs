//! The contracts about connections between a user's processes.

use std::{
    io::{Read as _, Write as _},
    thread,
    time::Duration,
};

use platform::ipc;

#[test]
fn connection_needs_no_accept_and_ends_for_a_waiting_reader() {
    let top = tempfile::tempdir().unwrap();
    let path = top.path().join("s");
    let (listener, name) = ipc::listen(&path).unwrap();
    let (wake, stop) = ipc::pair().unwrap();
    let mut client = ipc::connect(&path).unwrap();
    let server = ipc::accept_until(&listener, &stop).unwrap().unwrap();
    assert!(ipc::is_ours(&server) && !ipc::is_readable(&server, Duration::ZERO));
    client.write_all(b"a").and((&server).read_exact(&mut [0])).unwrap();
    thread::scope(|scope| {
        scope.spawn(|| (&server).read_exact(&mut [0]).unwrap_err());
        ipc::close(&server.try_clone().unwrap());
    });
    drop((wake, name));
    assert!(ipc::accept_until(&listener, &stop).unwrap().is_none() && ipc::connect(&path).is_err());
}

#[cfg(windows)]
#[test]
fn each_side_needs_its_secret() {
    let top = tempfile::tempdir().unwrap();
    let path = top.path().join("s");
    let _listening = ipc::listen(&path).unwrap();
    let right = std::fs::read(&path).unwrap();
    for at in [2, right.len() - 1] {
        let mut wrong = right.clone();
        wrong[at] ^= 1;
        std::fs::write(&path, wrong).unwrap();
        assert!(ipc::connect(&path).is_err());
    }
}
