# shellcheck shell=bash disable=SC2016

contract() {
  remote alice both
  right alice both; lacks built
  head -c 9000000 /dev/urandom >data
  remote alice large
  says 100 alice build fails; has /in/absent; lacks 'building here'
  says 0 alice log fails; has /in/absent
  says 100 alice build invalid; has '`/in/tool` cannot be used'
  echo '+ { limits: { seconds: 2 } }' >>alice/config.jsonnet
  says 101 alice build endless; has 'timed out after 2 s'
}

without_cluster() {
  echo {} >alice/config.jsonnet
  contract
}

with_buildgrid() {
  remote alice a; has 'built a on the cluster (worker'
  use bob
  remote bob a; has "in the cluster's cache"
  contract
}

with_justbuild() {
  remote alice a; has 'built a on the cluster'
  contract
}

travel_once() {
  proxy
  export PORT=$PROXY
  use alice; remote alice many
  use bob; remote bob both
  has_lines 1 <(awk '/Write/ && $2 > 1000000' access.log)
  gated carol dave
  remote carol many
  remote dave both
  has_lines 1 "$RUN/compiled"
  has_lines 16 "$RUN/built"
}

certificate() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" \
    -keyout "$1.key" -out "$1.pem" "${@:2}"
}

certificates_and_tokens() {
  certificate ca
  for side in server client; do
    certificate $side -CA ca.pem -CAkey ca.key -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:false
  done
  proxy ssl 'ssl_certificate server.pem; ssl_certificate_key server.key; ssl_client_certificate ca.pem;
    ssl_verify_client optional; if ($ssl_client_verify != SUCCESS) { return 403; }
    if ($http_x_token != secret) { return 401; }'
  url="url: 'grpcs://127.0.0.1:$PROXY'," ca="ca: '$PWD/ca.pem'," token="headersFile: '$PWD/headers',"
  client="certificate: '$PWD/client.pem', key: '$PWD/client.key',"
  printf '\357\273\277# The token\r\n\r\nX-Token: secret \r\n' >headers
  use alice "$url $ca $client $token"; remote alice a
  use bob "$url $ca $client"; right bob a; has 401; has 'built a here'
  use carol "$url $ca $token"; right carol a; has 403
  use dave "$url $client $token"; right dave a; has 'invalid peer certificate'
  echo secret >headers
  says 3 alice build b; has 'line 1 of'; lacks secret
}

unsafe_settings() {
  refuses() { use alice "$1"; says 3 alice build a; has "$2"; }
  refuses 'mine: false' 'mine: true'
  refuses "url: 'grpc://cluster.invalid'" 'only for loopback'
  refuses "url: 'https://cluster.invalid'" grpcs://HOST
  refuses 'sample: 5' 'between 0 and 1'
  refuses 'jobs: 0' nonzero
  refuses "ca: 'ca.pem'" absolute
  refuses 'workers: 1' 'unknown field'
}

rust_and_c() {
  (cd one && cargo generate-lockfile)
  alice add packages builtin
  use alice
  says 0 alice build one two; lacks ' here'; has 'built one on the cluster'; has 'built two on the cluster'
  grep ^nar: said >hashes
  says 0 alice run one; has 'Rust 42'
  says 0 alice run two; has 'C++ 42'
  alice build one two --no-substitute | cmp hashes
}

# usage: scripts STORE
scripts() {
  alice add packages builtin
  use alice
  export ASSIZE_HOME=$1
  assize build --builtin figlet sh.inputs.shell
  install -D alice/config.jsonnet config/assize/config.jsonnet
  sed -i "s/TIME/$(date +%s)/" build.jsonnet
  XDG_CONFIG_HOME=$PWD/config says 0 assize build a; has 'built a on the cluster'
  assize build a --no-substitute | cmp <(grep ^nar: said)
}
