//! Estimates the progress of a compiler process, because wasmtime does not report progress.
//!
//! The estimate compares the process's CPU time with the code size, so it is independent of core
//! count and system load.

use std::{convert::Infallible, time::Duration};

use wasmparser::{Parser, Payload};

use super::engine::Tier;

/// Interval between estimates.
const ESTIMATE_INTERVAL: Duration = Duration::from_millis(250);

/// Typical number of code bytes compiled per millisecond of CPU time. Compiling
/// clang's 66 MB of code takes 60 to 110 s.
const BYTES_PER_MILLISECOND: u64 = 700;

/// Factor by which the baseline compiler is faster.
const BASELINE_SPEEDUP: u64 = 5;

/// Calls `progress` whenever the estimated percentage increases.
pub(super) async fn report(
    pid: Option<u32>,
    wasm: &[u8],
    tier: Tier,
    mut progress: impl FnMut(u8),
) -> Infallible {
    let mut sections = Parser::new(0).parse_all(wasm).map_while(Result::ok);
    let code = sections.find_map(|section| match section {
        Payload::CodeSectionStart { size, .. } => Some(u64::from(size)),
        _ => None,
    });
    let speed = if tier == Tier::Baseline { BASELINE_SPEEDUP } else { 1 };
    let expected = 1 + code.unwrap_or(0) / (speed * BYTES_PER_MILLISECOND);
    let mut reported = 0;
    loop {
        tokio::time::sleep(ESTIMATE_INTERVAL).await;
        let used = pid.and_then(platform::usage::cpu_time).unwrap_or_default();
        let percent = percent(used.as_millis() as u64, expected);
        if percent > reported {
            reported = percent;
            progress(percent);
        }
    }
}

/// Returns a percentage below 100. Above 70, the value rises more slowly, in case this machine
/// takes longer than expected.
fn percent(used: u64, expected: u64) -> u8 {
    match used.saturating_mul(100) / expected {
        linear @ ..=70 => linear as u8,
        linear => 99 - (29 * 30 / (linear - 40)) as u8,
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn slow_compiler_approaches_the_end() {
        let percents = [0, 35, 70, 71, 100, 200, u64::MAX].map(|used| percent(used, 100));
        assert_eq!(percents, [0, 35, 70, 71, 85, 94, 99]);
    }

    #[tokio::test]
    async fn busy_process_makes_progress() {
        let mut shell = tokio::process::Command::new("sh");
        let busy = shell.args(["-c", "while :; do :; done"]).kill_on_drop(true).spawn().unwrap();
        let (sender, mut percents) = tokio::sync::mpsc::unbounded_channel();
        // A module whose code section declares 128 MiB.
        let wasm = b"\0asm\x01\0\0\0\x03\x01\0\x0a\x80\x80\x80\x40\0";
        tokio::spawn(report(busy.id(), wasm, Tier::Optimized, move |percent| {
            _ = sender.send(percent)
        }));
        let first = tokio::time::timeout(Duration::from_secs(600), percents.recv()).await;
        assert_matches!(first, Ok(Some(1..50)));
    }
}
