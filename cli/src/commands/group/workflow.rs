//! `assize group workflow`: prints a CI job that builds for a group.

use clap::ValueEnum as _;
use node::{machine::MemberError, shell::quote, sync::Depth};
use protocol::name::Name;
use report::{
    exit::{CliError, Code},
    output,
};
use serde_json::json;

use crate::{commands::push::Archives, context::Context};

const INSTALL_FROM_FORK: &str = "cargo install --locked --debug --path cli";

/// The step that makes the compilers, unless a mirror has them.
const COMPILERS: &str = r#"
      - name: Get the compilers
        working-directory: source
        continue-on-error: true
        timeout-minutes: 50
        env: { ASSIZE_LOGINS: '${{ secrets.ASSIZE_LOGINS }}' }
        run: |
          assize build --builtin --no-substitute go.toolchain || packages/go/rebuild ~/go-wasm || failed=1
          assize build --builtin --no-substitute rust.rustc rust.libraries ||
            { rustup default 1.100.1 && packages/rust/rebuild ~/rustc-wasm; } || failed=1
          rm -rf ~/rustc-wasm
          exit "${failed-0}""#;

/// The end of the step that signs. A rebase keeps the job's signatures, which must not be made twice.
const PUBLISH: &str = r#"          git config user.name builder
          git config user.email builder@example.org
          for pause in 1 10 60; do
            sign
            git add .
            git commit --allow-empty -qm votes
            git push -q && exit
            sleep "$pause"
            # The branch may have moved, for example for a new version of the group. If another
            # job has extended the feed, this one must fail.
            git fetch -q origin mirror || continue
            for home in feeds/*.home; do git diff --quiet HEAD...FETCH_HEAD -- "${home%.home}" || exit; done
            git rebase -q --strategy-option=ours FETCH_HEAD
          done
          exit 1"#;

/// Print a workflow that makes a GitHub repository a builder
///
/// The repository needs the branch `mirror` and the secret ASSIZE_KEY, both from `assize push
/// --key-file FILE --new`.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize group workflow --as alice > builder.yml"))]
pub(crate) struct Workflow {
    /// Member of your group [default: read the repository's variables ASSIZE_LINK and ASSIZE_MEMBER]
    #[arg(long = "as", value_name = "NAME")]
    member: Option<Name>,

    /// Build this package of the repository at every commit, instead of the group's set each night
    #[arg(long, value_name = "PACKAGE", conflicts_with = "compilers")]
    commits: Option<String>,

    /// Shell command that installs Assize [default: with `--commits`, the installer of this
    /// version; otherwise, one that suits a fork of Assize]
    #[arg(long, value_name = "COMMAND")]
    install: Option<String>,

    /// Archives to push; at least one member must push the outputs [default: outputs, or all with
    /// `--commits`]
    #[arg(long, value_enum, value_name = "KIND")]
    archives: Option<Archives>,

    /// Make the compilers for Rust and Go if no mirror has them; needs a fork of Assize
    #[arg(long)]
    compilers: bool,

    /// `true` if the mirror is the only branch of the repository.
    #[arg(skip)]
    is_standalone: bool,
}

impl Workflow {
    pub(super) fn standalone(member: Name, install: String) -> Self {
        Self {
            member: Some(member),
            commits: None,
            install: Some(install),
            archives: None,
            compilers: false,
            is_standalone: true,
        }
    }

    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        Ok(output::raw(self.text(context)?.as_bytes())?)
    }

    pub(super) fn text(self, context: &Context) -> Result<String, CliError> {
        let JobIdentity { link, member, condition } = match &self.member {
            Some(name) => JobIdentity::for_member(context, name)?,
            None => JobIdentity::from_variables(),
        };

        // The job for the next commit downloads the steps that this one has built.
        let usual = if self.commits.is_some() { Archives::All } else { Archives::Outputs };
        let archives =
            self.archives.unwrap_or(usual).to_possible_value().expect("clap skips no variant");
        let sparse = if self.is_standalone { "\n          sparse-checkout: .github" } else { "" };
        let (template, install) = if self.commits.is_some() {
            (include_str!("commits.yml"), installer(self.install)?)
        } else {
            (include_str!("workflow.yml"), self.install.unwrap_or(INSTALL_FROM_FORK.into()))
        };

        let values = [
            ("@condition@", condition),
            ("@compilers@", if self.compilers { COMPILERS } else { "" }),
            ("@sparse@", sparse),
            ("@publish@", PUBLISH),
            ("@archives@", archives.get_name()),
            // A JSON string is valid YAML.
            ("@member@", &json!(member).to_string()),
            ("@package@", &json!(self.commits).to_string()),
            ("@install@", &json!(install).to_string()),
            ("@link@", &json!(link).to_string()),
        ];
        Ok(fill(template, &values))
    }
}

/// The group and the member for which a job builds.
struct JobIdentity {
    link: String,
    member: String,
    /// The line of YAML that skips the job in a repository that is not set up. It may be empty.
    condition: &'static str,
}

impl JobIdentity {
    fn for_member(context: &Context, name: &Name) -> Result<Self, CliError> {
        let call = context.call();
        call.refresh(Depth::Reports)?;
        let group = context.machine.group()?.ok_or(MemberError::NoGroup)?;
        if group.members().get(name).is_none() {
            return Err(MemberError::Unknown { kind: "member", name: name.to_string() }.into());
        }

        // The address through which this store has joined is only a preference. If it is not a
        // mirror's address, the link names the sources in the group's document.
        let membership = context.machine.group_file().read()?;
        let address = membership.and_then(|membership| membership.address?.parse().ok());

        // The workflow is committed to a repository, so it must not contain the group's secret.
        let link = call.link(&group, address)?.without_secret();
        Ok(Self { link: link.to_string(), member: name.to_string(), condition: "" })
    }

    fn from_variables() -> Self {
        Self {
            link: "${{ vars.ASSIZE_LINK }}".into(),
            member: "${{ vars.ASSIZE_MEMBER }}".into(),
            condition: "\n    if: vars.ASSIZE_LINK != ''",
        }
    }
}

/// Returns the shell command with which a job installs Assize, if its repository is no fork of Assize.
pub(super) fn installer(typed: Option<String>) -> Result<String, CliError> {
    let released = node::fetch::release::published_address()
        .map(|url| format!("curl -fsSL {} | sh", quote(&format!("{url}/install.sh"))));
    typed.or(released).ok_or_else(|| {
        CliError::new(
            Code::Usage,
            "this Assize is not a published version, so the job cannot download it",
        )
        .hint("add `--install COMMAND`, such as `cargo install --locked --debug --git URL cli`")
    })
}

/// Replaces each marker in a template by its value. A marker inside a value stays.
fn fill(template: &str, values: &[(&str, &str)]) -> String {
    let [(marker, value), others @ ..] = values else { return template.into() };
    Vec::from_iter(template.split(marker).map(|part| fill(part, others))).join(value)
}
