//! `assize group start`: drafts, signs, joins and publishes a new group.

use std::{
    fmt::Display,
    fs,
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use node::admin::Admin;
use node::{machine::Member, mirror::invitation::Invitation};
use platform::shell::{quote, quote_path};
use protocol::name::Name;
use report::{
    exit::{CliError, Code},
    output,
};
use trust::group::Document;

use super::{
    draft::{self, Draft, Node},
    warn_of_exposed_admin,
    workflow::{Workflow, installer},
};
use crate::{
    commands::{join, push::Push},
    confirm,
    context::Context,
    passphrase,
};

/// Default time for which votes count after a member's last signature. It is long enough for a
/// member to switch off their machine during a holiday.
const FRESH: Duration = Duration::from_hours(30 * 24);

/// The name of the member that `--ci` adds.
const JOB: &str = "ci";

const KEY_FILE: &str = "ci.key";

/// Found a group: draft its document, sign it, join it, and publish it
///
/// On a terminal, asks for what the options omit, and creates an admin's key with a passphrase. With
/// `--yes`, this machine's own key is the admin. A majority of the members must agree on each package.
/// Votes count for 30 days after a member's last signature. Prints the link, and what each member does
/// next.
///
/// Without `--push`, `--ci` or `--node`, the link leads to this machine's node.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize group start club --as alice --packages . --mirror https://example.org --push www --yes"))]
#[command(mut_arg("name", |arg| arg.help("Name of the group")), mut_arg("remove", |arg| arg.hide(true)), mut_arg("delay", |arg| arg.hide(true)), mut_arg("admin", |arg| arg.hide(true)))]
pub(crate) struct Start {
    #[command(flatten)]
    draft: Draft,

    /// Directory or s3://BUCKET/PREFIX that the first mirror serves
    #[arg(long, value_name = "DESTINATION")]
    push: Option<PathBuf>,

    /// Add a job on GitHub as the member `ci`: write its repository to DIR, and its key to `ci.key`
    #[arg(long, value_name = "DIR")]
    ci: Option<PathBuf>,

    /// Shell command with which the job installs Assize [default: the installer of this version]
    #[arg(long, value_name = "COMMAND", requires = "ci")]
    install: Option<String>,

    /// Sign without being asked
    #[arg(short, long)]
    yes: bool,
}

impl Start {
    pub(super) fn run(mut self, context: &Context) -> Result<(), CliError> {
        let machine = &context.machine;
        if let Some(group) = machine.group()? {
            return Err(CliError::new(Code::Failed, format!("this store has already joined `{}`", group.terms().name))
                .hint("run `assize group draft` to change that group, or use another store with `--home DIR`"));
        }

        let asks = !self.yes && confirm::can_ask(context.json);
        let place = self.complete(asks)?;
        if asks {
            create_admin_key(context)?;
        }

        let job = match &self.ci {
            Some(directory) => Some(Job { directory, install: installer(self.install.clone())? }),
            None => None,
        };
        self.draft.fresh.get_or_insert(FRESH);
        if let Some(job) = &job {
            let key = machine.create_builder(job.directory, KEY_FILE.as_ref())?;
            self.draft.member.push(Member { name: job_name(), key: Some(key), node: None });
        }

        // The mirrors and the other members cannot know the new group yet, so the remaining steps
        // neither contact them nor warn about them.
        let quiet = crate::context::create(Some(machine.home().into()), context.json, true)?;
        let silent = context.with_call(quiet.call().offline());
        let joined = sign_and_join(context, &silent, self.draft, self.yes);
        if joined.is_err()
            && job.is_some()
            && let Err(error) = fs::remove_file(KEY_FILE)
        {
            context.tell(&format!("warning: cannot remove the unused `{KEY_FILE}`: {error}"));
        }
        let document = joined?;
        warn_of_exposed_admin(context, &document, self.push.is_some())?;

        if let Some(job) = job {
            job.write_repository(&silent)?;
        }

        let Some(place) = place else {
            context.tell("Run `assize node start`. Users join with this link, and members then start their nodes:");
            return join::print_link(&silent, &document);
        };

        // A job's repository is not this machine's mirror, so only `--push` is remembered.
        let pushed = match self.push {
            Some(_) => Push::announce_and_remember(&place, &silent),
            None => Push::to(place.clone()).run(&silent).map(drop),
        };
        pushed.map_err(|error| {
            error.detail("the group exists; run `assize push DESTINATION` to publish it")
        })?;

        for step in next_steps(&join::link(&silent, &document)?, &place, self.ci.as_deref()) {
            context.tell(&step);
        }
        Ok(())
    }

    /// Asks for the missing options. Returns the destination, if this machine writes a mirror.
    fn complete(&mut self, asks: bool) -> Result<Option<PathBuf>, CliError> {
        if !self.draft.admin.is_empty() {
            return Err(CliError::new(Code::Usage, "further admins would have to sign too")
                .hint("add them afterwards, with `assize group draft --admin KEY`"));
        }

        if asks {
            self.ask_for_missing_options()?;
        }

        let draft = &mut self.draft;
        let place = self.push.clone().or(self.ci.clone());
        if draft.name.is_none() {
            return Err(CliError::new(Code::Usage, "the group needs a name")
                .hint("run `assize group start NAME --as YOU`"));
        }
        if place.is_some() && draft.mirror.is_empty() {
            return Err(CliError::new(
                Code::Usage,
                "the pushed files need an address at which others read them",
            )
            .hint("add `--mirror URL`"));
        }

        // Another member's mirror does not have the document yet, so a node must supply it.
        if place.is_none() && draft.node.iter().all(|node| node.address().is_some()) {
            draft.node.push(Node::Own);
        }
        Ok(place)
    }

    fn ask_for_missing_options(&mut self) -> Result<(), CliError> {
        let draft = &mut self.draft;
        if draft.name.is_none() {
            draft.name = ask("Name of the group:", Name::from_str)?;
        }

        if draft.own_name.is_none() {
            draft.own_name =
                ask("Your name in it (empty if this machine does not build):", Name::from_str)?;
        }

        if draft.member.is_empty() {
            while let Some(member) = ask(
                "Another member as NAME=KEY, with the key from their `assize key show` (empty to go on):",
                draft::parse_member,
            )? {
                draft.member.push(member);
            }
        }

        if draft.mirror.is_empty() {
            while let Some(mirror) = ask(
                "Web address of a member's mirror, yours first (empty to go on; nodes need none):",
                str::parse,
            )? {
                draft.mirror.push(mirror);
            }
        }

        if self.push.is_none() && !draft.mirror.is_empty() {
            self.push =
                ask("Directory or s3://BUCKET/PREFIX that your mirror serves:", PathBuf::from_str)?;
        }

        if draft.only.is_empty() && draft.packages.is_none() {
            let names = ask(
                "Packages to build, such as `jq xz` or `none` (empty for all, which takes hours):",
                String::from_str,
            )?;
            draft.only = names
                .iter()
                .flat_map(|text| text.split([' ', ',']))
                .filter(|name| !name.is_empty())
                .map(Into::into)
                .collect();
        }
        Ok(())
    }
}

/// The job on GitHub that `--ci` adds as a member.
struct Job<'j> {
    directory: &'j Path,
    /// The shell command that installs Assize.
    install: String,
}

impl Job<'_> {
    /// Writes the job's workflow and its first mirror.
    fn write_repository(self, context: &Context) -> Result<(), CliError> {
        let workflows = self.directory.join(".github/workflows");
        fs::create_dir_all(&workflows)?;
        let text = Workflow::standalone(job_name(), self.install).text(context)?;
        node::document::write_source(&workflows.join("builder.yml"), &text)?;

        Push::to(self.directory.into()).write(context)?;
        Ok(())
    }
}

/// Creates the group's first version and joins it. `silent` is an offline context without notices.
fn sign_and_join(
    context: &Context,
    silent: &Context,
    draft: Draft,
    yes: bool,
) -> Result<Document, CliError> {
    // Signing before the question is safe, because the signature stays in memory unless the user
    // agrees.
    let mut document = draft.document(context)?;
    Admin::open(&context.call())?.sign(&mut document)?;
    let plan = silent.call().plan_join(document, None)?;
    let detail = if yes { join::Detail::Names } else { join::Detail::Keys };
    join::consent(context, &plan, false, detail, yes)?;

    let document = plan.document().clone();
    silent.call().join(plan)?;
    Ok(document)
}

/// Gives the group an admin that a node cannot use, so that breaking into this machine is not enough.
fn create_admin_key(context: &Context) -> Result<(), CliError> {
    let keys = context.machine.keys();
    if keys.admin()?.is_some() {
        return Ok(());
    }

    context.machine.create_home()?;
    output::print_error(
        "Choose a passphrase for the admin's key. Every change of the group needs it.",
    );
    keys.create_admin(&node::machine::passphrase_line(&passphrase::admin_passphrase(true)?))?;
    context.tell(&format!(
        "Copy {} to another machine. Without it, the group can never change.",
        quote_path(&keys.admin_path())
    ));
    Ok(())
}

fn job_name() -> Name {
    Name::new(JOB).expect("the name is valid")
}

/// Repeats a question until the answer is valid or empty.
fn ask<T, E: Display>(
    question: &str,
    parse: impl Fn(&str) -> Result<T, E>,
) -> Result<Option<T>, CliError> {
    loop {
        let answer = confirm::answer(question)?;
        if answer.is_empty() {
            return Ok(None);
        }
        match parse(&answer) {
            Ok(value) => return Ok(Some(value)),
            Err(error) => output::print_error(&error.to_string()),
        }
    }
}

fn next_steps(link: &Invitation, place: &Path, job: Option<&Path>) -> Vec<String> {
    // cron starts in another directory, so it needs an absolute path. A bucket does not exist as a
    // path, and stays as it was typed.
    let place =
        &std::path::absolute(place).ok().filter(|path| path.exists()).unwrap_or(place.into());

    let mut lines = vec![
        "Users, and any other members, join with:".into(),
        format!("  assize join {}", quote(&link.to_string())),
        "Each member builds, with the place of their own mirror. Let cron or `assize node start` repeat this:".into(),
        format!("  assize group build --push {}", quote_path(place)),
    ];
    if let Some(job) = job.map(quote_path) {
        lines.extend([
            "Publish the job's repository, and hand its key over:".into(),
            format!("  (cd {job} && git init -b mirror && git add . && git commit -m start && gh repo create --public --source . --push)"),
            format!("  (cd {job} && gh secret set ASSIZE_KEY) < {KEY_FILE} && rm {KEY_FILE}"),
        ]);
    }
    lines
}
