//! The servers that hold mirrors.

use std::{
    fs,
    net::{SocketAddr, TcpStream},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use tempfile::TempDir;
use tests::{machine::STEP_TIMEOUT, reserve_address, run_required};

const CREDENTIALS: &str = "export AWS_ACCESS_KEY_ID=tester AWS_SECRET_ACCESS_KEY=password";

/// The prelude of a server that reads a directory.
const IN_DIRECTORY: &str =
    r#"DEST=$ROOT/files/club; put() { install -D "$2" "$DEST/$1"; }; delete() { rm "$DEST/$1"; }"#;

pub(crate) struct Host {
    process: Child,
    pub(crate) directory: TempDir,
    pub(crate) address: SocketAddr,
    /// Shell code. `$DEST/NAME` is written by `assize push`, and read at `$URL/NAME`. The commands
    /// `put PATH FILE` and `delete PATH` change the files without the owner's knowledge.
    pub(crate) prelude: String,
}

impl Host {
    fn start(script: &str, prelude: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir_all(directory.path().join("files/club")).unwrap();
        let address = reserve_address();
        let variables = format!(
            "AT={address} ROOT='{}'; URL=http://$AT/club; {CREDENTIALS}\n",
            directory.path().display()
        );
        let mut shell = Command::new("bash");
        shell.arg("-c").arg(format!("{variables} cd \"$ROOT\"; exec &>server.log; {script}"));
        let process = shell.env("HOME", directory.path()).stdin(Stdio::null()).spawn().unwrap();
        let mut host = Self { process, directory, address, prelude: variables + prelude };
        let end = Instant::now() + STEP_TIMEOUT;
        while TcpStream::connect(address).is_err() {
            let is_running = host.process.try_wait().unwrap().is_none() && Instant::now() < end;
            assert!(
                is_running,
                "{}; `.ci/setup mirrors` installs the servers",
                host.log("server.log")
            );
            thread::sleep(Duration::from_millis(20));
        }
        host
    }

    pub(crate) fn nginx(directives: &str) -> Self {
        Self::nginx_after("", "", directives)
    }

    /// nginx as a cache in front of `origin`, with its default rules.
    pub(crate) fn nginx_cache(origin: SocketAddr) -> Self {
        // The directives end the block `server`, because the cache's zone is defined beside it.
        Self::nginx(&format!(
            "location / {{ proxy_pass http://{origin}; proxy_cache all; proxy_cache_revalidate on; }} }}
             proxy_cache_path cache keys_zone=all:1m use_temp_path=off; upstream unused {{ server {origin};"
        ))
    }

    /// Squid as a cache in front of `origin`, which guesses lifetimes as by default.
    pub(crate) fn squid_cache(origin: SocketAddr) -> Self {
        let peer = format!("{} parent {}", origin.ip(), origin.port());
        Self::start(
            &format!(
                r#"chmod 711 .
                printf '%s\n' "http_port $AT accel" 'cache_peer {peer} 0 no-query no-digest originserver login=PASSTHRU' \
                  'http_access allow all' 'refresh_pattern . 0 20% 4320' 'maximum_object_size_in_memory 8 MB' \
                  'pid_filename none' 'cache_log /dev/null' 'access_log none' 'pinger_enable off' 'netdb_filename none' \
                  'visible_hostname proxy' 'dns_nameservers 127.0.0.1' >squid.conf
                exec squid -N -d 1 -n "test$$" -f "$ROOT/squid.conf""#
            ),
            "",
        )
    }

    /// Varnish in front of `origin`, with its built-in rules.
    pub(crate) fn varnish(origin: SocketAddr) -> Self {
        Self::start(
            &format!(
                "exec varnishd -F -j none -n \"$ROOT/work\" -a $AT -b {origin} -T none -s malloc,32m -p thread_pool_min=10"
            ),
            "",
        )
    }

    /// Serves the address `node` as `https://node.test`, with a certificate of the authority in `ca.pem`.
    pub(crate) fn https_front(node: SocketAddr) -> Self {
        let certificates =
            "new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2'
            $new -subj /CN=authority -keyout ca.key -out ca.pem
            $new -subj /CN=node.test -keyout node.key -out node.pem -CA ca.pem -CAkey ca.key \\
              -addext subjectAltName=DNS:node.test -addext basicConstraints=CA:FALSE";
        let directives = format!(
            "ssl_certificate node.pem; ssl_certificate_key node.key; location / {{ proxy_pass http://{node}; }}"
        );
        Self::nginx_after(certificates, "ssl", &directives)
    }

    fn nginx_after(preparation: &str, listen: &str, directives: &str) -> Self {
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|kind| format!("{kind}_temp_path .;"))
            .concat();
        let script = format!(
            r#"{preparation}
            echo 'daemon off; master_process off; pid pid; events {{}} http {{ {temporary}
              log_format short "$request_method $request_uri $status $body_bytes_sent$http_cookie$http_authorization";
              server {{ listen '$AT' {listen}; root files; access_log access.log short; {directives} }} }}' >nginx.conf
            exec nginx -p "$ROOT" -c nginx.conf -e stderr"#
        );
        Self::start(&script, IN_DIRECTORY)
    }

    /// Python's web server, which needs no installation. It supports no ranges.
    pub(crate) fn plain() -> Self {
        Self::start(
            "exec python3 -m http.server --bind ${AT%:*} --directory files ${AT#*:}",
            IN_DIRECTORY,
        )
    }

    /// A proxy for the loopback interface, which alone knows the name `node.test`. Started by root, it writes its log as another user.
    pub(crate) fn squid() -> Self {
        Self::start(
            r#"chmod 711 .; install -m 666 /dev/null access.log; install -m 644 <(echo 127.0.0.1 node.test) hosts
            printf '%s\n' "http_port $AT" 'http_access allow to_localhost' 'cache deny all' 'pid_filename none' 'cache_log /dev/null' \
              'pinger_enable off' 'netdb_filename none' 'visible_hostname proxy' 'dns_nameservers 127.0.0.1' \
              'logformat short %rm %>Hs' "hosts_file $ROOT/hosts" "access_log stdio:$ROOT/access.log short" >squid.conf
            exec squid -N -d 1 -n "test$$" -f "$ROOT/squid.conf""#,
            "",
        )
    }

    fn bucket(script: &str) -> Self {
        Self::start(
            script,
            r#"DEST=s3://club; export AWS_ENDPOINT_URL=http://$AT
            s3() {
              curl -fsS --retry 20 --retry-delay 1 --aws-sigv4 aws:amz:us-east-1:s3 -u tester:password \
                -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@"
            }
            put() { s3 -T "$2" "$URL/$1"; }; delete() { s3 -X DELETE "$URL/$1"; }"#,
        )
    }

    pub(crate) fn minio() -> Self {
        let host = Self::bucket(
            "export MINIO_ROOT_USER=tester MINIO_ROOT_PASSWORD=password MINIO_UPDATE=off MINIO_BROWSER=off
             exec minio server --address $AT objects",
        );
        let policy = serde_json::json!({ "Version": "2012-10-17", "Statement": [
            { "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::club/*" },
        ]});
        let mut shell = Command::new("bash");
        shell
            .arg("-ec")
            .arg(format!("{}; s3 -X PUT $URL; s3 -X PUT -d '{policy}' $URL?policy=", host.prelude));
        run_required(shell, "curl");
        host
    }

    /// A bucket that ignores the conditions of writes.
    pub(crate) fn rclone() -> Self {
        Self::bucket("exec rclone serve s3 --addr $AT --auth-key tester,password files")
    }

    /// Stops the server's process, so that its connections stay unanswered.
    pub(crate) fn freeze(&self) {
        let mut kill = Command::new("bash");
        kill.arg("-c").arg(format!("kill -STOP {}", self.process.id()));
        assert!(kill.status().unwrap().success());
    }

    pub(crate) fn log(&self, name: &str) -> String {
        fs::read_to_string(self.directory.path().join(name)).unwrap_or_default()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
