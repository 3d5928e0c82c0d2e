//! Connections over the loopback interface, which unlike named pipes have timeouts.
//!
//! The socket's path is a file in the private store, with a port and two secrets. The client sends
//! the first, and the server answers with the second. Another user can therefore be neither.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Read, Write},
    net::{Ipv4Addr, Shutdown, TcpListener},
    os::windows::io::{AsRawSocket as _, RawSocket},
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

pub use std::net::TcpStream as Stream;

use tokio::io::AsyncReadExt as _;
pub use tokio::net::TcpStream as AsyncStream;
use windows_sys::Win32::{
    Networking::WinSock::{POLLRDNORM, WSAPOLLFD, WSAPoll},
    System::IO::CancelIoEx,
};

/// Maximum time for the exchange of secrets.
const GREETING_TIMEOUT: Duration = Duration::from_secs(10);

/// Windows would try a closed port for two seconds.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// Maximum number of connections that have not been accepted yet.
const WAITING_MAX: usize = 128;

/// The client's secret, and then the server's.
type Secrets = [[u8; 32]; 2];

#[derive(Debug)]
pub struct SocketName(PathBuf);

impl Drop for SocketName {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

/// `bell` receives one byte for each connection in `queue`.
#[derive(Debug)]
pub struct Listener<S = Stream> {
    bell: S,
    queue: std::sync::Mutex<mpsc::Receiver<Stream>>,
}

pub type AsyncListener = Listener<tokio::sync::Mutex<AsyncStream>>;

impl<S> Listener<S> {
    fn next(&self) -> io::Result<Stream> {
        self.queue
            .lock()
            .ok()
            .and_then(|queue| queue.try_recv().ok())
            .ok_or(ErrorKind::WouldBlock.into())
    }
}

impl AsyncListener {
    pub fn from_std(Listener { bell, queue }: Listener) -> io::Result<Self> {
        Ok(Self { bell: make_async(bell)?.into(), queue })
    }

    pub async fn accept(&self) -> io::Result<(AsyncStream, ())> {
        self.bell.lock().await.read_u8().await?;
        Ok((make_async(self.next()?)?, ()))
    }
}

fn make_async(stream: Stream) -> io::Result<AsyncStream> {
    stream.set_nonblocking(true).and_then(|()| AsyncStream::from_std(stream))
}

pub fn listen(path: &Path) -> io::Result<(Listener, SocketName)> {
    let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let mut secrets = Secrets::default();
    getrandom::fill(secrets.as_flattened_mut()).map_err(io::Error::other)?;
    let content = [&socket.local_addr()?.port().to_le_bytes(), secrets.as_flattened()].concat();
    let (bell, ringer) = pair()?;
    let (sender, queue) = mpsc::sync_channel(WAITING_MAX);
    thread::Builder::new()
        .name("listener".into())
        .spawn(move || admit(&socket, secrets, &ringer.into(), &sender))?;
    let new = path.with_extension("new");
    fs::write(&new, content).and_then(|()| crate::windows::files::rename(new, path))?;
    Ok((Listener { bell, queue: queue.into() }, SocketName(path.into())))
}

/// Greets clients until the listener is dropped. A silent one must not delay the others.
fn admit(
    socket: &TcpListener,
    secrets: Secrets,
    ringer: &Arc<Stream>,
    queue: &mpsc::SyncSender<Stream>,
) {
    while readable([socket.as_raw_socket(), ringer.as_raw_socket()], None) == [true, false] {
        let Some((mut stream, _)) =
            socket.accept().ok().filter(|_| Arc::strong_count(ringer) <= WAITING_MAX)
        else {
            continue;
        };
        let ringer = ringer.clone();
        let queue = queue.clone();
        let _ = thread::Builder::new().spawn(move || {
            receive_secret(&stream, &secrets[0])?;
            stream.write_all(&secrets[1])?;
            queue.send(stream).map_err(io::Error::other)?;
            (&*ringer).write_all(&[1])
        });
    }
}

/// Fails unless the other side sends this secret in time.
fn receive_secret(mut stream: &Stream, secret: &[u8; 32]) -> io::Result<()> {
    let mut found = [0; 32];
    stream.set_nodelay(true).and(stream.set_read_timeout(Some(GREETING_TIMEOUT)))?;
    stream.read_exact(&mut found)?;
    // The time of the comparison must not reveal a correct beginning.
    match found
        .iter()
        .zip(secret)
        .fold(0, |difference, (a, b)| std::hint::black_box(difference | a ^ b))
    {
        0 => stream.set_read_timeout(None),
        _ => Err(ErrorKind::PermissionDenied.into()),
    }
}

pub fn connect(path: &Path) -> io::Result<Stream> {
    let mut port = [0; 2];
    let mut secrets = Secrets::default();
    File::open(path).and_then(|mut file| {
        file.read_exact(&mut port).and(file.read_exact(secrets.as_flattened_mut()))
    })?;
    let greeted = Stream::connect_timeout(
        &(Ipv4Addr::LOCALHOST, u16::from_le_bytes(port)).into(),
        CONNECT_TIMEOUT,
    )
    .and_then(|mut stream| {
        stream.write_all(&secrets[0])?;
        receive_secret(&stream, &secrets[1]).map(|()| stream)
    });
    greeted.map_err(|error| io::Error::new(ErrorKind::ConnectionRefused, error))
}

pub fn pair() -> io::Result<(Stream, Stream)> {
    let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let first = Stream::connect(socket.local_addr()?)?;
    loop {
        let (second, from) = socket.accept()?;
        if from == first.local_addr()? {
            return second.set_nodelay(true).map(|()| (first, second));
        }
    }
}

pub fn accept_until(listener: &Listener, stop: &Stream) -> io::Result<Option<Stream>> {
    if readable([listener.bell.as_raw_socket(), stop.as_raw_socket()], None)[1] {
        return Ok(None);
    }
    (&listener.bell).read_exact(&mut [0]).and_then(|()| listener.next()).map(Some)
}

/// Both sides have shown their secrets.
pub fn is_ours(_: &Stream) -> bool {
    true
}

pub fn is_readable(stream: &Stream, timeout: Duration) -> bool {
    readable([stream.as_raw_socket()], Some(timeout))[0]
}

pub fn close(stream: &Stream) {
    let _ = stream.shutdown(Shutdown::Both);
    // SAFETY: The socket is open. Unlike Wine, Windows would let a reader go on waiting.
    unsafe { CancelIoEx(stream.as_raw_socket() as _, std::ptr::null()) };
}

fn readable<const N: usize>(sockets: [RawSocket; N], timeout: Option<Duration>) -> [bool; N] {
    let mut polled =
        sockets.map(|socket| WSAPOLLFD { fd: socket as _, events: POLLRDNORM, revents: 0 });
    let has_failed = poll(&mut polled, timeout).is_err();
    polled.map(|entry| has_failed || entry.revents != 0)
}

pub(super) fn poll(polled: &mut [WSAPOLLFD], timeout: Option<Duration>) -> io::Result<()> {
    let timeout = timeout
        .and_then(|timeout| timeout.as_micros().div_ceil(1000).try_into().ok())
        .unwrap_or(-1);
    // SAFETY: The call knows the number of entries.
    super::checked(
        (unsafe { WSAPoll(polled.as_mut_ptr(), polled.len() as u32, timeout) } >= 0).into(),
    )
}

/// The agent of OpenSSH listens on a pipe, which has no timeout.
pub fn agent(_: Duration) -> io::Result<impl Read + Write> {
    let named = std::env::var("SSH_AUTH_SOCK")
        .ok()
        .filter(|path| path.replace('\\', "/").starts_with("//./pipe/"));
    File::options()
        .read(true)
        .write(true)
        .open(named.as_deref().unwrap_or(r"\\.\pipe\openssh-ssh-agent"))
}
