fn main() {
    // The stack cannot grow. The native compiler starts with 8 MiB, and adds more when needed.
    println!("cargo::rustc-link-arg=-zstack-size={}", 32 << 20);
    // Otherwise, a wrong signature in `llvm_text` would only be a warning.
    println!("cargo::rustc-link-arg=--fatal-warnings");
    println!("cargo::rustc-link-arg=--export=_call");
    println!("cargo::rustc-link-arg=--strip-all");
    println!("cargo::rustc-link-arg=--compress-relocations");
}
