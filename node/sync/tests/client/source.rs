//! A mirror in memory, whose owner can withhold, replace and replay its files.

use std::{
    collections::BTreeMap,
    io::{BufRead as _, BufReader, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Mutex, MutexGuard},
    thread,
};

/// The content of a mirror, by path.
pub(crate) type Files = BTreeMap<String, Vec<u8>>;

#[derive(Default)]
pub(crate) struct State {
    pub(crate) files: Files,
    pub(crate) requests: Vec<String>,
    /// `true` if connections are accepted, but never answered.
    pub(crate) is_silent: bool,
    unanswered: Vec<TcpStream>,
}

pub(crate) struct Source {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
}

impl Source {
    pub(crate) fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let source = Self { address: listener.local_addr().unwrap(), state: Arc::default() };

        let state = source.state.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let state = state.clone();
                thread::spawn(move || answer(stream, &state));
            }
        });
        source
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}/", self.address)
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(crate) fn serve(&self, files: &Files) {
        self.state().files = files.clone();
    }

    /// Removes the files whose paths contain `part`.
    pub(crate) fn withhold(&self, part: &str) {
        let files = &mut self.state().files;
        assert!(files.extract_if(.., |path, _| path.contains(part)).count() > 0, "{part}");
    }
}

fn answer(mut stream: TcpStream, state: &Mutex<State>) {
    let lines = BufReader::new(&stream).lines().map_while(Result::ok);
    let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
    let Some(target) = head.first().and_then(|line| line.split(' ').nth(1)) else { return };
    let path = target[1..].split('?').next().unwrap();

    let mut state = state.lock().unwrap();
    state.requests.push(path.into());
    if state.is_silent {
        state.unanswered.push(stream);
        return;
    }

    let file = state.files.get(path).cloned();
    drop(state);
    let status = if file.is_some() { "200 OK" } else { "404 Not Found" };
    let body = file.unwrap_or_default();
    let head =
        format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n", body.len());

    // A client may hang up as soon as another source has answered.
    let _ = stream.write_all(&[head.as_bytes(), &body].concat());
}
