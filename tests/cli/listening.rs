//! Tests of network access for programs. The programs are servers that use WASI preview 1, and
//! clients connect to them over real sockets.

use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream},
    process::{Child, ChildStderr, ChildStdin, ChildStdout, Stdio},
    time::{Duration, Instant},
};

use serde_json::Value;
use tests::{Sandbox, machine::STEP_TIMEOUT, run_command};

/// Functions that all test servers use. If a check fails, the program exits with the step number.
/// Memory from address 1024 upwards contains data. Lower addresses are used for I/O vectors and the
/// results of calls.
const PRELUDE: &str = r#"
  (import "wasi_snapshot_preview1" "environ_get" (func $environ (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "environ_sizes_get" (func $environ_sizes (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_close" (func $close (param i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_fdstat_get" (func $status (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_fdstat_set_flags" (func $set_flags (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_filestat_get" (func $attributes (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_prestat_dir_name" (func $prename (param i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_prestat_get" (func $prestat (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_renumber" (func $renumber (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_tell" (func $tell (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_open"
    (func $open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "path_rename"
    (func $rename (param i32 i32 i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "poll_oneoff" (func $poll (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
  (import "wasi_snapshot_preview1" "sock_accept" (func $accept (param i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "sock_recv"
    (func $receive (param i32 i32 i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "sock_send" (func $send (param i32 i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "sock_shutdown" (func $shutdown (param i32 i32) (result i32)))
  (memory (export "memory") 1)
  (data (i32.const 900) "readyfile")

  (func $is (param $step i32) (param $got i32) (param $wanted i32)
    (if (i32.ne (local.get $got) (local.get $wanted)) (then (call $exit (local.get $step)))))

  ;; Writes the I/O vector at address 0, for `len` bytes of data.
  (func $vector (param $len i32)
    (i32.store (i32.const 0) (i32.const 1024))
    (i32.store (i32.const 4) (local.get $len)))

  ;; Accepts the next connection.
  (func $connection (param $listener i32) (result i32)
    (call $is (i32.const 100) (call $accept (local.get $listener) (i32.const 0) (i32.const 12)) (i32.const 0))
    (i32.load (i32.const 12)))

  ;; Reads data and returns its length.
  (func $got (param $fd i32) (result i32)
    (call $vector (i32.const 4096))
    (call $is (i32.const 101)
      (call $read (local.get $fd) (i32.const 0) (i32.const 1) (i32.const 8)) (i32.const 0))
    (i32.load (i32.const 8)))

  ;; Writes data.
  (func $put (param $fd i32) (param $len i32)
    (call $vector (local.get $len))
    (call $is (i32.const 102)
      (call $write (local.get $fd) (i32.const 0) (i32.const 1) (i32.const 8)) (i32.const 0))
    (call $is (i32.const 103) (i32.load (i32.const 8)) (local.get $len)))

  ;; Tells the test that a step is complete.
  (func $ready
    (memory.copy (i32.const 1024) (i32.const 900) (i32.const 5))
    (call $put (i32.const 1) (i32.const 5)))

  ;; Writes subscription `n`, for a descriptor or for a timeout in milliseconds. Its userdata
  ;; is 100 + `n`.
  (func $subscribe (param $n i32) (param $kind i32) (param $fd i32) (param $ms i64)
    (local $at i32)
    (local.set $at (i32.add (i32.const 64) (i32.mul (local.get $n) (i32.const 48))))
    (memory.fill (local.get $at) (i32.const 0) (i32.const 48))
    (i64.store (local.get $at) (i64.extend_i32_u (i32.add (i32.const 100) (local.get $n))))
    (i32.store8 offset=8 (local.get $at) (local.get $kind))
    (if (local.get $kind)
      (then (i32.store offset=16 (local.get $at) (local.get $fd)))
      (else
        (i32.store offset=16 (local.get $at) (i32.const 1))
        (i64.store offset=24 (local.get $at) (i64.mul (local.get $ms) (i64.const 1000000))))))

  ;; Waits for one of `count` subscriptions, and returns the number of events.
  (func $wait (param $count i32) (result i32)
    (call $is (i32.const 104)
      (call $poll (i32.const 64) (i32.const 512) (local.get $count) (i32.const 8)) (i32.const 0))
    (i32.load (i32.const 8)))

  ;; The subscription number, error, number of bytes and flags of an event.
  (func $event (param $n i32) (result i32)
    (i32.sub (i32.load (i32.add (i32.const 512) (i32.mul (local.get $n) (i32.const 32)))) (i32.const 100)))
  (func $event_errno (param $n i32) (result i32)
    (i32.load16_u offset=8 (i32.add (i32.const 512) (i32.mul (local.get $n) (i32.const 32)))))
  (func $event_bytes (param $n i32) (result i32)
    (i32.load offset=16 (i32.add (i32.const 512) (i32.mul (local.get $n) (i32.const 32)))))
  (func $event_flags (param $n i32) (result i32)
    (i32.load16_u offset=24 (i32.add (i32.const 512) (i32.mul (local.get $n) (i32.const 32)))))
"#;

/// Creates a project whose attribute `server` runs the given code as `_start`.
fn server(start: &str) -> Sandbox {
    let module = format!("(module {PRELUDE} (func (export \"_start\") {start}))");
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    sandbox.write_program("server", &wat::parse_str(module).expect("the test's own module"));
    sandbox
}

/// A running program with its listeners.
struct Running {
    child: Child,
    stdin: Option<ChildStdin>,
    stdout: ChildStdout,
    stderr: BufReader<ChildStderr>,
    addresses: Vec<SocketAddr>,
}

impl Running {
    /// Runs `server` with the given number of listeners, and waits until it has printed their
    /// addresses.
    fn start(sandbox: &Sandbox, listeners: usize, args: &[&str]) -> Self {
        let net = ["--net", "127.0.0.1:0"].repeat(listeners);
        let args = ["run", "server"].iter().chain(&net).chain(args);
        let mut child = sandbox.command(args).stdin(Stdio::piped()).spawn().expect("assize starts");
        let stdin = child.stdin.take();
        let stdout = child.stdout.take().expect("a pipe");
        let mut stderr = BufReader::new(child.stderr.take().expect("a pipe"));
        let mut addresses = vec![];
        let mut printed = String::new();
        while addresses.len() < listeners {
            let mut line = String::new();
            assert_ne!(
                stderr.read_line(&mut line).expect("text"),
                0,
                "the program does not listen:\n{printed}"
            );
            if let Some(address) = line.trim().strip_prefix("listening on ") {
                addresses.push(address.parse().expect("an address"));
            }
            printed.push_str(&line);
        }
        Self { child, stdin, stdout, stderr, addresses }
    }

    /// Waits until the program reports that it is ready.
    fn wait_until_ready(&mut self) {
        let mut ready = [0; 5];
        self.stdout.read_exact(&mut ready).expect("the program reports that it is ready");
        assert_eq!(&ready, b"ready");
    }

    fn connect(&self, listener: usize) -> TcpStream {
        let client = TcpStream::connect(self.addresses[listener]).expect("the program listens");
        client.set_read_timeout(Some(STEP_TIMEOUT)).expect("a timeout");
        client
    }

    /// Waits until the program exits, and returns its exit code and the rest of its stderr.
    #[track_caller]
    fn wait_for_exit(mut self) -> (i32, String) {
        let start = Instant::now();
        let status = loop {
            match self.child.try_wait().expect("a process") {
                Some(status) => break status,
                None if start.elapsed() > STEP_TIMEOUT => panic!("the program does not end"),
                None => std::thread::sleep(Duration::from_millis(5)),
            }
        };
        let mut rest = String::new();
        self.stderr.read_to_string(&mut rest).expect("text");
        (status.code().unwrap_or(-1), rest)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // The program may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn read_response(client: &mut TcpStream) -> String {
    let mut text = String::new();
    client.read_to_string(&mut text).expect("a complete response");
    text
}

#[test]
fn server_echoes_data() {
    let sandbox = server(
        "(local $c i32)
         (local.set $c (call $connection (i32.const 3)))
         ;; Descriptor 4 is `/dev/null`.
         (call $is (i32.const 1) (local.get $c) (i32.const 5))
         (call $put (local.get $c) (call $got (local.get $c)))
         (call $is (i32.const 2) (call $shutdown (local.get $c) (i32.const 0)) (i32.const 28))
         (call $is (i32.const 3) (call $shutdown (local.get $c) (i32.const 4)) (i32.const 28))
         (call $is (i32.const 4) (call $shutdown (local.get $c) (i32.const 2)) (i32.const 0))
         ;; Sending after a shutdown is an error, but does not end the program.
         (call $vector (i32.const 1))
         (call $is (i32.const 5)
           (call $send (local.get $c) (i32.const 0) (i32.const 1) (i32.const 0) (i32.const 8)) (i32.const 64))
         (call $is (i32.const 6)
           (call $send (local.get $c) (i32.const 0) (i32.const 1) (i32.const 1) (i32.const 8)) (i32.const 28))
         ;; The client shuts down its side, so reading returns 0 bytes.
         (call $is (i32.const 7) (call $got (local.get $c)) (i32.const 0))
         (call $is (i32.const 8) (call $close (local.get $c)) (i32.const 0))
         (call $is (i32.const 9) (call $close (local.get $c)) (i32.const 8))
         ;; The descriptor number is free again.
         (call $is (i32.const 10) (call $connection (i32.const 3)) (i32.const 5))",
    );
    let running = Running::start(&sandbox, 1, &[]);
    let mut client = running.connect(0);
    client.write_all(b"hello").expect("the server reads");
    assert_eq!(read_response(&mut client), "hello");
    client.shutdown(Shutdown::Write).expect("the connection is open");
    drop(running.connect(0));
    assert_eq!(running.wait_for_exit(), (0, String::new()));
}

#[test]
fn closed_connection_gives_error_without_signal() {
    let sandbox = server(
        "(local $c i32)
         (local.set $c (call $connection (i32.const 3)))
         (call $ready)
         (call $vector (i32.const 4096))
         (loop $more
           (br_if $more
             (i32.eqz (call $send (local.get $c) (i32.const 0) (i32.const 1) (i32.const 0) (i32.const 8)))))
         (call $is (i32.const 1)
           (call $send (local.get $c) (i32.const 0) (i32.const 1) (i32.const 0) (i32.const 8)) (i32.const 64))",
    );
    let mut running = Running::start(&sandbox, 1, &[]);
    let client = running.connect(0);
    running.wait_until_ready();
    drop(client);
    assert_eq!(running.wait_for_exit().0, 0);
}

#[test]
fn receive_can_peek_and_wait_for_all_data() {
    let sandbox = server(
        "(local $c i32)
         (local.set $c (call $connection (i32.const 3)))
         ;; A peek does not remove the data.
         (call $vector (i32.const 4096))
         (call $is (i32.const 1)
           (call $receive (local.get $c) (i32.const 0) (i32.const 1) (i32.const 1) (i32.const 8) (i32.const 10))
           (i32.const 0))
         (call $is (i32.const 2) (i32.load16_u (i32.const 8)) (i32.const 2))
         (call $put (local.get $c) (i32.const 2))
         ;; Waits until both buffers are full: 2 bytes are available, 3 arrive later.
         (i32.store (i32.const 16) (i32.const 1040)) (i32.store (i32.const 20) (i32.const 4))
         (i32.store (i32.const 24) (i32.const 1044)) (i32.store (i32.const 28) (i32.const 1))
         (i32.store (i32.const 32) (i32.const -1))
         (call $is (i32.const 3)
           (call $receive (local.get $c) (i32.const 16) (i32.const 2) (i32.const 2) (i32.const 8) (i32.const 32))
           (i32.const 0))
         (call $is (i32.const 4) (i32.load (i32.const 8)) (i32.const 5))
         (call $is (i32.const 5) (i32.load16_u (i32.const 32)) (i32.const 0))
         (memory.copy (i32.const 1024) (i32.const 1040) (i32.const 5))
         (call $put (local.get $c) (i32.const 5))
         (call $is (i32.const 6)
           (call $receive (local.get $c) (i32.const 0) (i32.const 1) (i32.const 4) (i32.const 8) (i32.const 32))
           (i32.const 28))
         ;; Buffers outside of memory, and too many buffers.
         (i32.store (i32.const 16) (i32.const 65535))
         (call $is (i32.const 7)
           (call $receive (local.get $c) (i32.const 16) (i32.const 2) (i32.const 0) (i32.const 8) (i32.const 32))
           (i32.const 21))
         (call $is (i32.const 8)
           (call $send (local.get $c) (i32.const 16) (i32.const 1025) (i32.const 0) (i32.const 8)) (i32.const 28))",
    );
    let running = Running::start(&sandbox, 1, &[]);
    let mut client = running.connect(0);
    client.write_all(b"ab").expect("the server reads");
    let mut seen = [0; 2];
    client.read_exact(&mut seen).expect("the server responds");
    assert_eq!(&seen, b"ab");
    client.write_all(b"cde").expect("the server reads");
    assert_eq!(read_response(&mut client), "abcde");
    assert_eq!(running.wait_for_exit().0, 0);
}

#[test]
fn non_blocking_listener_can_be_polled() {
    let sandbox = server(
        "(local $c i32)
         (call $is (i32.const 1) (call $set_flags (i32.const 3) (i32.const 5)) (i32.const 28))
         (call $is (i32.const 2) (call $set_flags (i32.const 3) (i32.const 4)) (i32.const 0))
         (call $is (i32.const 3) (call $accept (i32.const 3) (i32.const 0) (i32.const 12)) (i32.const 6))
         ;; A stream socket in non-blocking mode.
         (call $is (i32.const 4) (call $status (i32.const 3) (i32.const 1024)) (i32.const 0))
         (call $is (i32.const 5) (i32.load (i32.const 1024)) (i32.const 0x40006))
         (call $is (i32.const 6) (call $attributes (i32.const 3) (i32.const 1024)) (i32.const 0))
         (call $is (i32.const 7) (i32.load8_u (i32.const 1040)) (i32.const 6))
         ;; No client connects before the timeout.
         (call $subscribe (i32.const 0) (i32.const 1) (i32.const 3) (i64.const 0))
         (call $subscribe (i32.const 1) (i32.const 0) (i32.const 0) (i64.const 30))
         (call $is (i32.const 8) (call $wait (i32.const 2)) (i32.const 1))
         (call $is (i32.const 9) (call $event (i32.const 0)) (i32.const 1))
         (call $ready)
         ;; A client connects.
         (call $subscribe (i32.const 1) (i32.const 0) (i32.const 0) (i64.const 100000000))
         (call $is (i32.const 10) (call $wait (i32.const 2)) (i32.const 1))
         (call $is (i32.const 11) (call $event (i32.const 0)) (i32.const 0))
         (call $is (i32.const 12) (call $accept (i32.const 3) (i32.const 4) (i32.const 12)) (i32.const 0))
         (local.set $c (i32.load (i32.const 12)))
         ;; The connection is writable, but not readable yet.
         (call $vector (i32.const 4096))
         (call $is (i32.const 13)
           (call $read (local.get $c) (i32.const 0) (i32.const 1) (i32.const 8)) (i32.const 6))
         (call $subscribe (i32.const 0) (i32.const 1) (local.get $c) (i64.const 0))
         (call $subscribe (i32.const 1) (i32.const 2) (local.get $c) (i64.const 0))
         (call $is (i32.const 14) (call $wait (i32.const 2)) (i32.const 1))
         (call $is (i32.const 15) (call $event (i32.const 0)) (i32.const 1))
         (call $ready)
         ;; Five bytes arrive, and then the end of the stream.
         (call $is (i32.const 16) (call $wait (i32.const 1)) (i32.const 1))
         (call $is (i32.const 17) (call $event_bytes (i32.const 0)) (i32.const 5))
         (call $is (i32.const 18) (call $event_flags (i32.const 0)) (i32.const 0))
         (call $is (i32.const 19) (call $got (local.get $c)) (i32.const 5))
         (call $ready)
         (call $is (i32.const 20) (call $wait (i32.const 1)) (i32.const 1))
         (call $is (i32.const 21) (call $event_flags (i32.const 0)) (i32.const 1))
         ;; A descriptor that is not open gives an event at once.
         (call $subscribe (i32.const 0) (i32.const 1) (i32.const 3) (i64.const 0))
         (call $subscribe (i32.const 1) (i32.const 1) (i32.const 77) (i64.const 0))
         (call $is (i32.const 22) (call $wait (i32.const 2)) (i32.const 1))
         (call $is (i32.const 23) (call $event_errno (i32.const 0)) (i32.const 8))",
    );
    let mut running = Running::start(&sandbox, 1, &[]);
    running.wait_until_ready();
    let mut client = running.connect(0);
    running.wait_until_ready();
    client.write_all(b"hello").expect("the server reads");
    running.wait_until_ready();
    drop(client);
    assert_eq!(running.wait_for_exit(), (0, String::new()));
}

#[test]
fn stdin_and_sockets_can_be_polled_together() {
    let sandbox = server(
        "(local $c i32) (local $count i32)
         (call $subscribe (i32.const 0) (i32.const 1) (i32.const 0) (i64.const 0))
         (call $subscribe (i32.const 1) (i32.const 1) (i32.const 3) (i64.const 0))
         (call $subscribe (i32.const 2) (i32.const 0) (i32.const 0) (i64.const 30))
         ;; First the timeout expires, then a client connects, then a line arrives.
         (call $is (i32.const 1) (call $wait (i32.const 3)) (i32.const 1))
         (call $is (i32.const 2) (call $event (i32.const 0)) (i32.const 2))
         (call $ready)
         (call $is (i32.const 3) (call $wait (i32.const 2)) (i32.const 1))
         (call $is (i32.const 4) (call $event (i32.const 0)) (i32.const 1))
         (local.set $c (call $connection (i32.const 3)))
         (call $ready)
         (call $subscribe (i32.const 1) (i32.const 1) (local.get $c) (i64.const 0))
         (call $subscribe (i32.const 2) (i32.const 0) (i32.const 0) (i64.const 100000000))
         (call $is (i32.const 5) (call $wait (i32.const 3)) (i32.const 1))
         (call $is (i32.const 6) (call $event (i32.const 0)) (i32.const 0))
         (call $ready)
         ;; Both events are reported.
         (loop $more
           (local.set $count (call $wait (i32.const 3)))
           (br_if $more (i32.ne (local.get $count) (i32.const 2))))
         (call $is (i32.const 7) (call $got (i32.const 0)) (i32.const 4))
         (call $put (local.get $c) (call $got (local.get $c)))",
    );
    let mut running = Running::start(&sandbox, 1, &[]);
    running.wait_until_ready();
    let mut client = running.connect(0);
    running.wait_until_ready();
    let mut stdin = running.stdin.take().expect("a pipe");
    stdin.write_all(b"line").expect("the server reads");
    running.wait_until_ready();
    client.write_all(b"hello").expect("the server reads");
    assert_eq!(read_response(&mut client), "hello");
    assert_eq!(running.wait_for_exit().0, 0);
}

#[test]
fn listeners_precede_preopened_directories() {
    let sandbox = server(
        "(local $c i32)
         ;; Both listeners are preopened, but are not directories. The directory and `/dev/null` follow.
         (call $is (i32.const 1) (call $prestat (i32.const 3) (i32.const 1024)) (i32.const 0))
         (call $is (i32.const 2) (i32.load8_u (i32.const 1024)) (i32.const 1))
         (call $is (i32.const 3) (i32.load (i32.const 1028)) (i32.const 0))
         (call $is (i32.const 4) (call $prename (i32.const 3) (i32.const 1024) (i32.const 0)) (i32.const 0))
         (call $is (i32.const 5) (call $prestat (i32.const 4) (i32.const 1024)) (i32.const 0))
         (call $is (i32.const 6) (i32.load8_u (i32.const 1024)) (i32.const 1))
         (call $is (i32.const 7) (call $prestat (i32.const 5) (i32.const 1024)) (i32.const 0))
         (call $is (i32.const 8) (i32.load8_u (i32.const 1024)) (i32.const 0))
         (call $is (i32.const 9) (i32.load (i32.const 1028)) (i32.const 4))
         (call $is (i32.const 31) (call $prestat (i32.const 6) (i32.const 1024)) (i32.const 0))
         (call $is (i32.const 32) (call $close (i32.const 6)) (i32.const 0))
         (call $is (i32.const 10) (call $prestat (i32.const 6) (i32.const 1024)) (i32.const 8))
         ;; A file and a connection each get the lowest free number.
         (call $is (i32.const 11)
           (call $open (i32.const 5) (i32.const 0) (i32.const 905) (i32.const 4) (i32.const 0)
             (i64.const 2) (i64.const 0) (i32.const 0) (i32.const 12)) (i32.const 0))
         (call $is (i32.const 12) (i32.load (i32.const 12)) (i32.const 6))
         (local.set $c (call $connection (i32.const 4)))
         (call $is (i32.const 13) (local.get $c) (i32.const 7))
         (call $is (i32.const 14) (call $prestat (local.get $c) (i32.const 1024)) (i32.const 8))
         (call $put (local.get $c) (call $got (i32.const 6)))
         ;; Sockets do not support calls for files and directories, and files no calls for sockets.
         (call $is (i32.const 15)
           (call $open (i32.const 3) (i32.const 0) (i32.const 905) (i32.const 4) (i32.const 0)
             (i64.const 2) (i64.const 0) (i32.const 0) (i32.const 12)) (i32.const 54))
         (call $is (i32.const 16)
           (call $rename (i32.const 5) (i32.const 905) (i32.const 4) (i32.const 3) (i32.const 905) (i32.const 4))
           (i32.const 54))
         (call $is (i32.const 17) (call $tell (local.get $c) (i32.const 1024)) (i32.const 70))
         (call $is (i32.const 18) (call $accept (i32.const 6) (i32.const 0) (i32.const 12)) (i32.const 57))
         (call $is (i32.const 19) (call $shutdown (i32.const 6) (i32.const 1)) (i32.const 57))
         (call $is (i32.const 20) (call $accept (i32.const 77) (i32.const 0) (i32.const 12)) (i32.const 8))
         (call $is (i32.const 21) (call $accept (i32.const 3) (i32.const 1) (i32.const 12)) (i32.const 28))
         (call $is (i32.const 22) (call $accept (i32.const 3) (i32.const 0) (i32.const 65535)) (i32.const 21))
         ;; The file replaces the first listener, and then the connection replaces the file.
         (call $is (i32.const 23) (call $tell (i32.const 6) (i32.const 1024)) (i32.const 0))
         (call $is (i32.const 24) (call $renumber (i32.const 6) (i32.const 3)) (i32.const 0))
         (call $is (i32.const 25) (call $renumber (i32.const 7) (i32.const 6)) (i32.const 8))
         (call $is (i32.const 26) (call $renumber (i32.const 7) (i32.const 7)) (i32.const 0))
         (call $is (i32.const 27) (call $got (i32.const 3)) (i32.const 0))
         (call $is (i32.const 28) (call $renumber (i32.const 7) (i32.const 3)) (i32.const 0))
         (i32.store8 (i32.const 1024) (i32.const 33))
         (call $put (i32.const 3) (i32.const 1))
         ;; Prints the environment for the test.
         (call $is (i32.const 29) (call $environ_sizes (i32.const 8) (i32.const 12)) (i32.const 0))
         (call $is (i32.const 30) (call $environ (i32.const 2048) (i32.const 1024)) (i32.const 0))
         (call $put (i32.const 1) (i32.load (i32.const 12)))",
    );
    sandbox.write("data/file", "granted");
    let mut running = Running::start(&sandbox, 2, &["--dir", "data=work", "--env", "A=1"]);
    let mut client = running.connect(1);
    assert_eq!(read_response(&mut client), "granted!");
    let mut environment = String::new();
    running.stdout.read_to_string(&mut environment).expect("text");
    let [one, two] = running.addresses[..] else { panic!("two listeners") };
    let names = format!("LISTEN_FDNAMES=tcp-{}:tcp-{}", one.port(), two.port());
    assert_eq!(
        environment.split_terminator('\0').collect::<Vec<_>>(),
        ["A=1", "LISTEN_FDS=2", &names]
    );
    assert_eq!(running.wait_for_exit(), (0, String::new()));
}

#[test]
fn missing_network_grant_is_refused_with_hint() {
    // The program gets the same errors as if there were no network, and the hint is printed only
    // once.
    let sandbox = server(
        "(call $is (i32.const 1) (call $environ_sizes (i32.const 8) (i32.const 12)) (i32.const 0))
         (call $is (i32.const 2) (i32.load (i32.const 8)) (i32.const 0))
         (call $is (i32.const 3) (call $accept (i32.const 4) (i32.const 0) (i32.const 12)) (i32.const 8))
         (call $is (i32.const 4) (call $accept (i32.const 0) (i32.const 0) (i32.const 12)) (i32.const 57))
         (call $is (i32.const 5) (call $shutdown (i32.const 0) (i32.const 1)) (i32.const 57))",
    );
    sandbox.ok(["build", "server"]);
    let refused = run_command(sandbox.command(["run", "server"]));
    assert_eq!(refused.code, 0, "{}", refused.err);
    assert_eq!(refused.err.matches("not granted").count(), 1, "{}", refused.err);
    assert!(refused.err.contains("hint: ") && refused.err.contains("--net"), "{}", refused.err);
    let quiet = run_command(sandbox.command(["run", "-q", "server"]));
    assert_eq!((quiet.code, quiet.err.as_str()), (0, ""));
    // A program that does not use the network gets no hint.
    let sandbox = server("(call $ready)");
    sandbox.ok(["build", "server"]);
    let silent = run_command(sandbox.command(["run", "server"]));
    assert!(!silent.err.contains("--net"), "{}", silent.err);
}

#[test]
fn unavailable_address_is_an_error() {
    let sandbox = server("");
    let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    let taken = taken.local_addr().map(|address| (taken, address.to_string())).expect("an address");
    let output =
        sandbox.fails(&["run", "server", "--net", &taken.1], 1, &[&taken.1, "because ", "hint: "]);
    assert!(output.err.contains("cannot listen on"), "{}", output.err);
    // No machine has this address, because it is reserved for documentation (RFC 5737).
    sandbox.fails(
        &["run", "server", "--net", "192.0.2.1:0"],
        1,
        &["192.0.2.1:0", "because ", "hint: "],
    );
    for (invalid, reason) in
        [("localhost:80", "IP address"), ("80", "IP address"), ("udp:127.0.0.1:80", "UDP")]
    {
        sandbox.fails(&["run", "server", "--net", invalid], 2, &[invalid, reason]);
    }
}

#[test]
fn json_output_has_ports_and_variables_can_be_overridden() {
    let sandbox = server(
        "(call $is (i32.const 1) (call $environ_sizes (i32.const 8) (i32.const 12)) (i32.const 0))
         (call $is (i32.const 2) (call $environ (i32.const 2048) (i32.const 1024)) (i32.const 0))
         (call $put (i32.const 1) (i32.load (i32.const 12)))",
    );
    let net = ["--net", "tcp:127.0.0.1:0", "--net", "127.0.0.1:0"];
    let env = ["--env", "LISTEN_FDS=mine", "--env", "LISTEN_FDNAMES=too"];
    let output =
        run_command(sandbox.command(["run", "server", "--json"].iter().chain(&net).chain(&env)));
    assert_eq!(
        (output.code, output.out.as_str()),
        (0, "LISTEN_FDS=mine\0LISTEN_FDNAMES=too\0"),
        "{}",
        output.err
    );
    let lines = output.err.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let listening: Vec<_> = lines.filter(|line| line["kind"] == "listening").collect();
    for (line, descriptor) in listening.iter().zip([3, 4]) {
        let address: SocketAddr =
            line["data"]["address"].as_str().unwrap_or("").parse().expect("an address");
        assert_ne!(address.port(), 0);
        assert_eq!(line["data"]["descriptor"], descriptor);
    }
    assert_eq!(listening.len(), 2, "{}", output.err);
}

#[test]
fn ctrl_c_ends_server() {
    let sandbox = server("(call $ready) (drop (call $connection (i32.const 3)))");
    let mut running = Running::start(&sandbox, 1, &[]);
    running.wait_until_ready();
    let pid = rustix::process::Pid::from_child(&running.child);
    rustix::process::kill_process(pid, rustix::process::Signal::INT).expect("the program runs");
    assert_eq!(running.wait_for_exit().0, 130);
}
