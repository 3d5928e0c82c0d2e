//! `assize group workflow`: prints a CI job that builds for a group.

use clap::ValueEnum as _;
use node::{machine::MemberError, shell::quote};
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
            { rustup default 1.95.0 && packages/rust/rebuild ~/rustc-wasm; } || failed=1
          rm -rf ~/rustc-wasm
          exit "${failed-0}""#;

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

    /// Archives to push; at least one member must push the outputs
    #[arg(long, value_enum, value_name = "KIND", default_value_t = Archives::Outputs)]
    archives: Archives,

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
            archives: Archives::Outputs,
            compilers: false,
            is_standalone: true,
        }
    }

    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        Ok(output::raw(self.text(context)?.as_bytes())?)
    }

    pub(super) fn text(self, context: &Context) -> Result<String, CliError> {
        let call = context.call();
        let (link, member, condition) = match self.member {
            Some(name) => {
                let group = call.latest_group()?.ok_or(MemberError::NoGroup)?;
                group.members().get(&name).ok_or_else(|| MemberError::Unknown {
                    kind: "member",
                    name: name.to_string(),
                })?;
                let address = context
                    .machine
                    .group_file()
                    .read()?
                    .and_then(|membership| membership.address?.parse().ok());
                let link = call.link(&group, address)?;
                (link.without_secret().to_string(), name.to_string(), "")
            }
            None => (
                "${{ vars.ASSIZE_LINK }}".into(),
                "${{ vars.ASSIZE_MEMBER }}".into(),
                "\n    if: vars.ASSIZE_LINK != ''",
            ),
        };
        let archives = self.archives.to_possible_value().unwrap_or_default();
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

/// Returns the shell command with which a job installs Assize, if its repository is no fork of Assize.
pub(super) fn installer(typed: Option<String>) -> Result<String, CliError> {
    let released = node::fetch::release::PUBLIC.filter(|url| !url.is_empty());
    let released =
        released.map(|url| format!("curl -fsSL {} | sh", quote(&format!("{url}/install.sh"))));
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
