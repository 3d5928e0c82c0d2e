//! The `assize` executable. Its code is in a library, which Cargo can compile while `node` is
//! still being optimized.

fn main() -> std::process::ExitCode {
    cli::main()
}
