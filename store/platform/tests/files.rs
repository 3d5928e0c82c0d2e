//! The contracts about files, which are the same on every system.

use std::fs::{self, File};

use cap_std::{ambient_authority, fs::Dir};
use platform::{
    files::{self, Positioned as _, Readers},
    locks::{
        self,
        Access::{Exclusive, Shared},
    },
    records, trees,
};

/// Wine enforces no permissions. `tests/systems/windows.sh` checks that they are requested.
#[cfg(unix)]
#[test]
fn private_files_and_their_replacements_are_closed_to_others() {
    let top = files::temporary_in_memory("").unwrap();
    let [directory, file] = ["d", "f"].map(|name| top.path().join(name));
    files::private_directory().create(&directory).unwrap();
    files::private_file().write(true).create(true).open(&file).unwrap();
    let [own, like] = [Readers::Owner, Readers::Like(&file)]
        .map(|readers| files::temporary_in(&directory, readers).unwrap());
    for path in [top.path(), &directory, &file, own.path(), like.path()] {
        let exposure = files::exposure(&path.metadata().unwrap());
        assert!(!exposure.is_accessible && exposure.foreign_owner.is_none(), "{path:?}");
    }
    files::set_executable(&file, true).unwrap();
    assert!(files::exposure(&file.metadata().unwrap()).is_accessible);
}

#[test]
fn equal_copy_is_another_file() {
    let top = tempfile::tempdir().unwrap();
    let path = top.path().join("f");
    let open = File::create(&path).unwrap();
    let before = files::change_stamp(&path).unwrap();
    assert!(files::is_named(&open, &path).unwrap());
    files::rename(&path, top.path().join("old")).unwrap();
    files::replace(files::temporary_in(top.path(), Readers::Default).unwrap(), &path).unwrap();
    assert!(
        !files::is_named(&open, &path).unwrap() && files::change_stamp(&path).unwrap() != before
    );
}

#[test]
fn locks_exclude_each_other_but_no_reader() {
    let top = tempfile::tempdir().unwrap();
    let file = top.path().join("f");
    fs::write(&file, "a").unwrap();
    for path in [top.path(), &file] {
        let [first, second] = [(); 2].map(|()| files::open_for_lock(path).unwrap());
        let gets = |file: &File, access| locks::try_lock(file, access).is_ok();
        assert!(gets(&first, Shared) && gets(&second, Shared) && locks::try_hold(path).is_err());
        locks::unlock(&second);
        assert!(gets(&first, Exclusive) && !gets(&second, Shared));
        assert_eq!(fs::read(&file).unwrap(), b"a");
        drop(first);
        assert!(gets(&second, Exclusive));
    }
    // NFS needs this.
    assert!(cfg!(windows) || files::open_for_lock(&file).unwrap().set_len(0).is_ok());
}

#[test]
fn positioned_access_leaves_the_cursor() {
    let file = tempfile::tempfile().unwrap();
    let mut bytes = [0; 2];
    file.write_all_at(b"abc", 1).and(file.read_exact_at(&mut bytes, 2)).unwrap();
    assert!(&bytes == b"bc" && file.read_exact_at(&mut bytes, 3).is_err());
    assert_eq!(std::io::read_to_string(file).unwrap(), "\0abc");
}

#[test]
fn files_and_directories_keep_exact_times() {
    let top = tempfile::tempdir().unwrap();
    let file = top.path().join("f");
    files::protect_from_changes(&File::create(&file).unwrap(), false).unwrap();
    let time = std::time::UNIX_EPOCH + std::time::Duration::new(1 << 30, files::TIME_STEP as u32);
    for path in [top.path(), &file] {
        files::open_for_times(path).unwrap().set_modified(time).unwrap();
        assert_eq!(path.metadata().unwrap().modified().unwrap(), time);
    }
}

#[test]
fn record_lock_outlasts_other_descriptors() {
    let file = tempfile::NamedTempFile::new().unwrap();
    assert!(records::try_lock(file.as_file(), true).unwrap());
    drop(file.reopen().unwrap());
    let other = file.reopen().unwrap();
    assert!(records::is_locked(&other) && !records::try_lock(&other, false).unwrap());
    drop(file);
    assert!(!records::is_locked(&other));
}

#[test]
fn trees_keep_the_executable_bit_and_follow_no_link() {
    let top = tempfile::tempdir().unwrap();
    let dir = Dir::open_ambient_dir(&top, ambient_authority()).unwrap();
    for (name, is_executable) in [("a", false), ("ü", true)] {
        trees::create_file(&dir, name.as_ref(), b"", is_executable).unwrap();
        assert_eq!(
            trees::is_executable(&fs::metadata(top.path().join(name)).unwrap()),
            is_executable
        );
    }
    for (link, target) in [("file", "a"), ("directory", "."), ("dangling", "b")] {
        let name = link.as_ref();
        trees::create_symlink(&dir, name, target.as_bytes()).unwrap();
        assert!(
            trees::open_directory(&dir, name).is_err()
                && trees::create_file(&dir, name, b"", false).is_err()
        );
        for opened in [trees::open_file(&dir, name), files::open_no_follow(&top.path().join(link))]
        {
            let found = match opened {
                Ok(file) => {
                    assert!(trees::is_stand_in(&file.metadata().unwrap()));
                    std::io::read_to_string(file).unwrap().into()
                }
                Err(_) => dir.read_link(name).unwrap(),
            };
            assert_eq!(found, *target);
        }
    }
}
