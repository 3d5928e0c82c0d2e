//! The contracts about files, which are the same on every system.

use std::fs::{self, File};

use cap_std::{ambient_authority, fs::Dir};
use platform::{
    files::{self, Readers},
    records, trees,
};

#[test]
fn private_files_and_their_replacements_are_closed_to_others() {
    let top = files::temporary_in_memory("").unwrap();
    let [directory, file] = ["d", "f"].map(|it| top.path().join(it));
    files::private_directory().create(&directory).unwrap();
    files::private_file().write(true).create(true).open(&file).unwrap();
    let [own, like] = [Readers::Owner, Readers::Like(&file)]
        .map(|it| files::temporary_in(&directory, it).unwrap());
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
    files::temporary_in(top.path(), Readers::Default).unwrap().persist(&path).unwrap();
    assert!(
        !files::is_named(&open, &path).unwrap() && files::change_stamp(&path).unwrap() != before
    );
}

#[test]
fn lock_is_exclusive_and_its_file_is_writable() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let [first, second] = [(); 2].map(|()| files::open_for_lock(file.path()).unwrap());
    assert!(first.try_lock().is_ok() && second.try_lock().is_err() && first.set_len(0).is_ok());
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
        trees::create_file(&dir, name.as_ref(), is_executable).unwrap();
        assert_eq!(
            trees::is_executable(&fs::metadata(top.path().join(name)).unwrap()),
            is_executable
        );
    }
    for (link, target) in [("file", "a"), ("directory", "."), ("dangling", "b")] {
        let name = link.as_ref();
        trees::create_symlink(&dir, name, target.as_bytes()).unwrap();
        assert!(
            trees::open_file(&dir, name).is_err() && trees::open_directory(&dir, name).is_err()
        );
        assert!(
            trees::create_file(&dir, name, false).is_err()
                && files::open_no_follow(&top.path().join(link)).is_err()
        );
    }
}
