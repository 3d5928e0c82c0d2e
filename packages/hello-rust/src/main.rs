fn main() {
    let name = std::env::args().nth(1).unwrap_or("wasm".into());
    println!("hello from Rust, and to {name}");
}
