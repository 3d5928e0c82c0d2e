//! `assize allow`: gives an installed program more access.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use node::access::Permission;
use protocol::name::Name;
use report::{
    exit::{CliError, Code},
    output,
};

use crate::context::Context;

/// Give an installed program more access
///
/// The access lasts through upgrades, until you revoke it or remove the program. Prints all that you
/// have allowed the program.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize allow numbers --env EDITOR --read /usr/share", "assize allow numbers --revoke --env EDITOR"))]
pub(crate) struct Allow {
    /// Installed command, or one that the current project pins
    name: Name,

    /// Let it use all your files and variables, except Assize's own. This adds no network access
    #[arg(long)]
    all: bool,

    /// Let it read a file or directory
    #[arg(long, value_name = "PATH")]
    read: Vec<PathBuf>,

    /// Let it create, read and change a file or directory
    #[arg(long, value_name = "PATH")]
    write: Vec<PathBuf>,

    /// Let it read an environment variable
    #[arg(long, value_name = "NAME")]
    env: Vec<String>,

    /// Let it accept connections
    #[arg(long, value_name = "ADDRESS:PORT")]
    listen: Vec<String>,

    /// Let it open connections, if it is a component
    #[arg(long, value_name = "HOST[:PORT]")]
    connect: Vec<String>,

    /// Let it go on as if a native command did not exist, or all of them with `*`
    #[arg(long, value_name = "COMMAND")]
    without: Vec<String>,

    /// Take the named access back, or all of it if none is named
    #[arg(long)]
    revoke: bool,
}

impl Allow {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let [read, write] = [self.read, self.write]
            .map(|all| all.iter().map(|path| real(path)).collect::<Result<Vec<_>, _>>());
        let given = [
            ("read", read?),
            ("write", write?),
            ("env", self.env),
            ("listen", self.listen),
            ("connect", self.connect),
        ];
        let mut named = Vec::from_iter(self.all.then(Permission::everything));
        for (kind, values) in given {
            for value in values {
                let invalid =
                    |why| CliError::new(Code::Usage, format!("invalid `--{kind}`: {why}"));
                named.push(Permission::from_user(kind, value).map_err(invalid)?);
            }
        }
        for command in &self.without {
            let invalid = |why| CliError::new(Code::Usage, format!("invalid `--without`: {why}"));
            named.push(node::access::Permission::without(command).map_err(invalid)?);
        }
        let mut profile = context.machine.profile()?;
        if let Ok(Some(tools)) = node::tools::Tools::find()
            && profile
                .read(&tools.generation())
                .is_ok_and(|generation| generation.programs.contains_key(&self.name))
        {
            context.tell(&format!("this applies to the `{}` that the project pins", self.name));
            profile = profile.within(&tools.generation());
        }
        let allowed = profile.allow(&self.name, |all| match self.revoke {
            true => all.retain(|permission| !named.is_empty() && !named.contains(permission)),
            false => all.extend(named),
        })?;
        if context.json {
            output::json("allowed", &allowed)?;
        } else if allowed.is_empty() {
            context.tell(&format!("`{}` has only the access that its package declares", self.name));
        } else {
            allowed.iter().try_for_each(|permission| {
                output::say(&format!("{} may {permission}", self.name))
            })?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Resolves symlinks now, because the user means what they lead to now.
fn real(path: &Path) -> Result<String, CliError> {
    let resolved =
        node::run::real_path(path).map_err(|error| CliError::unreadable(path, &error))?;
    platform::paths::to_program(&resolved).into_os_string().into_string().map_err(|path| {
        CliError::new(Code::Usage, format!("the path {path:?} is not UTF-8"))
            .hint("allow a directory above it")
    })
}
