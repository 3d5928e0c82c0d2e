//! `assize allow`: gives an installed program more access.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use node::{
    access::{Access, Permission},
    machine::install::pinning,
    tools::{Tools, declared},
};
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

    /// Let it read an environment variable, or all of them with `*`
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

    /// Write the change to the project's `assize-tools/access.txt`, so that each colleague approves it once
    #[arg(long, conflicts_with = "all")]
    project: bool,

    /// Take the named access back, or all of it if none is named
    #[arg(long)]
    revoke: bool,
}

impl Allow {
    /// Returns the permissions that the options name.
    fn named(&self) -> Result<Access, CliError> {
        let [read, write] = [&self.read, &self.write]
            .map(|all| all.iter().map(|path| real(path)).collect::<Result<Vec<_>, _>>());
        let (read, write) = (read?, write?);
        let doubt =
            read.iter().chain(&write).find_map(|path| node::typed::path_doubt(path.as_ref()));
        if let Some(doubt) = doubt.filter(|_| !self.revoke) {
            return Err(CliError::new(Code::Usage, output::plain(&doubt))
                .hint("if you mean exactly that path, create it first"));
        }

        let given = [
            ("read", &read),
            ("write", &write),
            ("env", &self.env),
            ("listen", &self.listen),
            ("connect", &self.connect),
            ("without", &self.without),
        ];

        let mut named = Access::from_iter(self.all.then(Permission::everything));
        for (option, values) in given {
            for value in values {
                let permission = Permission::from_option(option, value);
                named.insert(permission.map_err(|why| {
                    CliError::new(Code::Usage, format!("invalid `--{option}`: {why}"))
                })?);
            }
        }
        Ok(named)
    }

    pub(crate) fn run(mut self, context: &Context) -> Result<ExitCode, CliError> {
        let named = self.named()?;
        let is_revoking = self.revoke;
        let change = |all: &mut Access| {
            if is_revoking {
                all.retain(|permission| !named.is_empty() && !named.contains(permission));
            } else {
                all.extend(named.iter().cloned());
            }
        };

        let mut profile = context.machine.profile()?;
        let tools = match Tools::find() {
            // Damaged pins must not keep the user from changing an installed program.
            Err(error) if !self.project => {
                context.tell(&output::plain(&format!(
                    "warning: the project's pinned tools are ignored: {error}"
                )));
                None
            }
            found => found?,
        };
        // A further command has the access of the one that it belongs to.
        let pinned_owner = tools.as_ref().and_then(|tools| tools.typed.get(&self.name).cloned());
        let name = pinned_owner.or(profile.typed_owners()?.remove(&self.name));
        self.name = name.unwrap_or(self.name);

        let pinning = tools.filter(|tools| {
            profile
                .read(&tools.generation())
                .is_ok_and(|generation| generation.programs.contains_key(&self.name))
        });
        if let Some(tools) = &pinning {
            context.tell(&format!("this applies to the `{}` that the project pins", self.name));
            profile = profile.within(&tools.generation());
        } else if self.project {
            return Err(CliError::new(
                Code::NotFound,
                format!("`{}` is not among the active tools of a project here", self.name),
            )
            .hint(format!("run `assize use {}` first", self.name)));
        }

        // With `--project`, a new permission is not added to the user's own list. There, it would
        // stay in effect after a colleague has deleted its line from `access.txt`.
        let mut allowed = profile.allow(&self.name, |personal| {
            if self.revoke || !self.project {
                change(personal);
            }
        })?;
        let mut of_project = profile.declared(&self.name)?;
        if let Some(tools) = pinning.filter(|_| self.project) {
            pinning::declare(&context.call(), &tools, &self.name, change)?;
            change(&mut of_project);
            let file = declared::path(&tools.directory);
            context.tell(&output::plain(&format!("add `{}` to your next commit", file.display())));
        } else if self.revoke && !of_project.is_empty() {
            context.tell(
                "note: the access that the project declares stays, unless you add `--project`",
            );
        }

        allowed.extend(of_project);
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

fn real(path: &Path) -> Result<String, CliError> {
    declared::real_path(path).map_err(|error| {
        CliError::new(Code::Usage, format!("cannot allow {path:?}: {error}"))
            .hint("allow a directory above it")
    })
}
