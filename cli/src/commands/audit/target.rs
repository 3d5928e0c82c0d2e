//! Finds the step that an audit is about.

use std::sync::Arc;

use node::{
    judgement::TrustState,
    machine::{
        PackageError,
        inspect::subjects::{self, Subject},
        votes::{
            listings::Label,
            packages::{JudgedPackage, Step},
        },
    },
};
use protocol::id::ActionId;
use report::{exit::CliError, findings::Finding};
use store::Store;
use trust::audit::{Dispute, Severity};

use crate::{
    args::{CommitArgs, ProjectArgs},
    context::Context,
};

#[derive(clap::Args, Debug)]
pub(super) struct TargetArgs {
    /// Package, command on the PATH, file or action (`act:…`); a package stands for its first
    /// disputed step, or else its last one
    #[arg(value_name = "ATTR|act:…", default_value = "", hide_default_value = true)]
    target: String,
    #[command(flatten)]
    project: ProjectArgs,
    #[command(flatten)]
    commit: CommitArgs,
}

pub(super) struct Target {
    pub(super) trust: TrustState,
    pub(super) package: Option<JudgedPackage>,
    /// `None` if nobody has built the inputs of the package's last step.
    pub(super) action: Option<ActionId>,
}

impl TargetArgs {
    pub(super) fn is_action(&self) -> bool {
        self.target.starts_with("act:")
    }

    pub(super) fn find(&self, context: &Context, store: &Arc<Store>) -> Result<Target, CliError> {
        let call = context.call();
        let subject = subjects::find(&call, store, &self.project.get(), &self.target)?;
        let trust = call.judgement(store, None)?;
        let (action, package) = match subject {
            Subject::Action { id, output: None, package } => (Some(id), package),
            Subject::Action { id, package: None, .. } => (Some(id), None),
            Subject::Package(package) | Subject::Action { package: Some(package), .. } => {
                (first_disputed(store, &trust, &package)?, Some(package))
            }
        };
        Ok(Target { trust, package, action })
    }
}

/// Returns the severity of a disagreement, unless only unknown keys cause it.
pub(super) fn among_builders(dispute: &Dispute) -> Option<Severity> {
    dispute.severities.first().copied().filter(|severity| *severity != Severity::UnknownKeys)
}

/// Returns the first step about which builders disagree, or else the last one.
fn first_disputed(
    store: &Store,
    trust: &TrustState,
    package: &JudgedPackage,
) -> Result<Option<ActionId>, CliError> {
    let is_unusual =
        |step: &&Step| step.is_contested() || !step.verdict.reasoning.excluded.is_empty();
    let contradicted = store.disputed_actions()?;
    let suspects = package
        .steps
        .iter()
        .filter(|step| is_unusual(step) || contradicted.binary_search(&step.action).is_ok());
    let mut gravest = None;
    for (position, step) in suspects.enumerate() {
        let severity = among_builders(&trust.dispute(&step.action)?);
        gravest = gravest
            .into_iter()
            .chain(severity.map(|severity| (severity, position, step.action)))
            .min();
    }
    Ok(gravest.map(|(.., action)| action).or(package.last_step().map(|last| last.action)))
}

impl Target {
    /// Returns all statements about the step. Fails if its action is not known yet.
    pub(super) fn finding(&self, store: &Store) -> Result<Finding, CliError> {
        let Some(action) = self.action else {
            let name = self.package.as_ref().map(|package| package.name.clone());
            return Err(node::machine::Error::from(PackageError::InputsUnknown(
                name.unwrap_or_default(),
            ))
            .into());
        };
        let mut finding = Finding::new(store, action, self.trust.dispute(&action)?)?;
        if let Some(package) = &self.package {
            finding.set_label(Label::new(package, &action));
        }
        Ok(finding)
    }
}
