//! A small HTTP server for simulating misbehaving servers in tests. It serves one request per
//! connection. A closure writes the response, which need not be valid HTTP.

use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader, Read, Result, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
};

/// A received request.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    /// The first line, such as `GET /a HTTP/1.1`.
    pub(crate) line: String,
    /// Headers, keyed by lower-case name.
    pub(crate) headers: BTreeMap<String, String>,
}

/// A server on the loopback interface. It runs until the test process exits.
#[derive(Debug)]
pub(crate) struct Server {
    /// Address and port, such as `127.0.0.1:8080`.
    pub(crate) address: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Server {
    /// Returns the URL of `path` on this server.
    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Returns all requests received so far.
    pub(crate) fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }
}

impl Request {
    /// Returns the offset from which the rest of the file is requested.
    pub(crate) fn range(&self) -> Option<usize> {
        self.headers.get("range")?.strip_circumfix("bytes=", '-')?.parse().ok()
    }
}

/// Starts a server. `answer` is passed the number of earlier requests, the request and the
/// connection.
pub(crate) fn serve(
    answer: impl Fn(usize, &Request, &mut dyn Write) -> Result<()> + Send + Sync + 'static,
) -> Server {
    serve_streams(answer, |stream, answer| answer(&mut { stream }))
}

/// Starts a server that uses TLS.
pub(crate) fn serve_tls(
    config: rustls::ServerConfig,
    answer: impl Fn(usize, &Request, &mut dyn Write) -> Result<()> + Send + Sync + 'static,
) -> Server {
    let config = Arc::new(config);
    serve_streams(answer, move |stream, answer| {
        let connection = rustls::ServerConnection::new(config.clone()).unwrap();
        let mut tls = rustls::StreamOwned::new(connection, stream);
        answer(&mut tls)?;
        tls.conn.send_close_notify();
        tls.flush()
    })
}

trait Stream: Read + Write {}

impl<T: Read + Write> Stream for T {}

type Talk<'a> = dyn Fn(&mut dyn Stream) -> Result<()> + 'a;

fn serve_streams(
    answer: impl Fn(usize, &Request, &mut dyn Write) -> Result<()> + Send + Sync + 'static,
    wrap: impl Fn(TcpStream, &Talk) -> Result<()> + Send + Sync + 'static,
) -> Server {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let requests = Arc::new(Mutex::new(Vec::new()));
    let log = requests.clone();
    let serving = Arc::new((answer, wrap));
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let log = log.clone();
            let serving = serving.clone();
            std::thread::spawn(move || {
                let (answer, wrap) = &*serving;
                // Some tests close the connection early.
                let _ = wrap(stream.unwrap(), &|stream| {
                    let request = read(stream)?;
                    let before = {
                        let mut log = log.lock().unwrap();
                        log.push(request.clone());
                        log.len() - 1
                    };
                    answer(before, &request, stream)?;
                    stream.flush()
                });
            });
        }
    });
    Server { address, requests }
}

fn read(stream: &mut dyn Stream) -> Result<Request> {
    let mut lines = BufReader::new(stream).lines();
    let line = lines.next().ok_or(std::io::ErrorKind::UnexpectedEof)??;
    let mut headers = BTreeMap::new();
    for header in lines {
        let header = header?;
        let Some((name, value)) = header.split_once(':') else {
            break;
        };
        headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
    }
    Ok(Request { line, headers })
}

/// Writes a complete response. `headers` is empty or consists of complete lines.
pub(crate) fn write_response(
    out: &mut dyn Write,
    status: &str,
    headers: &str,
    body: &[u8],
) -> Result<()> {
    write!(
        out,
        "HTTP/1.1 {status}\r\ncontent-length: {}\r\n{headers}connection: close\r\n\r\n",
        body.len()
    )?;
    out.write_all(body)
}

/// Writes a file as a well-behaved server would. If a range is requested and the `ETag` still
/// matches, only the rest of the file is sent.
pub(crate) fn write_file(
    request: &Request,
    out: &mut dyn Write,
    tag: &str,
    body: &[u8],
) -> Result<()> {
    let tagged = format!("etag: \"{tag}\"\r\n");
    match request.range().filter(|_| request.headers.get("if-range") == Some(&format!("\"{tag}\"")))
    {
        None => write_response(out, "200 OK", &tagged, body),
        Some(at) if at >= body.len() => {
            write_response(out, "416 Range Not Satisfiable", &tagged, b"")
        }
        Some(at) => {
            let range =
                format!("{tagged}content-range: bytes {at}-{}/{}\r\n", body.len() - 1, body.len());
            write_response(out, "206 Partial Content", &range, &body[at..])
        }
    }
}

/// A connection that breaks after a given number of bytes.
pub(crate) struct BreakingConnection<'a> {
    pub(crate) out: &'a mut dyn Write,
    /// Number of bytes until the connection breaks.
    pub(crate) bytes_left: usize,
}

impl Write for BreakingConnection<'_> {
    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        let n = self.out.write(&bytes[..bytes.len().min(self.bytes_left)])?;
        self.bytes_left -= n;
        if n == 0 { Err(std::io::ErrorKind::BrokenPipe.into()) } else { Ok(n) }
    }

    fn flush(&mut self) -> Result<()> {
        self.out.flush()
    }
}

/// Keeps a connection open and silent, so that only the client can end its request.
pub(crate) fn hang() -> ! {
    loop {
        std::thread::park();
    }
}
