//! The contracts about the calls of running programs.

use std::{
    ffi::OsStr,
    io::{IoSlice, IoSliceMut, Write as _},
    net::{TcpListener, TcpStream},
};

use platform::{
    paths::Real as _,
    posix::{
        event::{self, PollFd, PollFlags},
        fs::{self, AtFlags, FileType, OFlags},
        io::{self, Errno, OwnedFd},
        net,
    },
};

#[test]
fn files_behave_as_posix_says() {
    let top = tempfile::tempdir().unwrap();
    let open =
        |name, flags| fs::open_exactly(&top.path().real().unwrap().join(name), flags, 0o644.into());
    let directory = open("", OFlags::DIRECTORY).unwrap();
    let [old_name, new_name, subdirectory] = ["a", "b", "d"].map(OsStr::new);
    for text in [b"12", b"34"] {
        let file = open("a", OFlags::WRONLY | OFlags::CREATE | OFlags::APPEND).unwrap();
        assert_eq!(io::writev(&file, &[&text[..1], &text[1..]].map(IoSlice::new)), Ok(2));
    }
    fs::renameat(&directory, old_name, &directory, new_name)
        .and(fs::mkdirat(&directory, subdirectory, 0o755.into()))
        .unwrap();
    let file = open("b", OFlags::RDONLY).unwrap();
    let mut bytes = [[0; 2]; 2];
    assert_eq!(
        io::preadv(&file, &mut bytes.each_mut().map(|buffer| IoSliceMut::new(buffer)), 1),
        Ok(3)
    );
    assert_eq!((bytes.as_flattened(), io::ioctl_fionread(&file)), (&b"234\0"[..], Ok(4)));
    let wrong = [
        ("a", OFlags::RDONLY),
        ("b", OFlags::DIRECTORY),
        ("d", OFlags::WRONLY),
        ("b", OFlags::CREATE | OFlags::EXCL),
    ];
    assert_eq!(
        wrong.map(|(name, how)| open(name, how).unwrap_err()),
        [Errno::NOENT, Errno::NOTDIR, Errno::ISDIR, Errno::EXIST]
    );
    assert_eq!(fs::renameat(&directory, subdirectory, &directory, new_name), Err(Errno::NOTDIR));
    fs::chmodat(&directory, new_name, 0o444.into()).unwrap();
    let stat = fs::statat(&directory, new_name, AtFlags::SYMLINK_NOFOLLOW).unwrap();
    assert_eq!((stat.st_mode, stat.st_ino), (0o100444, fs::fstat(&file).unwrap().st_ino));
    let mut files = Vec::new();
    fs::list(&directory, |name, _, kind| {
        files.extend((kind != FileType::Directory).then(|| name.to_vec()))
    })
    .unwrap();
    assert_eq!(files, [b"b"]);
}

#[test]
fn part_of_a_record_lock_can_be_changed_through_any_descriptor() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let fds = [(); 2].map(|()| fs::open(file.path(), OFlags::RDWR, 0.into()).unwrap());
    for (kind, start, len, is_locked) in
        [(0i64, 0, 9, true), (1, 3, 3, true), (2, 0, 8, true), (2, 8, 0, false)]
    {
        fs::lock_record(&fds[kind.min(1) as usize], false, [kind, 0, start, len, 0].each_mut())
            .unwrap();
        assert_eq!(platform::records::is_locked(file.as_file()), is_locked);
    }
}

#[test]
fn connection_is_polled_and_read() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let server = net::accept(&OwnedFd::from(listener), true).unwrap();
    let receive = |peeks| net::receive(&server, &mut [IoSliceMut::new(&mut [0; 4])], peeks, false);
    assert_eq!(receive(false), Err(Errno::AGAIN));
    client.write_all(b"ab").unwrap();
    while event::poll(&mut [PollFd::new(&server, PollFlags::IN)], None) == Err(Errno::INTR) {}
    assert_eq!([true, false, false].map(receive), [Ok(2), Ok(2), Err(Errno::AGAIN)]);
}
