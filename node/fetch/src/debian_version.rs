//! The order of Debian's versions.

/// The weights of each run of other characters, with the number that follows the run.
type Part = Vec<(Vec<i16>, u128)>;
/// The epoch, the upstream version and the revision.
pub type Key = [Part; 3];

/// Returns a key that sorts like `[EPOCH:]UPSTREAM[-REVISION]`.
pub fn key(version: &str) -> Key {
    let (epoch, rest) = version.split_once(':').unwrap_or(("0", version));
    let (upstream, revision) = rest.rsplit_once('-').unwrap_or((rest, "0"));
    [epoch, upstream, revision].map(order)
}

/// Returns a key that sorts like a part of a version (deb-version(7)).
fn order(mut text: &str) -> Part {
    let weight = |byte: u8| match byte {
        b'~' => -1,
        _ => i16::from(byte) + if byte.is_ascii_alphabetic() { 0 } else { 256 },
    };
    let mut key = Vec::new();
    loop {
        let (letters, rest) = text.split_at(
            text.find(|character: char| character.is_ascii_digit()).unwrap_or(text.len()),
        );
        let (digits, rest) = rest.split_at(
            rest.find(|character: char| !character.is_ascii_digit()).unwrap_or(rest.len()),
        );
        // The final zero makes `1.0` greater than `1.0~rc1`.
        key.push((letters.bytes().map(weight).chain([0]).collect(), digits.parse().unwrap_or(0)));
        if text.is_empty() {
            return key;
        }
        text = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_have_the_order_of_dpkg() {
        let versions = "0.9 1.0~rc1 1.0 1.0a 1.0+ds 1.0+ds1 1.0.1 1.2 1.10 1.10-1~a 1.10-1 1.10+a-0 2025-01-16 1:0";
        assert!(versions.split(' ').map(key).is_sorted_by(|one, other| one < other));
    }
}
