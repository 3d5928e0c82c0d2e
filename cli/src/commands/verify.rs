//! `assize verify`: checks a release, or a file against its source.

mod answers;
mod file;

use std::{collections::BTreeSet, io::Read as _, path::Path, process::ExitCode};

use node::{
    eval::Mode,
    machine::{
        Call, Error, Found,
        package_name::PackageName,
        release::{
            by_name::OpenedRelease,
            verifying::{self, Basis},
        },
    },
    release::{Judged, ReleaseFile},
};
use protocol::evidence::Evidence;
use report::{
    bases,
    exit::{CliError, Code},
    output::{self, Style, hint},
    policy::read_policy,
    releases,
};
use serde_json::json;
use trust::{date::Day, verdict::Outcome};

use crate::context::Context;

/// The first bytes of a release file, which is an archive.
const RELEASE_START: [u8; 19] = *b"\x0d\0\0\0\0\0\0\0nix-archive";

/// Check a file against its source, or a signed release against its votes
///
/// For a module, a bundle, an npm tarball, a directory or a SHA-256, gets the outputs of its source
/// from votes, or else builds them. A source without a build file gets that of `assize init`.
/// Nothing in the source runs outside the sandbox. Lists each input that is neither source text,
/// toolchain nor locked dependency. Exits with 0 if the bytes are equal. If they differ, shows how,
/// and exits with 102. Any other code means that the file could not be checked, or fails `--policy`.
///
/// For a signed release, evaluates its sources, and applies your policy to every step of the build. Builds
/// nothing. A release file is checked without network access. Exits with 0 if the release is
/// accepted, with 10 if votes are missing, and with 11 if builders disagree.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize verify lua.assize", "assize verify self/lua"))]
pub(crate) struct Verify {
    /// Built file or directory, its archive or SHA-256, a release file, or the name of a signed release
    #[arg(value_name = "FILE|PUBLISHER/NAME")]
    release: String,

    #[command(flatten)]
    file: file::FileArgs,

    /// Use another policy: a preset such as `one`, a rule such as `2 of alice,bob`, or a JSON file
    #[arg(long, value_name = "POLICY")]
    policy: Option<String>,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Verify {
    /// Returns `true` if the argument is a built file. No file can pose as a known publisher's release.
    fn is_built_file(&self, call: &Call, package: &PackageName) -> bool {
        let path = Path::new(&self.release);
        let is_release = match package {
            PackageName::ReleaseFile(_) => true,
            PackageName::Release(reference) => call.find_attester(&reference.publisher).is_ok(),
            PackageName::Attribute(_) | PackageName::Link(_) => false,
        };
        let is_archive = || {
            let mut start = [0; RELEASE_START.len()];
            std::fs::File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok()
                && start == RELEASE_START
        };
        let is_path = self.release.ends_with(".wasm")
            || path.is_dir()
            || verifying::parse_digest(&self.release).is_some()
            || !path.exists() && path.parent().is_some_and(Path::is_dir);
        self.file != Default::default()
            || (if path.is_file() { !is_archive() } else { is_path }) && !is_release
    }

    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let policy = self.policy.as_deref().map(read_policy).transpose()?;
        let package = PackageName::parse(&self.release, None).map_err(Error::from)?;
        let call = context.call();
        if self.is_built_file(&call, &package) {
            let call = call.with_policy(policy);
            return self.file.run(context, &call, self.release.as_ref());
        }
        if matches!(package, PackageName::Link(_)) && policy.is_none() {
            context.tell("note: with a link, the vote of its author suffices");
        }
        let OpenedRelease { call, found } = match call.open_release(&package)? {
            Some(release) => release,
            // A release file can have any name.
            None => OpenedRelease { found: call.open_release_file(self.release.as_ref())?, call },
        };
        let evaluation = call.evaluate_release(&found, Mode::Build)?;
        let call = call.with_binding_policy(policy.is_some());
        let judged = call.judge_release(&found, &call.machine.store()?, &evaluation, policy)?;
        let basis = verifying::release_basis(&call, &found, &evaluation, &judged)?;
        print_verification(context, &found, &judged, &basis)?;
        if judged.resolution.is_complete() {
            return Ok(ExitCode::SUCCESS);
        }
        if self.policy.is_none() {
            let release = node::shell::quote(&self.release);
            context.tell(&hint(&format!(
                "`assize install {release}` builds the missing steps on this machine"
            )));
        }
        Ok(refusal(&judged).into())
    }
}

/// Returns the exit code for a package with steps that the policy does not accept.
fn refusal(judged: &Judged) -> Code {
    let mut open = judged.resolution.executable_nodes().filter_map(|node| node.state.verdict());
    if open.any(|verdict| verdict.outcome == Outcome::Disputed) {
        Code::Disputed
    } else {
        Code::Pending
    }
}

fn print_verification(
    context: &Context,
    found: &Found,
    judged: &Judged,
    basis: &Basis,
) -> Result<(), CliError> {
    let statement = found.published.signed.statement();
    let accepted = judged.resolution.is_complete();
    let sums = found.file.as_ref().map(ReleaseFile::sums);
    let keys: BTreeSet<_> =
        found.file.iter().flat_map(|file| &file.evidence).map(Evidence::attester).collect();
    if context.json {
        let data = json!({
            "publisher": found.publisher, "key": statement.attester, "time": statement.time,
            "release": found.release(), "accepted": accepted, "sha256sums": sums, "keys": keys,
            "reproducedBy": judged.reproducers.keys().collect::<Vec<_>>(),
            "inputs": basis.inputs, "uncompiled": basis.uncompiled, "fromSource": basis.is_from_source,
            "prebuiltFiles": basis.prebuilt,
        });
        return Ok(output::json("release", &data)?);
    }
    let mut lines = vec![
        format!("{}, published on {}", found.label(), Day::from_time(statement.time)),
        format!("key     {}", statement.attester),
        format!("source  {}", found.release().source.nar),
        format!("output  {}", found.package()?.output.nar),
    ];
    lines.extend(sums.iter().flat_map(|sums| sums.lines()).map(|line| format!("sha256  {line}")));
    lines.extend(bases::lines(basis));
    lines.push(bases::reproduced_by(judged, basis));
    lines.extend(releases::objections(judged));
    lines.push(if accepted {
        Style::Good.paint("✔ accepted")
    } else {
        Style::Busy.paint("not accepted")
    });
    Ok(lines.iter().try_for_each(|line| output::say(line))?)
}
