//! Converts the names in archives to UTF-8, which WASI requires.

use std::fmt::Write as _;

/// The upper half of code page 437, the default encoding of zip archives.
const DOS: &str = "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜ¢£¥₧ƒáíóúñÑªº¿⌐¬½¼¡«»░▒▓│┤╡╢╖╕╣║╗╝╜╛┐\
    └┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\u{a0}";

/// Writes each byte that is not UTF-8 as `%XX`. The encoding is unknown, and this loses nothing.
pub(crate) fn escape(name: &[u8]) -> String {
    let mut text = String::new();
    for chunk in name.utf8_chunks() {
        text += chunk.valid();
        chunk.invalid().iter().for_each(|byte| _ = write!(text, "%{byte:02X}"));
    }
    text
}

/// Decodes a name from DOS or Windows, where a backslash separates directories.
pub(crate) fn from_windows(name: &[u8]) -> String {
    if let Ok(text) = str::from_utf8(name) {
        return text.replace('\\', "/");
    }
    let upper = |byte: u8| DOS.chars().nth(byte.checked_sub(128)?.into());
    let text: String = name.iter().map(|&byte| upper(byte).unwrap_or(byte.into())).collect();
    // In East Asian encodings, the byte of a backslash can be the second half of a character.
    if text.contains('/') { text } else { text.replace('\\', "/") }
}
