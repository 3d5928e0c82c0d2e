//! Relays one connection from the first address to the second.

use std::{
    collections::HashSet,
    env, fs, io,
    net::{TcpListener, TcpStream},
    process,
};

fn main() -> io::Result<()> {
    assert!(macros::runs_on_wasip1!());
    assert_eq!(env!("PLATFORMS"), "wasm32-wasip1 wasm32-wasip2 p2");
    // These need random numbers and the system layer.
    assert_eq!(HashSet::from([(process::id(), env::temp_dir())]).len(), 1);
    fs::copy("build.jsonnet", "copy")?;

    let args: Vec<_> = env::args().collect();
    let listener = TcpListener::bind(&args[1])?;
    println!("ready");
    io::copy(&mut listener.accept()?.0, &mut TcpStream::connect(&args[2])?)?;
    process::exit(42)
}
