fn main() {
    let values = ["HOST", "TARGET", "CARGO_CFG_TARGET_ENV"].map(|name| std::env::var(name).unwrap());
    println!("cargo::rustc-env=PLATFORMS={}", values.join(" "));
}
