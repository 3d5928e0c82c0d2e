//! The names that Windows can store. Every system can check them.

/// Returns a name, or the reason why Windows would refuse it or take it for another.
pub fn windows_name(bytes: &[u8]) -> Result<&str, &'static str> {
    let name = str::from_utf8(bytes).map_err(|_| "a name that is not UTF-8")?;
    let stem = name.split('.').next().unwrap_or(name).trim_end_matches(' ').to_ascii_uppercase();
    let port = stem
        .strip_prefix("COM")
        .or(stem.strip_prefix("LPT"))
        .and_then(|suffix| suffix.parse().ok());
    if name.contains(|character| character < ' ' || r#"<>:"/\|?*"#.contains(character)) {
        Err(r#"a name with a control character, or one of <>:"/\|?*"#)
    } else if name.ends_with(['.', ' ']) {
        Err("a name that ends in a dot or a space")
    } else if matches!(port, Some('1'..='9' | '¹' | '²' | '³'))
        || ["AUX", "CON", "CONIN$", "CONOUT$", "NUL", "PRN"].contains(&&*stem)
    {
        Err("the name of a device")
    } else {
        Ok(name)
    }
}
