fn main() {
    let values = ["HOST", "TARGET", "CARGO_CFG_TARGET_ENV"].map(|it| std::env::var(it).unwrap());
    println!("cargo::rustc-env=PLATFORMS={}", values.join(" "));
}
