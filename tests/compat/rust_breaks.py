"""Tests that `rust.py` tells breaking changes from compatible ones, with the installed rustdoc."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

import rust

CRATE = """
#[derive(Clone)] pub enum Closed { Unit, Pair(u8, u8), Named { x: u8 } }
#[non_exhaustive] pub enum Open { First }
pub struct Literal { pub a: u16 }
pub struct Private { pub b: u8, c: i8 }
impl Private { pub fn method(&self, text: &str) -> Option<u32> { None } }
pub trait Front { fn provided(&self) {} }
pub const LIMIT: u64 = 3;
pub type Alias = Vec<i64>;
pub fn free<T>(value: T) {}
"""
BREAKING = [
    ("Unit,", "Unit, New,"), ("Unit,", "Unit, #[doc(hidden)] New,"), ("Unit,", "Unit { y: u8 },"),
    ("(u8, u8)", "(u8, u8, u8)"), ("x: u8", "x: u8, y: u8"), ("x: u8", "x: i8"), ("#[derive(Clone)]", ""),
    ("a: u16", "a: u32"), ("a: u16", "a: u16, pub new: u8"), ("a: u16", "a: u16, new: u8"),
    ("pub struct Literal", "#[non_exhaustive] pub struct Literal"), ("c: i8", "c: std::rc::Rc<i8>"),
    ("&str", "String"), ("Option<u32>", "Option<u8>"), ("method(&self", "method(&mut self"),
    ("(&self) {}", "(&self);"), ("trait Front", "trait Front: Send"), ("u64", "u8"), ("i64", "i8"),
    ("free<T>", "free<T: Copy>"), ("pub fn free", "fn free"), ("pub fn free", "#[doc(hidden)] pub fn free"),
]
COMPATIBLE = [
    ("First", "First, Second"), ("c: i8", "c: u8, pub new: u8"), ("text", "a_name_that_is_long_enough" * 4),
    ("(&self) {}", "(&self) {} fn new(&self) {}"), ("= 3", "= 4"), ("(Clone)", "(Clone, Copy)"),
    ("pub fn free<T>(value: T) {}", "pub use moved::free; #[doc(hidden)] pub mod moved { pub fn free<T>(_: T) {} }"),
]


class Changes(unittest.TestCase):
    def test_only_breaking_changes_lose_a_line(self):
        crate = Path(self.enterContext(tempfile.TemporaryDirectory()))
        os.environ["CARGO_TARGET_DIR"] = str(crate / "target")
        (crate / "Cargo.toml").write_text('package = { name = "a", edition = "2024" }\nlib.path = "lib.rs"')
        (crate / "lib.rs").write_text(CRATE)
        subprocess.run(["cargo", "generate-lockfile", "--quiet"], cwd=crate, check=True)
        promised = rust.collect(crate)

        for old, new in BREAKING + COMPATIBLE:
            with self.subTest(old=old, new=new):
                self.assertIn(old, CRATE)
                (crate / "lib.rs").write_text(CRATE.replace(old, new))
                lost = promised - rust.collect(crate)
                self.assertEqual(bool(lost), (old, new) in BREAKING, lost)


unittest.main()
