//! The three members and the user of a demonstration.

use std::{
    path::{Path, PathBuf},
    sync::mpsc::Sender,
};

use report::exit::CliError;

use super::machine::{Machine, Node};

pub(super) struct Club {
    pub(super) alice: Machine,
    pub(super) bob: Machine,
    pub(super) carol: Machine,
    /// The user, who is no member and runs no node.
    pub(super) dave: Machine,
    /// The directory in which all commands run.
    pub(super) project: PathBuf,
    nodes: Sender<Node>,
}

impl Club {
    /// Creates the stores in `directory`. The started nodes are sent to `nodes`.
    pub(super) fn new(
        directory: &Path,
        cache: &Path,
        nodes: Sender<Node>,
    ) -> Result<Self, CliError> {
        let project = directory.join("project");
        std::fs::create_dir(&project)?;

        let [alice, bob, carol, dave] =
            ["alice", "bob", "carol", "dave"].map(|name| Machine::new(name, &project, cache));
        Ok(Self { alice: alice?, bob: bob?, carol: carol?, dave: dave?, project, nodes })
    }

    pub(super) fn members(&self) -> [&Machine; 3] {
        [&self.alice, &self.bob, &self.carol]
    }

    /// Lets Alice found a group for one package of a set, and start her node. Returns the link.
    pub(super) fn found(&self, set: &str, package: &str) -> Result<String, CliError> {
        let mut members = Vec::new();
        for member in self.members() {
            members.push(format!("--member={}={}", member.name, member.key()?));
        }

        let mut args =
            vec!["group", "start", "club", "--yes", "--packages", set, "--only", package];
        args.extend(members.iter().map(String::as_str));
        let group = self.alice.json(&args)?;

        self.start_node(&self.alice)?;
        Ok(group["link"].as_str().unwrap_or_default().into())
    }

    /// Lets another member join, and start their node.
    pub(super) fn admit(&self, member: &Machine, link: &str) -> Result<(), CliError> {
        member.ok(&["join", link, "--yes"])?;
        self.start_node(member)
    }

    fn start_node(&self, member: &Machine) -> Result<(), CliError> {
        let _ = self.nodes.send(member.spawn_node()?);
        member.wait("start", || Ok(member.run(&["node", "status"])?.status.success()))
    }

    /// Waits until every member's node has all statements of `author`.
    pub(super) fn spread(&self, author: &Machine) -> Result<(), CliError> {
        let key = author.key()?;
        let signed = author.store()?.head(&key)?.len();
        self.members().iter().try_for_each(|member| {
            member.wait("receive a vote", || Ok(member.store()?.head(&key)?.len() >= signed))
        })
    }

    pub(super) fn stop(&self) -> Result<(), CliError> {
        self.members().iter().try_for_each(|member| member.ok(&["node", "stop"]).map(drop))
    }
}
