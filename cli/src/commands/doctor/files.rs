//! Reads the files and settings that other commands need, with the functions that they use.

use std::{
    net::{TcpListener, UdpSocket},
    path::Path,
};

use node::{
    eval::{BUILD_FILE, Mode},
    machine::{Call, Error, Project, ProjectError},
    net::peers::PeersFile,
};
use report::{
    exit::{CliError, Code},
    output::count,
};

use super::{Check, State};
use crate::context::Context;

/// Checks one file or setting. Returns its finding, or `None` if there is nothing to say.
type Probe = fn(&Call) -> Result<Option<String>, CliError>;

const PROBES: [(&str, Probe); 12] = [
    ("roster", roster),
    ("group", group),
    ("policy", policy),
    ("peers", peers),
    ("node key", node_key),
    ("proxy", proxy),
    ("executor", executor),
    ("watch", watch),
    ("ports", ports),
    ("programs", programs),
    ("launchers", launchers),
    ("project", project),
];

pub(super) fn checks(context: &Context) -> Vec<Check> {
    let call = context.call().within_store();
    // One broken file makes several probes fail.
    let mut reported = Vec::from_iter(
        [call.machine.config().err(), call.machine.store().err()]
            .into_iter()
            .flatten()
            .map(|error| CliError::from(error).summary().0),
    );
    let check = |(name, probe): (_, Probe)| match probe(&call) {
        Ok(found) => found.map(|text| Check::good(name, text)),
        Err(error) => {
            let (found, hint) = error.summary();
            if reported.contains(&found) {
                return None;
            }
            reported.push(found.clone());
            // Assize itself works in spite of these faults.
            let state = if ["project", "watch", "launchers"].contains(&name) {
                State::Warning
            } else {
                State::Bad
            };
            Some(Check::problem(state, name, found, hint.unwrap_or("repair or remove the file")))
        }
    };
    PROBES.into_iter().filter_map(check).collect()
}

fn roster(call: &Call) -> Result<Option<String>, CliError> {
    let own = call.machine.roster().read()?.len();
    // The next check reports a damaged group.
    Ok(Some(match call.machine.group().ok().flatten() {
        Some(group) if own == 0 => count(group.members().len(), "member"),
        Some(group) => {
            format!("{}, and {}", count(group.members().len(), "member"), count(own, "own builder"))
        }
        None => count(own, "builder"),
    }))
}

fn group(call: &Call) -> Result<Option<String>, CliError> {
    let Some(group) = call.machine.group()? else { return Ok(None) };
    group.check_expiry(node::attest::now()).map_err(Error::from)?;
    call.machine.group_files().open_change()?;
    Ok(Some(group.terms().name.to_string()))
}

fn policy(call: &Call) -> Result<Option<String>, CliError> {
    Ok(call.compiled_policy()?.package_policies().next().map(|part| part.rule().to_string()))
}

fn peers(call: &Call) -> Result<Option<String>, CliError> {
    let listed = PeersFile::new(call.machine.home()).read()?.peers.len();
    if let Ok(node) = node::control::NodeClient::connect(call.machine.home())
        && let Ok(status) = call.block_on(async move { node.status().await })?
    {
        return Ok(Some(format!("{} connected", status.peers.len())));
    }

    // The nodes of a group are not in that list.
    let has_group = call.machine.group_file().path().exists();
    Ok((listed > 0 || !has_group).then(|| count(listed, "peer")))
}

fn node_key(call: &Call) -> Result<Option<String>, CliError> {
    let keys = call.machine.keys();
    // Reading a missing key would create it.
    if keys.node_path().exists() {
        keys.node()?;
    }
    Ok(None)
}

fn proxy(_: &Call) -> Result<Option<String>, CliError> {
    node::fetch::check_proxies().map_err(|error| Error::Fetch(error.into()))?;
    Ok(None)
}

fn executor(call: &Call) -> Result<Option<String>, CliError> {
    call.check_helpers()?;
    Ok(None)
}

fn watch(call: &Call) -> Result<Option<String>, CliError> {
    match call.unknown_watched()?.first() {
        Some(name) => {
            Err(CliError::new(Code::NotFound, format!("unknown builder or group `{name}`"))
                .hint("add it with `assize trust add`, or remove it from `watch.builders`"))
        }
        None => Ok(None),
    }
}

fn programs(call: &Call) -> Result<Option<String>, CliError> {
    let store = call.machine.store()?;
    let profile = call.machine.profile()?;
    let programs = profile.programs()?;
    for (name, program) in &programs {
        profile.allowed(name, program)?;
        if store.contains(&program.nar) && store.open_nar(&program.nar).is_err() {
            return Err(CliError::new(Code::Failed, format!("the archive of `{name}` is damaged"))
                .hint("run `assize store verify`"));
        }
        if !store.contains(&program.nar)
            || !profile.bin().join(node::shell::executable_name(name.as_str())).exists()
        {
            return Err(CliError::new(Code::Failed, format!("files of `{name}` are missing"))
                .hint(format!("run `assize upgrade {name}`")));
        }
    }
    Ok(Some(format!("{} installed", programs.len())))
}

fn launchers(call: &Call) -> Result<Option<String>, CliError> {
    let profile = call.machine.profile()?;
    match profile.programs()?.keys().find(|name| !profile.has_launcher(name)) {
        Some(name) => {
            Err(CliError::new(Code::Failed, format!("the command `{name}` cannot start Assize"))
                .hint(format!("run `assize upgrade {name}`")))
        }
        None => Ok(None),
    }
}

fn ports(call: &Call) -> Result<Option<String>, CliError> {
    if node::net::control::NodeClient::connect(call.machine.home()).is_ok() {
        return Ok(None);
    }
    for address in call.machine.config()?.network.listen.iter().flatten().map(ToString::to_string) {
        let ["", "ip4" | "ip6", host, kind, port, ..] = Vec::from_iter(address.split('/'))[..]
        else {
            continue;
        };
        let Ok(port @ 1..) = port.parse::<u16>() else { continue };
        let bound = match kind {
            "udp" => UdpSocket::bind((host, port)).map(drop),
            _ => TcpListener::bind((host, port)).map(drop),
        };
        bound.map_err(|error| {
            CliError::new(Code::Failed, format!("a node cannot listen on {address}: {error}"))
                .hint("change the setting `network.listen`")
        })?;
    }
    Ok(None)
}

fn project(call: &Call) -> Result<Option<String>, CliError> {
    if !Path::new(BUILD_FILE).exists() {
        return Ok(None);
    }
    match call.evaluate(&Project::default(), None, Mode::List) {
        // A download would be the next step.
        Err(Error::Project(ProjectError::NotFetched(_)) | Error::Fetch(_) | Error::Set(_)) => {
            Ok(None)
        }
        listed => {
            let (_, evaluation) = listed?;
            Ok(Some(count(evaluation.attributes.len(), "attribute")))
        }
    }
}
