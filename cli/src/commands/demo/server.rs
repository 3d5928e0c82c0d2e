//! The least that a mirror needs: a server that answers `GET` with a file.

use std::{
    fs,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    path::{Path, PathBuf},
};

/// Maximum length of a request, in bytes.
const REQUEST_BYTES_MAX: u64 = 8 << 10;

/// Serves a directory until this process exits, and returns its URL.
pub(super) fn start(root: PathBuf) -> io::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("http://{}/", listener.local_addr()?);
    std::thread::spawn(move || listener.incoming().flatten().for_each(|it| _ = answer(&root, &it)));
    Ok(url)
}

fn answer(root: &Path, mut stream: &TcpStream) -> io::Result<()> {
    let lines = BufReader::new(stream.take(REQUEST_BYTES_MAX)).lines();
    let request = String::from_iter(lines.map_while(|it| it.ok().filter(|it| !it.is_empty())));
    let is_plain = |path: &&str| !path.contains("..") && !path.contains([':', '\\']);
    let path = request.split(' ').nth(1).filter(is_plain).unwrap_or_default();
    let (status, body) = fs::read(root.join(path.trim_start_matches('/')))
        .map_or(("404 Not Found", vec![]), |it| ("200 OK", it));
    write!(
        stream,
        "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
        body.len()
    )?;
    stream.write_all(&body)
}
