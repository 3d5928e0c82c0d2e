"""Checks that a release does not depend on the order in which a macro reads a hash table."""

import os
import runpy
import subprocess
import tempfile
from pathlib import Path

MACRO = """
extern crate proc_macro;
#[proc_macro]
pub fn numbers(_: proc_macro::TokenStream) -> proc_macro::TokenStream {
    let numbers = Vec::from_iter(std::collections::HashSet::<u8>::from_iter(0..100));
    format!("pub static NUMBERS: [u8; 100] = {numbers:?};").parse().unwrap()
}
"""


def compile_object(directory, *wrapper):
    options = ["--edition=2024", "--crate-type=lib", "--emit=obj", "--extern=unordered=libunordered.so"]
    subprocess.run([*wrapper, "rustc", *options, "user.rs"], cwd=directory, check=True)
    return (directory / "user.o").read_bytes()


with tempfile.TemporaryDirectory(prefix="with space") as name:
    work = Path(name)
    (work / "unordered.rs").write_text(MACRO)
    (work / "user.rs").write_text("unordered::numbers!();")
    subprocess.run(["rustc", "--edition=2024", "--crate-type=proc-macro", "unordered.rs"], cwd=work, check=True)
    assert compile_object(work) != compile_object(work), "the macro no longer shows the fault"

    runpy.run_path(str(Path(__file__).resolve().parents[2] / "cli/dist/make"))["make_reproducible"](work)
    pinned = os.environ["RUSTC_WRAPPER"]
    assert compile_object(work, pinned) == compile_object(work, pinned), "the wrapper does not pin the order"
