fn main() {
    cc::Build::new().file("src/sum.c").file("src/answer.S").compile("sum");
    cc::Build::new().cpp(true).file("src/parse.cpp").compile("parse");
    println!("cargo:rustc-link-arg=-Wl,--build-id=0x0123456789abcdef");
}
