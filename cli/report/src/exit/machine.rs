//! The exit codes and hints for the errors of [`node::Machine`].

use node::{
    build::{ModuleError, Refused},
    eval::BUILD_FILE,
    machine::{
        Error, InstallError, PackageError, ProjectError, PublishError, ReleaseError, SetError,
        error::extra::ExtraError,
    },
    release::ReleaseFileError,
    sets::LOCK_FILE,
    shell::quote,
};
use protocol::{key::AttesterKey, name::Name, plain::escape_line};

use super::{described, execution_error, parts::open_error};
use crate::{
    exit::{CliError, Code},
    installed::describe,
    output,
};

/// Maximum number of files that an error lists.
const FILES_MAX: usize = 20;

/// Maximum number of alternatives that a hint lists.
const CHOICES_MAX: usize = 8;

fn choices(all: &[String]) -> String {
    all[..all.len().min(CHOICES_MAX)].join(", ")
}

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        let with = described(&error);
        match error {
            Error::Interrupted | Error::TimeUp | Error::Serve(_) | Error::Source(_) => {
                with(Code::Failed)
            }
            Error::Unreadable { path, source } => Self::unreadable(&path, &source),
            Error::Open { home, source } => open_error(&home, &source),
            Error::Config { path, source } => Self::from_error(Code::Evaluation, &source)
                .hint(format!("fix the configuration in `{}`", path.display())),
            Error::Passphrase(error) => error.downcast().map_or_else(|_| with(Code::Key), |original| *original),
            Error::Key(_) => with(Code::Key),
            Error::NotInAgent(_) => with(Code::Key).hint("add the key with `ssh-add FILE`"),
            Error::UnknownAttester(_) => with(Code::NotFound)
                .hint("run `assize trust list` to list the builders, or use a key (`key:…`)"),
            Error::BreaksPolicy(_) => with(Code::Policy)
                .hint("change the policy first; `assize policy show` names its file"),
            Error::Unconfined(_) => {
                with(Code::Failed).hint("run `assize doctor` to see how to enable it")
            }
            Error::Failed(failed) => execution_error(&failed),
            Error::Fetch(error) => Self { hint: error.hint(), ..with(Code::Failed) },
            Error::Schedule(error) => (*error).into(),
            Error::Project(error) => error.into(),
            Error::Package(error) => error.into(),
            Error::Release(error) => error.into(),
            Error::Set(error) => error.into(),
            Error::Install(error) => error.into(),
            Error::Publish(error) => error.into(),
            Error::Member(error) => error.into(),
            Error::Group(error) => (&error).into(),
            Error::Push(error) => error.into(),
            Error::Link(node::mirror::LinkError::Address) => with(Code::Usage).hint("copy the whole link, and put it in single quotes; give a login to `assize group login URL` instead"),
            Error::Link(_) => {
                with(Code::Usage).hint("copy the whole link, and put it in single quotes")
            }
            Error::Mirror(fault) => super::group::mirror_error(&fault),
            Error::Io(ref error) if let Some(extra) = ExtraError::inside(error) => extra.into(),
            Error::Io(error) => error.into(),
            Error::Lookup(error) => error.into(),
            Error::Record(error) => error.into(),
            Error::Get(error) => error.into(),
            Error::Ingest(error) => error.into(),
            Error::Eval(error) => error.into(),
            Error::Resolve(error) => error.into(),
            Error::Provenance(error) => error.into(),
            Error::Lock(error) => error.into(),
            Error::Profile(error) => error.into(),
            Error::KeyFile(error) => error.into(),
            Error::Signer(error) => error.into(),
            Error::Attest(error) => error.into(),
            Error::Trust(error) => error.into(),
            Error::Peers(error) => error.into(),
            Error::Driver(error) => error.into(),
            Error::Control(error) => error.into(),
        }
    }
}

#[doc(hidden)]
impl From<node::sync::Error> for CliError {
    fn from(error: node::sync::Error) -> Self {
        Error::from(error).into()
    }
}

impl From<ProjectError> for CliError {
    fn from(error: ProjectError) -> Self {
        let with = described(&error);
        match error {
            ProjectError::Builtin(_) => {
                with(Code::Failed).hint("run `assize doctor` to check the free disk space")
            }
            ProjectError::Unreadable { path, source } => Self::unreadable(&path, &source).hint(
                "choose a Jsonnet file, or a directory with a `build.jsonnet`, with `-f PATH`",
            ),
            ProjectError::OutsideRoot { .. } => {
                with(Code::Usage).hint("choose a `--root` that contains the file")
            }
            ProjectError::NotOwn => {
                Self::new(Code::Usage, "this command needs a project, not `--builtin`")
                    .hint("run `assize init` to create a project")
            }
            ProjectError::Foreign => with(Code::Failed)
                .hint("add `-f .` if you trust the file, or `--builtin` for the built-in packages"),
            ProjectError::Shadowing { name, source } => Self::from(*source)
                .hint(format!("fix `./{BUILD_FILE}`; for the built-in `{name}`, add `--builtin`")),
            ProjectError::TooManyRounds(_) => {
                with(Code::Evaluation).hint("run the command again to continue")
            }
            ProjectError::ReadChanged => with(Code::Pending).hint("run the command again"),
            ProjectError::NotFetched(_) => with(Code::Evaluation),
            ProjectError::SourceChanged(_) => with(Code::Failed)
                .hint("run the command again when no other program is changing the file"),
            ProjectError::Several { ref attribute, .. } => {
                let list = escape_line(&format!("assize eval --list {}", quote(attribute)));
                with(Code::Usage).hint(format!("run `{list}` to list them"))
            }
            ProjectError::SeveralInProject(_) => {
                with(Code::Usage).hint("run `assize eval --list` to list the attributes")
            }
        }
    }
}

impl From<PackageError> for CliError {
    fn from(error: PackageError) -> Self {
        let with = described(&error);
        match error {
            PackageError::AmbiguousAction(_) => {
                with(Code::NotFound).hint("add more characters of the id")
            }
            PackageError::UnknownAction(_) => {
                with(Code::NotFound).hint("use an attribute instead, or build the package first")
            }
            PackageError::InputsUnknown(_) => with(Code::NotFound).hint(
                "run `assize build` first; `assize info` describes a package without a build",
            ),
            PackageError::NotAccepted { action, is_disputed } => {
                let code = if is_disputed { Code::Disputed } else { Code::Pending };
                with(code).hint(format!("run `assize why {action}` to see the votes"))
            }
            PackageError::NotStored(action) => with(Code::NotFound)
                .hint(format!("run `assize fetch {action}`, and check the sources that it lists")),
            PackageError::Disputed(_) => with(Code::Disputed).hint(
                "run `assize why` to see the votes, or `assize audit reproduce` to find out who is right",
            ),
            PackageError::Pending => with(Code::Pending).hint(
                "run `assize fetch --wait` to wait for more votes, \
                 or `assize build` to build it here",
            ),
            PackageError::Download(_) => with(Code::Unreachable).hint(
                "run `assize build` to build it here, \
                 or `assize peer add TICKET` to connect to a node that has the archive",
            ),
            PackageError::WrongFile(_) => with(Code::HashMismatch).hint(
                "run `assize why` to see who signed this, \
                 or `assize build` to fetch the file from its origin",
            ),
            PackageError::NoOutputs => with(Code::NotFound),
            PackageError::NoMainProgram { programs, .. }
            | PackageError::NoProgram { programs, .. } => {
                with(Code::NotFound).hint(match programs.is_empty() {
                    true => "choose a package that contains a program".into(),
                    false => format!("choose one with `--program`: {}", choices(&programs)),
                })
            }
            PackageError::Module { source: ModuleError::Refused(Refused::NotWasm { .. }), .. } => {
                with(Code::Failed)
                    .detail("Assize runs only WebAssembly: native code has no sandbox, and could read your files and keys")
                    .hint("if you trust the program, get its files with `assize build -o DIR`")
            }
            PackageError::Program { .. } | PackageError::Module { .. } => with(Code::Failed),
        }
    }
}

impl From<ReleaseError> for CliError {
    fn from(error: ReleaseError) -> Self {
        let with = described(&error);
        match error {
            ReleaseError::UnknownPublisher(text) => {
                with(Code::NotFound).hint(match text.parse::<AttesterKey>() {
                    Ok(key) => format!(
                        "ask the publisher for their key; \
                         if it is this one, run `assize trust add NAME {key}`"
                    ),
                    Err(_) => "run `assize trust list` to see the roster".into(),
                })
            }
            ReleaseError::Missing { publisher, .. } => with(Code::NotFound).hint(format!(
                "run `assize search {publisher}/` to list the known signed releases"
            )),
            ReleaseError::File { source, .. } => {
                let code = match source {
                    ReleaseFileError::Mismatch(_) => Code::HashMismatch,
                    ReleaseFileError::Evidence(_) => Code::Key,
                    ReleaseFileError::Io(_) | ReleaseFileError::Format => Code::Failed,
                };
                with(code).hint("get a new copy of the file")
            }
            ReleaseError::Withdrawn { publisher, .. } => with(Code::Key)
                .hint(format!("run `assize attest list {publisher}` to see the feed")),
            ReleaseError::TooLarge(size) => {
                let [size, max] = [size, node::tree::BYTES_MAX].map(output::bytes);
                Self::new(
                    Code::Failed,
                    format!("the size of the sources is {size}; the limit is {max}"),
                )
            }
            ReleaseError::Private(_) => with(Code::Failed),
            ReleaseError::Download(_) => with(Code::Unreachable)
                .hint("run `assize peer add TICKET` with the ticket of the publisher's node"),
            ReleaseError::IsSet { publisher, name } => with(Code::Usage)
                .hint(format!("run `assize add {name} {publisher}/{name}` in a project")),
            ReleaseError::Derivation(_) => with(Code::Evaluation),
            ReleaseError::WrongOutput { publisher, released, built, .. } => {
                with(Code::HashMismatch)
                    .detail(format!("{publisher} released {released}"))
                    .detail(format!("the sources give {built}"))
                    .hint("do not use this signed release, and inform its publisher")
            }
            ReleaseError::NotAccepted(label) => {
                with(Code::Pending).hint(format!("run `assize verify {label}` to see the votes"))
            }
        }
    }
}

impl From<SetError> for CliError {
    fn from(error: SetError) -> Self {
        let with = described(&error);
        match error {
            SetError::Unavailable { name, source, .. } => {
                let cause = Self::from(*source);
                let code = cause.code;
                Self { causes: Vec::new(), ..with(code) }
                    .detail(cause.summary().0)
                    .hint(format!("add a peer that has it, or {}", update_hint(&name)))
            }
            SetError::Changed { name, pin, found } => with(Code::HashMismatch)
                .detail(format!("{LOCK_FILE} has {}", pin.nar))
                .detail(format!("{} has {found}", pin.origin))
                .hint(format!("if you expect this, {}", update_hint(&name))),
            SetError::SameVersion { name, origin } => with(Code::HashMismatch).hint(format!(
                "if you expect this, run `assize add {name} {}`",
                quote(&origin.to_string())
            )),
            SetError::NoReference { .. } => with(Code::NotFound),
            SetError::IsPackage(reference) => {
                with(Code::Usage).hint(format!("run `assize install {reference}` to install it"))
            }
            SetError::Unpack { .. } => with(Code::Failed),
            SetError::Unknown(_) => with(Code::NotFound)
                .hint("run `assize update --dry-run` to see what can be updated"),
            SetError::Evaluation(source) => Self::from(*source).hint(
                "nothing was changed; `assize update NAME` updates one set without this evaluation",
            ),
        }
    }
}

impl From<InstallError> for CliError {
    fn from(error: InstallError) -> Self {
        let with = described(&error);
        match error {
            InstallError::Several { packages, source }
                if packages.iter().any(|package| package == "sh.busybox") =>
            {
                Self::from(*source).hint("for a shell, name the package `busybox`")
            }
            InstallError::Several { packages, source } => {
                Self::from(*source).hint(format!("the packages include {}", choices(&packages)))
            }
            InstallError::NotBuiltin(attribute) => with(Code::NotFound)
                .hint(format!("for this project, run `assize install -f . {}`", quote(&attribute))),
            InstallError::NameTaken { .. } => {
                with(Code::Usage).hint("install the package with `--as NAME`")
            }
            InstallError::Installed { ref name, ref from } => {
                Self::new(Code::Failed, format!("{error}: {}", describe(from)))
                    .hint(format!("run `assize remove {name}` first, or add `--as NAME`"))
            }
            InstallError::WouldHide { name, .. } => with(Code::Failed)
                .hint(format!("add `--as {name}` to confirm this, or choose another name")),
            InstallError::Upgrade { name, from, source } => {
                let cause = Self::from(*source);
                // Only these failures lie in the package. Any other cause knows its own remedy.
                if cause.hint.is_some() && ![Code::Evaluation, Code::NotFound].contains(&cause.code)
                {
                    return cause;
                }
                cause.hint(format!(
                    "fix {}, run `assize remove {name}`, or name the programs to upgrade",
                    describe(&from)
                ))
            }
        }
    }
}

impl From<PublishError> for CliError {
    fn from(error: PublishError) -> Self {
        let with = described(&error);
        match error {
            PublishError::Ignored(paths) => {
                let more = (paths.len() > FILES_MAX)
                    .then(|| format!("and {} more", paths.len() - FILES_MAX));
                let listed = paths.iter().take(FILES_MAX).map(|path| path.display().to_string());
                listed.chain(more).fold(with(Code::Failed), Self::detail).hint(
                    "exclude them, as in `assize.source('.', ['*.key'])`, \
                     or add `--share-ignored`",
                )
            }
            PublishError::Hidden(_) => with(Code::Failed)
                .hint("exclude it, as in `assize.source('.', ['**/.*'])`, or add `--hidden`"),
            PublishError::NoVersion(_) => with(Code::Usage)
                .hint("add `version: '1.0.0'` to the package, or add `--version 1.0.0`"),
            PublishError::NotBuildFile(_) => with(Code::Usage).hint(format!(
                "import the package in a `{BUILD_FILE}` in the project's root directory"
            )),
            PublishError::NotSelfContained(cause) => {
                let details = Vec::from_iter(cause.map(|error| Self::from(*error).summary().0));
                Self { causes: Vec::new(), details, ..with(Code::Evaluation) }
                    .hint("name imports and sources by their direct paths, without symlinks")
            }
            PublishError::Taken { .. } => with(Code::Failed).hint("choose a new version"),
        }
    }
}

fn update_hint(set: &Name) -> String {
    format!("run `assize update {set}` to use the current version")
}
