fn main() {
    let probe = autocfg::new();
    assert!(probe.probe_rustc_version(1, 95) && probe.probe_type("i128") && !probe.probe_type("i7"));
    assert!(shapes::has_wrong_feature());
    let file = std::env::var("DEP_SHAPES_FILE").unwrap();
    println!("cargo::rustc-env=SIDES={}", std::fs::read_to_string(file).unwrap());
}
