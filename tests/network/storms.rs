//! Tests of nodes under adverse conditions: the network splits and heals, and nodes are killed at
//! arbitrary times.

use std::{
    process::{Command, Stdio},
    sync::atomic::{AtomicUsize, Ordering},
    thread,
    time::Duration,
};

use tests::machine::Machine;

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

/// Number of times that the node is killed.
const KILLS: u64 = 50;

/// Returns a pseudorandom number that depends only on `n`.
fn spread(n: u64) -> u64 {
    n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32
}

/// A node is killed at arbitrary times while downloading an archive and receiving statements. It
/// loses no data and needs no manual repair.
#[test]
#[ignore = "run `.ci/test tests/attacks`"]
fn repeated_kills_lose_no_data() {
    let [alice, bob] = [(); 2].map(|()| Machine::new(ASSIZE));
    let mut dave = Machine::new(ASSIZE);
    for builder in [&alice, &bob] {
        builder.sandbox.build("large");
    }
    let [alice, bob] = [alice, bob].map(Machine::start);
    for (name, builder) in [("alice", &alice), ("bob", &bob)] {
        dave.trust(name, builder);
        dave.sandbox.ok(["peer", "add", &builder.address]);
    }
    dave.sandbox.configure("{ policy: { rule: { atLeast: 2, of: ['alice', 'bob'] } } }");
    let mut fetched = 0;
    let mut packages = ["a", "b", "c"].into_iter();
    for n in 0..KILLS {
        dave = dave.start();
        let mut fetch = dave.sandbox.command(["fetch", "large", "--wait", "60"]);
        let mut fetch =
            fetch.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts");
        if n % 15 == 7
            && let Some(package) = packages.next()
        {
            // New statements arrive during the download.
            alice.sandbox.build(package);
            bob.sandbox.build(package);
        }
        thread::sleep(Duration::from_millis(spread(n) % 250));
        dave.kill();
        // The download may already have succeeded, or it may have failed because the node was
        // killed.
        let _ = fetch.kill();
        fetched += u32::from(fetch.wait().expect("it ran").success());
        if n % 10 == 9 {
            // Delete the archive if it is complete, so that there is something to download again.
            // Partial downloads are kept.
            dave.sandbox.ok(["store", "gc"]);
        }
    }
    let dave = dave.start();
    dave.sandbox.ok(["fetch", "large"]);
    ["a", "b", "c"].iter().for_each(|package| _ = dave.wait_for_verdict(package, 0));
    dave.sandbox.ok(["store", "verify"]);
    let partial = dave.sandbox.home().join("partial");
    assert_eq!(
        std::fs::read_dir(partial).map_or(0, Iterator::count),
        0,
        "no partial downloads are left"
    );
    eprintln!("{fetched} of {KILLS} downloads finished before the kill");
}

/// The hosts of a virtual network. Each host has its own public address, and all of them are
/// connected to the same bridge.
struct Hosts {
    names: Vec<String>,
    switch: String,
}

impl Hosts {
    /// Creates a virtual network. Returns `None` if that is not permitted on this machine, for
    /// example because the test is not running as root.
    fn new(count: usize) -> Option<Self> {
        static NETWORKS: AtomicUsize = AtomicUsize::new(0);
        let id = format!("az{}n{}", std::process::id(), NETWORKS.fetch_add(1, Ordering::Relaxed));
        let hosts = Self {
            names: (1..=count).map(|n| format!("{id}h{n}")).collect(),
            switch: format!("{id}s"),
        };
        let create = || -> Option<()> {
            let switch = &hosts.switch;
            ip(&["netns", "add", switch])?;
            for bridge in ["one", "two"] {
                ip(&["-n", switch, "link", "add", bridge, "type", "bridge"])?;
                ip(&["-n", switch, "link", "set", bridge, "up"])?;
            }
            for (n, name) in hosts.names.iter().enumerate() {
                let n = n + 1;
                let port = format!("port{n}");
                ip(&["netns", "add", name])?;
                ip(&[
                    "-n", switch, "link", "add", &port, "type", "veth", "peer", "name", "eth0",
                    "netns", name,
                ])?;
                ip(&["-n", switch, "link", "set", &port, "master", "one", "up"])?;
                ip(&["-n", name, "address", "add", &format!("203.0.113.{n}/24"), "dev", "eth0"])?;
                ip(&["-n", name, "link", "set", "eth0", "up"])?;
                ip(&["-n", name, "link", "set", "lo", "up"])?;
                // Add delay and packet loss, if the kernel supports them.
                let slow = [
                    "tc", "qdisc", "add", "dev", "eth0", "root", "netem", "delay", "50ms", "loss",
                    "2%",
                ];
                if ip(&[&["netns", "exec", name][..], &slow[..]].concat()).is_none() {
                    eprintln!("this kernel has no netem: no delay, no loss");
                }
            }
            Some(())
        };
        create().map(|()| hosts)
    }

    /// Connects host `n` to one of the two bridges, which are not connected to each other.
    fn plug(&self, n: usize, bridge: &str) {
        ip(&["-n", &self.switch, "link", "set", &format!("port{n}"), "master", bridge])
            .expect("a port");
    }
}

/// A host in a private network. The host is deleted when this value is dropped.
struct PrivateHost(String);

impl Drop for PrivateHost {
    fn drop(&mut self) {
        let _ = ip(&["netns", "delete", &self.0]);
    }
}

impl Hosts {
    /// Adds a host to the private network of host `n`, which acts as the new host's router.
    /// Outgoing packets carry the router's address, and only responses can enter the private
    /// network. Returns `None` if the kernel or the machine does not support address translation.
    fn add_private_host(&self, n: usize) -> Option<PrivateHost> {
        let router = &self.names[n - 1];
        let private_host = PrivateHost(format!("{router}h"));
        ip(&["netns", "add", &private_host.0])?;
        ip(&[
            "-n",
            router,
            "link",
            "add",
            "eth1",
            "type",
            "veth",
            "peer",
            "name",
            "eth0",
            "netns",
            &private_host.0,
        ])?;
        ip(&["-n", router, "address", "add", "192.168.7.1/24", "dev", "eth1"])?;
        ip(&["-n", router, "link", "set", "eth1", "up"])?;
        ip(&["-n", &private_host.0, "address", "add", "192.168.7.2/24", "dev", "eth0"])?;
        ip(&["-n", &private_host.0, "link", "set", "eth0", "up"])?;
        ip(&["-n", &private_host.0, "link", "set", "lo", "up"])?;
        ip(&["-n", &private_host.0, "route", "add", "default", "via", "192.168.7.1"])?;
        let on_router = |command: &[&str]| ip(&[&["netns", "exec", router][..], command].concat());
        on_router(&["sysctl", "-q", "-w", "net.ipv4.ip_forward=1"])?;
        on_router(&["nft", "add table ip router"])?;
        on_router(&[
            "nft",
            "add chain ip router out { type nat hook postrouting priority 100 ; }",
        ])?;
        on_router(&["nft", "add rule ip router out oifname eth0 masquerade"])?;
        // Drop packets for new connections instead of rejecting them, because a rejection would
        // abort the attempt to establish a direct connection.
        for hook in ["input", "forward"] {
            let chain =
                format!("add chain ip router {hook} {{ type filter hook {hook} priority 0 ; }}");
            on_router(&["nft", &chain])?;
            let rule = format!("add rule ip router {hook} iifname eth0 ct state new drop");
            on_router(&["nft", &rule])?;
        }
        Some(private_host)
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        self.names.iter().chain([&self.switch]).for_each(|name| _ = ip(&["netns", "delete", name]));
    }
}

fn ip(args: &[&str]) -> Option<()> {
    let mut command = Command::new("ip");
    let done = command.args(args).stdout(Stdio::null()).stderr(Stdio::null()).status().ok()?;
    done.success().then_some(())
}

/// The network splits into two halves, and statements are signed in each half. After the network
/// heals, all nodes have all statements. Without network namespaces, the nodes in one half are
/// suspended instead.
#[test]
#[ignore = "run `.ci/test tests/attacks`"]
fn healed_network_delivers_all_statements() {
    let hosts = Hosts::new(4);
    if hosts.is_none() {
        tests::skip("splitting a network needs root, so nodes are only suspended");
    }
    let mut machines: Vec<_> = (1..=4)
        .map(|n| match &hosts {
            Some(hosts) => Machine::new(ASSIZE)
                .in_namespace(&hosts.names[n - 1], &format!("/ip4/203.0.113.{n}/tcp/4720")),
            None => Machine::new(ASSIZE),
        })
        .collect();
    for machine in &machines {
        machine.sandbox.ok(["key", "show"]);
    }
    machines = machines.into_iter().map(Machine::start).collect();
    let names = ["alice", "bob", "carol", "dave"];
    for (n, one) in machines.iter().enumerate() {
        for (index, other) in machines.iter().enumerate().filter(|(index, _)| *index != n) {
            one.trust(names[index], other);
            if index < n {
                one.sandbox.ok(["peer", "add", &other.address]);
            }
        }
        let others: Vec<_> = names
            .iter()
            .enumerate()
            .filter(|(index, _)| *index != n)
            .map(|(_, name)| name)
            .collect();
        one.sandbox
            .configure(&format!("{{ policy: {{ rule: {{ atLeast: 1, of: {others:?} }} }} }}"));
    }
    machines[0].sandbox.build("a");
    machines[1..].iter().for_each(|machine| _ = machine.wait_for_verdict("a", 0));
    // Alice and Bob are in one half, Carol and Dave in the other.
    let set_split = |stop: bool| {
        for (n, machine) in machines.iter().enumerate().skip(2) {
            match &hosts {
                Some(hosts) => hosts.plug(n + 1, if stop { "two" } else { "one" }),
                None => {
                    use rustix::process::{Pid, Signal, kill_process};
                    let pid = Pid::from_child(machine.running.as_ref().expect("the node runs"));
                    kill_process(pid, if stop { Signal::STOP } else { Signal::CONT })
                        .expect("the node runs");
                }
            }
        }
    };
    set_split(true);
    machines[0].sandbox.build("b");
    machines[1].wait_for_verdict("b", 0);
    if hosts.is_some() {
        machines[2].sandbox.build("c");
        machines[3].wait_for_verdict("c", 0);
        let output = machines[3].sandbox.run(["fetch", "b", "--wait", "2"]);
        assert_eq!(output.code, 10, "{}", output.err);
    }
    set_split(false);
    machines[2..].iter().for_each(|machine| _ = machine.wait_for_verdict("b", 0));
    machines[3].sandbox.ok(["fetch", "b"]);
    if hosts.is_some() {
        machines[..2].iter().for_each(|machine| _ = machine.wait_for_verdict("c", 0));
    }
}

/// A node notices that other nodes cannot reach it. They then connect to it through a relay. The
/// test needs network namespaces.
#[test]
#[ignore = "run `.ci/test tests/attacks`"]
fn unreachable_node_is_reached_through_relay() {
    let Some(hosts) = Hosts::new(3) else {
        return tests::skip("network namespaces need root");
    };
    let listen = "/ip4/203.0.113.1/tcp/4720";
    let hub = Machine::new(ASSIZE).in_namespace(&hosts.names[0], listen);
    hub.sandbox.configure(&format!("{{ network: {{ external: ['{listen}'] }} }}"));
    let hub = hub.start();
    // No other host has a route to Alice's address. Alice cannot connect to Dave either, so they
    // fail to establish a direct connection.
    ip(&["-n", &hosts.names[1], "address", "add", "198.51.100.2/32", "dev", "lo"])
        .expect("an address");
    ip(&["-n", &hosts.names[1], "route", "add", "blackhole", "203.0.113.3/32"]).expect("a route");
    let alice = Machine::new(ASSIZE).in_namespace(&hosts.names[1], "/ip4/198.51.100.2/tcp/4720");
    alice.sandbox.ok(["key", "show"]);
    alice.sandbox.ok(["peer", "add", &hub.address]);
    let alice = alice.start();
    while alice.wait_for_event("reachable")["reachable"]["is"] != "relayed" {}
    let dave = Machine::new(ASSIZE).in_namespace(&hosts.names[2], "/ip4/203.0.113.3/tcp/4720");
    dave.trust("alice", &alice);
    dave.sandbox.configure("{ policy: 'one' }");
    dave.sandbox.ok(["peer", "add", &hub.address]);
    let dave = dave.start();
    let nar = alice.sandbox.build("a");
    dave.wait_for_verdict("a", 0);
    dave.assert_fetches("a", &nar);
    assert_eq!(hub.sandbox.json(&["store", "df"])["archives"]["files"], 0);
    let peers = dave.sandbox.json(&["node", "status"])["peers"].clone();
    let addresses =
        peers.as_object().expect("peers").values().filter_map(serde_json::Value::as_str);
    assert!(addresses.into_iter().any(|address| address.contains("p2p-circuit")), "{peers}");
}

/// Two nodes, each behind a router that blocks new connections, connect directly with the help of a
/// third node. The two nodes then exchange an archive that is too large for a relayed connection.
/// The test needs network namespaces and address translation in the kernel.
#[test]
#[ignore = "run `.ci/test tests/attacks`"]
fn nodes_behind_routers_connect_directly() {
    let Some(hosts) = Hosts::new(3) else {
        return tests::skip("network namespaces need root");
    };
    let mut nft = Command::new("nft");
    nft.arg("--version");
    tests::run_required(nft, "nft (Debian: nftables)");
    let private_hosts = [2, 3].map(|n| hosts.add_private_host(n));
    let [Some(one), Some(two)] = &private_hosts else {
        return tests::skip("the kernel does not translate addresses");
    };
    let listen = "/ip4/203.0.113.1/tcp/4720";
    let hub = Machine::new(ASSIZE).in_namespace(&hosts.names[0], listen);
    hub.sandbox.configure(&format!("{{ network: {{ external: ['{listen}'] }} }}"));
    let hub = hub.start();
    let [alice, dave] = [one, two].map(|private_host| {
        let machine =
            Machine::new(ASSIZE).in_namespace(&private_host.0, "/ip4/192.168.7.2/tcp/4720");
        machine.sandbox.ok(["key", "show"]);
        machine.sandbox.ok(["peer", "add", &hub.address]);
        machine
    });
    let alice = alice.start();
    while alice.wait_for_event("reachable")["reachable"]["is"] != "relayed" {}
    dave.trust("alice", &alice);
    dave.sandbox.configure("{ policy: 'one' }");
    let dave = dave.start();
    let nar = alice.sandbox.build("large");
    dave.wait_for_verdict("large", 0);
    dave.assert_fetches("large", &nar);
    assert_eq!(hub.sandbox.json(&["store", "df"])["archives"]["files"], 0);
    let peers = dave.sandbox.json(&["node", "status"])["peers"].clone();
    let id = alice.address.rsplit('/').next().expect("an id");
    let address = peers[id].as_str().unwrap_or_default();
    assert!(
        address.starts_with("/ip4/203.0.113.2/") && !address.contains("p2p-circuit"),
        "{peers}"
    );
}
