//! The facts about a published executable that its source cannot contain: the commit of that
//! source, and the addresses that its publisher has chosen.
//!
//! The compiler leaves the stamp blank, so builders can vote for an executable before anyone has
//! chosen those. `cli/dist/stamp` fills it in. It is a mark, then lines, and then zeros:
//!
//! ```text
//! assize-stamp/1
//! commit=0a1b2c3d
//! release=https://example.org/assize/v1.0.0
//! crates=https://example.org/crates/{file}
//! ```

use std::{hint::black_box, ops::Range, sync::LazyLock};

const MARK: &str = "assize-stamp/1\n";

/// The size of a stamp, with its mark and its zeros.
const BYTES: usize = 1024;

/// The number of digits by which `assize --version` names a commit.
const COMMIT_DIGITS: usize = 8;

static OWN: [u8; BYTES] = {
    let mut bytes = [0; BYTES];
    bytes.split_at_mut(MARK.len()).0.copy_from_slice(MARK.as_bytes());
    bytes
};

#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct Stamp {
    pub commit: Option<String>,
    /// The directory with the release's other files.
    pub release: Option<String>,
    /// The template for the URLs of crates.
    pub crates: Option<String>,
}

impl Stamp {
    /// Returns the stamp of the running executable.
    pub fn own() -> &'static Self {
        // The compiler must not assume that the bytes are still those that it has written.
        static PARSED: LazyLock<Stamp> =
            LazyLock::new(|| Stamp::parse(black_box(&OWN)).unwrap_or_default());
        &PARSED
    }

    /// Returns the stamp in a file, unless it has none or a blank one.
    pub fn from_executable(file: &[u8]) -> Option<Self> {
        Self::parse(&file[locate(file)?]).filter(|stamp| *stamp != Self::default())
    }

    /// Returns `None` for anything but the one spelling of a stamp, so that no bytes can hide in it.
    fn parse(bytes: &[u8]) -> Option<Self> {
        let text = str::from_utf8(bytes).ok()?.strip_prefix(MARK)?;
        let field = |name: &str| {
            let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='))?;
            let is_plain = !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_graphic());
            is_plain.then(|| value.to_owned())
        };

        let is_commit = |digits: &String| {
            digits.len() == COMMIT_DIGITS && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
        };
        let stamp = Self {
            commit: field("commit").filter(is_commit),
            release: field("release"),
            crates: field("crates"),
        };
        (stamp.to_bytes()? == bytes).then_some(stamp)
    }

    /// Returns `None` if the fields are too long.
    fn to_bytes(&self) -> Option<Vec<u8>> {
        let mut bytes = Vec::from(MARK);
        let fields =
            [("commit", &self.commit), ("release", &self.release), ("crates", &self.crates)];
        for (name, value) in fields {
            if let Some(value) = value {
                bytes.extend(format!("{name}={value}\n").bytes());
            }
        }

        bytes.extend(vec![0; BYTES.checked_sub(bytes.len())?]);
        Some(bytes)
    }
}

/// Fills in the blank stamp of a built file as the publisher of `published` would have, if the
/// source was that of `commit`. Without a commit, the publisher's word stands.
///
/// Only the built file decides where the stamp is, so a publisher cannot exempt other bytes.
pub fn repeat(built: &mut [u8], published: &[u8], commit: Option<&str>) {
    let Some(place) = locate(built) else { return };
    if Stamp::parse(&built[place.clone()]) != Some(Stamp::default()) {
        return;
    }
    let Some(mut stamp) = published.get(place.clone()).and_then(Stamp::parse) else { return };

    if let (Some(claimed), Some(commit)) = (&mut stamp.commit, commit) {
        *claimed = commit.chars().take(COMMIT_DIGITS).collect();
    }
    if let Some(bytes) = stamp.to_bytes() {
        built[place].copy_from_slice(&bytes);
    }
}

/// Skips marks that begin no stamp, such as the one that this function searches for.
fn locate(file: &[u8]) -> Option<Range<usize>> {
    let mut places = memchr::memmem::find_iter(file, MARK).map(|start| start..start + BYTES);
    places.find(|place| file.get(place.clone()).and_then(Stamp::parse).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINES: &str =
        "commit=0a1b2c3d\nrelease=https://example.org/v1\ncrates=https://example.org/{file}\n";

    fn file(lines: &str) -> Vec<u8> {
        let zeros = "\0".repeat(BYTES - MARK.len() - lines.len());
        format!("code {MARK} more code {MARK}{lines}{zeros} data").into()
    }

    fn is_repeated(built: &[u8], published: &[u8], commit: Option<&str>) -> bool {
        let mut built = built.to_vec();
        repeat(&mut built, published, commit);
        built == published
    }

    #[test]
    fn stamp_is_repeated_only_for_the_named_commit() {
        assert!(is_repeated(&file(""), &file(LINES), Some("0a1b2c3d4e5f")));
        assert!(is_repeated(&file(""), &file(LINES), None));
        assert!(is_repeated(&file(""), &file(""), Some("0a1b2c3d4e5f")));
        assert!(!is_repeated(&file(""), &file(LINES), Some("ffffffff4e5f")));
    }

    #[test]
    fn nothing_else_passes_as_a_stamp() {
        let refused = [
            "commit=0a1b2c3d",
            "commit=0a1b2c3d\r\n",
            "commit=main\n",
            "commit=0a1b2c3d\ncommit=0a1b2c3d\n",
            "release=a\ncommit=0a1b2c3d\n",
            "release=\n",
            "release=a b\n",
            "release=\x1b[2K\n",
            "other=a\n",
            "\0release=a\n",
        ];
        for lines in refused {
            assert_eq!(Stamp::from_executable(&file(lines)), None, "{lines:?}");
            assert!(!is_repeated(&file(""), &file(lines), None), "{lines:?}");
        }
    }

    #[test]
    fn only_a_blank_stamp_of_the_source_is_filled() {
        assert!(!is_repeated(&file("commit=ffffffff\n"), &file(LINES), None));
        assert!(!is_repeated(&vec![0; file("").len()], &file(LINES), None));
        assert!(!is_repeated(&file(""), &file(LINES)[..BYTES], None));
    }

    #[test]
    fn longest_stamp_has_no_zeros() {
        let address = "a".repeat(BYTES - MARK.len() - "release=\n".len());
        let published = file(&format!("release={address}\n"));
        assert_eq!(
            Stamp::from_executable(&published).and_then(|stamp| stamp.release),
            Some(address)
        );
        assert!(is_repeated(&file(""), &published, Some("0a1b2c3d")));
    }
}
