//! `assize group change`: drafts, signs, adopts and publishes the next version of a group.

use std::path::PathBuf;

use node::{
    admin::{Admin, drafting::Additions},
    machine::{Changes, MemberError},
    member::pushing,
};
use report::exit::{CliError, Code};

use super::{draft::Draft, join::tell_how_to_publish, review_draft, warn_of_exposed_admin};
use crate::{
    commands::{join, push::Push},
    context::Context,
};

/// Change your group in one step, if your signature is enough
///
/// Does the work of `group draft`, `group sign`, `join` and `push`. With `--delay 0s`, users take a
/// new package set at once, as you may want for a security fix.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize group change --packages . --delay 0s --push www --yes"))]
pub(crate) struct Change {
    #[command(flatten)]
    draft: Draft,

    /// Directory or s3://BUCKET/PREFIX that one of the mirrors serves [default: that of the last `--push`]
    #[arg(long, value_name = "DESTINATION")]
    push: Option<PathBuf>,

    /// Sign without being asked
    #[arg(short, long)]
    yes: bool,
}

impl Change {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let machine = &context.machine;
        machine.group()?.ok_or(MemberError::NoGroup)?;

        let mut document = self.draft.document(context)?;
        let call = context.call();
        let admin = Admin::open(&call)?;
        let previous = admin.predecessor(&document)?;
        if previous.iter().chain([&document]).any(|version| version.terms().threshold > 1) {
            return Err(CliError::new(Code::Failed, "further admins must sign this change")
                .hint("pass the options to `assize group draft`, and let the admins run `assize group sign`"));
        }

        review_draft(context, previous.as_ref(), &document, self.yes)?;
        admin.sign(&mut document)?;
        warn_of_exposed_admin(context, &document, self.push.is_some())?;

        // The admin has reviewed only this change. An earlier change that they have not agreed to
        // may have been signed with a stolen key, so joining must not agree to it as a side effect.
        let plan = call.plan_join(document.clone(), None)?;
        let is_agreed_so_far = machine.group_files().open_change()?.is_none();
        call.join(if is_agreed_so_far { plan } else { plan.without_agreeing() })?;

        // Machines leave the other branch of a split only for a version with a greater number.
        while admin.is_outrun(&document) {
            document = Admin::open(&call)?.draft(&Changes::default(), &Additions::default())?;
            admin.sign(&mut document)?;
            call.join(call.plan_join(document.clone(), None)?.without_agreeing())?;
        }

        let Some(place) = self.push.or(pushing::remembered(machine)?) else {
            tell_how_to_publish(context, &document);
            return join::print_link(context, &document);
        };
        Push::announce_and_remember(&place, context).map_err(|error| {
            error.detail("the version exists; run `assize push DESTINATION` to publish it")
        })
    }
}
