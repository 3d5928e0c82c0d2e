pub const ORIGIN: &str = "patched";
