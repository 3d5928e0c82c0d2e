//! `assize push`: writes a mirror.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use node::{
    attest::group_settings::LocalGroupSettings,
    machine::{self, Call, Pushed, inspect::catalogue, votes::summaries},
    member::pushing,
    mirror::{Address, invitation::Invitation},
    shell::quote,
};
use report::{exit::CliError, findings, output, standings};
use serde_json::json;
use trust::group::Document;
use web::group_page::{self, GroupPage};

use super::key::read_key;
use crate::context::Context;

/// Time after which a push judges no further package for the group's page. The next push goes on.
const JUDGING_TIME_MAX: Duration = Duration::from_secs(10);

/// Write your votes and shared archives to a mirror
///
/// Any web server can serve the files. The mirror also gets your group's documents and its page, and the
/// votes of the other members.
/// Nothing is deleted. Prints the commands for your users.
///
/// A bucket needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. AWS_ENDPOINT_URL, AWS_REGION and
/// AWS_SESSION_TOKEN are optional.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize push mirror", "assize push branch --key-file ci.key --new"))]
pub(crate) struct Push {
    /// Directory, or s3://BUCKET/PREFIX
    #[arg(value_name = "DESTINATION")]
    place: PathBuf,

    /// Address at which others read this mirror, for the printed links [default: the first mirror
    /// that has the group's document]
    #[arg(long, value_name = "URL")]
    url: Option<Address>,

    /// Archives to write [default: outputs]
    #[arg(long, value_enum, value_name = "KIND")]
    archives: Option<Archives>,

    /// Also write the recipes and sources of all shared builds, so that members can repeat them
    #[arg(long, value_enum, value_name = "READERS", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "private")]
    sources: Option<Sources>,

    /// Write archives over 24 MiB in parts, for hosts that limit the size of files
    #[arg(long)]
    split: bool,

    /// Sign the shared builds and the releases with this key, whose feed is kept at the destination; `-` is stdin
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,

    /// Only create the key file and its empty feed, and print the public key
    #[arg(long, requires = "key_file")]
    new: bool,

    /// `true` to print the secret of a private group. Logs of jobs and of cron must not have it.
    #[arg(skip)]
    prints_secret: bool,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug)]
pub(super) enum Archives {
    /// Everything that users need, and the compilers that no registry has
    Outputs,
    /// Also the results of all shared steps
    All,
    /// No archives
    None,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug)]
enum Sources {
    /// Only if every mirror of the group demands a login; this is the default
    Private,
    /// Even if everyone can read the mirror
    Public,
}

/// The outcome of writing a mirror.
pub(super) struct Written {
    pushed: Pushed,
    /// The link to the store's group, if the store has joined one.
    link: Option<Invitation>,
}

impl Push {
    pub(super) fn to(place: PathBuf) -> Self {
        Self {
            place,
            url: None,
            archives: None,
            sources: None,
            split: true,
            key_file: None,
            new: false,
            prints_secret: false,
        }
    }

    /// Like [`Push::run`]. From now on, this store's node also pushes to the destination.
    pub(super) fn run_and_remember(place: &Path, context: &Context) -> Result<(), CliError> {
        Self::to(place.into()).push(context)?;
        Self::remember(place, context)
    }

    /// Like [`Push::run_and_remember`], for a new version. Its admin needs the whole link.
    pub(super) fn announce_and_remember(place: &Path, context: &Context) -> Result<(), CliError> {
        Self { prints_secret: true, ..Self::to(place.into()) }.push(context)?;
        Self::remember(place, context)
    }

    pub(super) fn remember(place: &Path, context: &Context) -> Result<(), CliError> {
        // The node may run in another directory, so a path is made absolute. A URL is kept.
        let is_bucket = Address::is_meant(&place.to_string_lossy());
        let place = if is_bucket { place.into() } else { std::path::absolute(place)? };
        Ok(LocalGroupSettings::change(context.machine.home(), |settings| {
            settings.mirror = Some(place.clone())
        })?)
    }

    pub(super) fn write(&self, context: &Context) -> Result<Written, CliError> {
        let call = &context.call().with_whole_feeds();
        let mut options = pushing::PushOptions::default();
        options.archives = self.archives.map(|archives| match archives {
            Archives::Outputs => machine::Archives::Outputs,
            Archives::All => machine::Archives::All,
            Archives::None => machine::Archives::None,
        });
        options.sources = self.sources.map(|readers| match readers {
            Sources::Private => pushing::Sources::Private,
            Sources::Public => pushing::Sources::Public,
        });
        options.builder = self.key_file.as_deref().map(read_key).transpose()?;
        options.splits = self.split;

        let pushed = pushing::push(call, &self.place, options)?;
        let Some(group) = &pushed.group else { return Ok(Written { pushed, link: None }) };
        let link = call.link(group, self.url.clone())?;

        // The page is optional. Failing here would keep a CI job from committing its votes.
        if let Err(error) = write_page(call, &self.place, group, &link) {
            context
                .tell(&output::plain(&format!("warning: cannot write the group's page: {error}")));
        }
        Ok(Written { pushed, link: Some(link) })
    }

    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        if self.new
            && let Some(file) = &self.key_file
        {
            let key = context.machine.create_builder(&self.place, file)?;

            if context.json {
                output::json("builder", &json!({ "key": key }))?;
            } else {
                output::say(&key.to_string())?;
            }
            return Ok(ExitCode::SUCCESS);
        }

        self.push(context)?;
        Ok(ExitCode::SUCCESS)
    }

    fn push(self, context: &Context) -> Result<(), CliError> {
        let written = self.write(context)?;
        self.report(context, written)
    }

    /// Prints a summary of the push, and the commands for the mirror's users.
    fn report(self, context: &Context, Written { pushed, link }: Written) -> Result<(), CliError> {
        let Pushed { archives, signed, releases, .. } = pushed;
        let address = link.as_ref().and_then(|link| link.mirrors.first().cloned()).or(self.url);
        let shows_secret = context.json || self.prints_secret;
        let link =
            link.map(|link| if shows_secret { link } else { link.without_secret() }.to_string());
        let url = address.as_ref().map_or("URL/".into(), ToString::to_string);
        let releases =
            Vec::from_iter(releases.iter().map(|(key, name)| format!("{url}#{key}/{name}")));
        let bytes = archives.iter().sum();

        if context.json {
            let data = json!({ "archives": archives.len(), "bytes": bytes, "signed": signed, "link": link, "releases": releases });
            output::json("push", &data)?;
            return Ok(());
        }

        if self.key_file.is_some() {
            context.tell(&format!("signed {}", output::count(signed, "statement")));
        }
        context.tell(&format!(
            "wrote the votes and {} ({})",
            output::count(archives.len(), "new archive"),
            output::bytes(bytes)
        ));

        if let Some(link) = &link {
            output::say(&format!("assize join {}", quote(link)))?;
        }
        for release in &releases {
            output::say(&format!("assize install {}", quote(release)))?;
        }
        if !releases.is_empty() && address.is_none() {
            context.tell("replace `URL` with the address of the mirror, or add `--url URL`");
        }
        Ok(())
    }
}

/// Writes the page that the group's link opens.
fn write_page(
    call: &Call,
    place: &Path,
    document: &Document,
    link: &Invitation,
) -> Result<(), CliError> {
    let store = call.machine.store()?;
    let trust = call.judgement(&store, Some(document.terms().policy.clone()))?;
    let page = group_page::render(&GroupPage {
        document,
        link,
        packages: &catalogue::group_packages(call)?,
        rows: &summaries::for_group(call, &store, JUDGING_TIME_MAX)?,
        voters: trust.voters(),
        standings: &standings::all(&trust, &findings::all(&store, &trust)?),
        own: document.member(&call.machine.keys().attesters()?),
    });
    Ok(pushing::write_page(call, place, page)?)
}
