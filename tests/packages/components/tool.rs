//! A program that uses files and the network as its arguments say.

use std::{
    error::Error,
    io::{self, Write as _},
    net::{TcpListener, TcpStream, ToSocketAddrs as _, UdpSocket},
};

use wasip2::{
    filesystem::{
        preopens::get_directories,
        types::{DescriptorFlags, OpenFlags, PathFlags},
    },
    http::{
        outgoing_handler,
        types::{Fields, OutgoingRequest, Scheme},
    },
};

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let mut buffer = [0; 4];
    match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["copy", from, to] => std::fs::write(to, std::fs::read(from)?)?,
        ["move", from, to] => std::fs::rename(from, to)?,
        ["list", directory] => println!("{}", std::fs::read_dir(directory)?.count()),
        ["indirect", name] => print!("{}", std::fs::read_to_string(std::fs::read_to_string(name)?)?),
        ["link", from, to] => std::fs::hard_link(from, to)?,
        #[expect(deprecated, reason = "the replacement is not stable for WASI")]
        ["symlink", from, to] => std::fs::soft_link(from, to)?,
        ["list-root"] => {
            let listing = get_directories()[0].0.read_directory()?;
            while let Some(entry) = listing.read_directory_entry()? {
                println!("{}", entry.name);
            }
        }
        ["read-output"] => {
            let (flags, mode) = (OpenFlags::empty(), DescriptorFlags::WRITE);
            let output = get_directories()[0].0.open_at(PathFlags::empty(), "dev/stderr", flags, mode)?;
            io::stdout().write_all(&output.read_via_stream(0)?.blocking_read(99)?)?;
        }
        ["lookup", name] => println!("{:?}", (name, 0).to_socket_addrs()?),
        ["tcp", to] => _ = io::copy(&mut TcpStream::connect(to)?, &mut io::stdout())?,
        ["serve-tcp", own] => {
            let listener = TcpListener::bind(own)?;
            eprintln!("listening on {}", listener.local_addr()?);
            loop {
                listener.accept()?.0.write_all(b"pong")?;
            }
        }
        ["udp", to] => {
            let socket = UdpSocket::bind("0.0.0.0:0")?;
            socket.send_to(b"ping", to)?;
            socket.recv_from(&mut buffer)?;
            io::stdout().write_all(&buffer)?;
        }
        ["serve-udp", own] => {
            let socket = UdpSocket::bind(own)?;
            eprintln!("listening on {}", socket.local_addr()?);
            loop {
                socket.send_to(b"pong", socket.recv_from(&mut buffer)?.1)?;
            }
        }
        ["http", to, path] => get(Scheme::Http, to, path)?,
        ["https", to, path] => get(Scheme::Https, to, path)?,
        ["allocate"] => _ = std::hint::black_box(vec![0_u8; 1 << 30]),
        _ => return Err("unknown command".into()),
    }
    Ok(())
}

fn get(scheme: Scheme, authority: &str, path: &str) -> Result<(), Box<dyn Error>> {
    let request = OutgoingRequest::new(Fields::new());
    request.set_scheme(Some(&scheme)).unwrap();
    request.set_authority(Some(authority)).unwrap();
    request.set_path_with_query(Some(path)).unwrap();
    let pending = outgoing_handler::handle(request, None)?;
    pending.subscribe().block();
    let response = pending.get().unwrap().unwrap()?;
    print!("{} ", response.status());
    let body = response.consume().unwrap();
    io::copy(&mut body.stream().unwrap(), &mut io::stdout())?;
    Ok(())
}
