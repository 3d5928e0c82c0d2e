//! The contracts about processes, which are the same on every system. Linux also runs the
//! watchdogs that the others need.

use std::{
    assert_matches, env,
    hint::black_box,
    io::{self, Read as _},
    process::{Command, Stdio},
    thread,
    time::Duration,
};

use platform::{
    process::{self, Death},
    watchdog,
};

/// Returns a command that starts this test program in a role.
fn own(role: &str) -> Command {
    let mut command = Command::new(env::current_exe().unwrap());
    command.env("ROLE", role).stdout(Stdio::piped()).stderr(Stdio::null());
    command
}

fn play(role: &str) {
    match role.split_once(' ').unwrap() {
        ("memory", how) => {
            if how == "watchdog" {
                watchdog::limit_memory(
                    64 << 20,
                    platform::usage::anonymous_memory,
                    process::kill_self,
                )
            } else {
                process::limit_self(64 << 20)
            }
            black_box(vec![1u8; 256 << 20].leak());
        }
        ("cpu", _) => {
            process::limit_self(1 << 30);
            process::limit_cpu(1);
            (0..1u64 << 36).for_each(|n| _ = black_box(n));
        }
        ("parent", how) => {
            #[allow(clippy::zombie_processes, reason = "the child must outlive this process")]
            let mut child = own(&format!("child {how}")).stderr(io::stdout()).spawn().unwrap();
            return child.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        }
        (_, "watchdog") => watchdog::die_with_parent(process::parent_id, process::kill_self),
        (_, "system") => process::die_with_parent(),
        _ => {}
    }
    println!();
    thread::sleep(Duration::from_secs(30));
    eprintln!("survived");
}

fn main() {
    if let Ok(role) = env::var("ROLE") {
        return play(&role);
    }
    let death =
        |role: &str| process::death(own(role).output().unwrap().status).map(|(cause, _)| cause);
    assert_eq!(death("cpu system"), Some(Death::TimeUp));
    for how in ["system", "watchdog"] {
        assert_matches!(
            death(&format!("memory {how}")),
            Some(Death::Killed | Death::Aborted),
            "{how}"
        );
        let orphaned = own(&format!("parent {how}")).output().unwrap();
        assert!(orphaned.status.success() && orphaned.stdout.is_empty(), "{how}");
    }
    let mut parent = process::spawn_apart(&mut own("parent careless")).unwrap();
    while !process::has_exited(&parent).unwrap() {
        thread::yield_now();
    }
    assert!(process::kill_tree(&mut parent).unwrap().success());
    assert_eq!(io::read_to_string(parent.stdout.unwrap()).unwrap(), "");
    let boot = platform::host::boot_id().unwrap();
    assert!(boot.replace('-', "").len() == 32 && platform::host::boot_id() == Some(boot));
    println!("the contracts about processes hold");
}
