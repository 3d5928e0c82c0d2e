//! Runs the vectors in which a client installs a name from the members' entries (SPEC §26.5).

use std::collections::BTreeMap;

use node::attest::feed_checkpoint::{FeedCheckpoint, Tail};
use protocol::{
    evidence::{self, Evidence, UnverifiedEvidence},
    id::{NarHash, bare},
    key::AttesterKey,
    output::Output,
};
use tests::from_hex;
use trust::{
    group::{Chain, Document},
    key_status::KeyStatuses,
    ledger::{ActionClaim, Voters},
    policy::Policy,
    results::{
        Details, Encoded, page,
        verdict::{Doubt, Signature, Verifier},
    },
};

struct Files<'f>(BTreeMap<&'f str, Vec<u8>>);

/// Returns the text that the vector's `.expect` file must have.
pub(crate) fn result(list: &[u8]) -> String {
    let lines = str::from_utf8(list).unwrap().lines().map(|line| line.split_once(' ').unwrap());
    let files = Files(lines.map(|(path, content)| (path, from_hex(content))).collect());

    match files.install() {
        Ok(Details { package, steps, .. }) => {
            let outputs = &steps.last().unwrap().outputs;
            let output = node::program::choose_output(outputs, package.output.as_ref()).unwrap();
            format!("ok\noutput {} {}\naccess {}", output.nar, output.size, package.access.len())
        }
        Err(doubt) => format!("the entries do not suffice: {doubt:?}"),
    }
}

impl Files<'_> {
    fn page(&self, page: &Output) -> Option<Vec<u8>> {
        let archive = self.0.get(format!("archives/{}", bare(&page.nar)).as_str())?;
        (NarHash::from_archive(archive) == page.nar).then(|| archive.clone())
    }

    fn checkpoint(&self, key: AttesterKey, file: &[u8]) -> Option<FeedCheckpoint> {
        let encode = |item| match item {
            Ok(UnverifiedEvidence::Statement(entry)) => Some(Encoded::from(&entry)),
            _ => None,
        };
        let entries = evidence::read(file).ok()?.map(encode).collect::<Option<_>>()?;
        let tail = Tail { key, len: 0, entries }.verify()?;
        let archive = self.page(&tail.page())?;
        tail.complete(&archive)
    }

    fn install(&self) -> Result<Details, Doubt> {
        let chain = Chain::new(Document::parse(&self.0["chosen"]).unwrap(), 0).unwrap();
        let group = chain.current();
        let mut checkpoints = Vec::new();
        for (_, member) in group.members().iter() {
            if let Some(file) = self.0.get(format!("tails/{}", bare(&member.key)).as_str()) {
                checkpoints.push(self.checkpoint(member.key, file).ok_or(Doubt::Withheld)?);
            }
        }

        let others = Vec::from_iter(checkpoints.iter().flat_map(|checkpoint| &checkpoint.others));
        let evidence =
            Vec::from_iter(others.iter().map(|signed| Evidence::Statement((*signed).clone())));
        let statuses: KeyStatuses = evidence.iter().collect();
        let mut voters = Voters::new(group.members(), None, &statuses, 0)
            .with_heads(checkpoints.iter().map(FeedCheckpoint::head), 0);
        for checkpoint in &checkpoints {
            let last = checkpoint
                .others
                .iter()
                .filter_map(|signed| group.acknowledged_by(&signed.statement().body))
                .max();
            if last.is_some_and(|version| chain.lacks(&version)) {
                voters.set_stale(&voters.name_of(&checkpoint.head().attester()).unwrap().clone());
            }
        }

        let signatures = Vec::from_iter(checkpoints.iter().map(|checkpoint| Signature {
            key: checkpoint.head().attester(),
            page: Some(checkpoint.page),
            report: Some(checkpoint.report.clone()),
        }));
        let policy = Policy::compile(&group.terms().policy, group.members(), 0).unwrap();
        let verifier = Verifier {
            signatures: &signatures,
            voters: &voters,
            statuses: &statuses,
            policy: &policy,
        };

        let load = |pages: &[Output]| pages.iter().map(|page| self.page(page)).collect();
        let found =
            verifier.find(&load, group.packages(0), str::from_utf8(&self.0["wanted"]).unwrap())?;
        let details: Details =
            page::read(&load, Verifier::agreed_details(&found.supports)?).ok_or(Doubt::Withheld)?;

        let tails = checkpoints.iter().flat_map(|checkpoint| &checkpoint.tail);
        let mut known = Vec::from_iter(tails.filter_map(ActionClaim::from_statement));
        known.retain(|claim| details.steps.iter().any(|step| step.action == claim.action));
        verifier.accept(&found.offer, &found.supports, &details, &known).map(|_| details)
    }
}
