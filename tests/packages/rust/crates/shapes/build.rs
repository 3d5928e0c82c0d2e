fn main() {
    let file = std::env::var("OUT_DIR").unwrap() + "/sides";
    std::fs::copy("sides.txt", &file).unwrap();
    println!("cargo::metadata=file={file}");
}
