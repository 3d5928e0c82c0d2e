//! `assize verify FILE`: checks a file against its source.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use difference::Difference;
use node::{
    eval::BUILD_FILE,
    fetch::FetchError,
    internal::verifying::{self, Check, Checked, Source, sha256},
    machine::{Call, Error, ProjectError},
};
use protocol::plain::escape_line;
use report::{
    Context,
    exit::{CliError, Code},
    output::{self, Style},
    releases,
};
use serde_json::json;
use store::Assembly;

#[derive(clap::Args, Debug, Default, PartialEq)]
pub(super) struct FileArgs {
    /// Source of the file: a directory, or a Git address as URL#COMMIT [default: the project in the
    /// current directory, or else above the file]
    #[arg(value_name = "SOURCE")]
    source: Option<String>,

    /// Directory of the project inside SOURCE
    #[arg(long, value_name = "DIR", requires = "source")]
    subdirectory: Option<PathBuf>,

    /// Attribute that has the file [default: all]
    #[arg(long, value_name = "ATTR")]
    attribute: Option<String>,

    /// Build the source even if trusted builders agree on its outputs
    #[arg(long)]
    no_substitute: bool,

    /// Let the source name Git repositories that are local or need your login
    #[arg(long)]
    private_git: bool,
}

impl FileArgs {
    pub(super) fn run(
        &self,
        context: &Context,
        call: &Call,
        path: &Path,
    ) -> Result<ExitCode, CliError> {
        let content = crate::artefact::read(path)?;
        let check = Check {
            path,
            content: &content,
            source: self.source(path)?,
            inside: self.subdirectory.as_deref().unwrap_or(Path::new("")),
            attribute: self.attribute.as_deref(),
            reads_private_git: self.private_git,
        };
        let checked = verifying::check(call, &check).map_err(explain)?;
        let difference = (checked.content != content).then(|| compare(&checked.content, &content));
        print(context, &check, &checked, difference.transpose()?.as_ref())?;
        if checked.content == content {
            return Ok(ExitCode::SUCCESS);
        }
        Err(CliError::new(Code::HashMismatch, format!("`{}` differs from what its source gives", path.display()))
            .hint("check the commit, and that the author has built the file with Assize; native compilers give other bytes"))
    }

    fn source(&self, file: &Path) -> Result<Source, CliError> {
        let Some(text) = &self.source else {
            let file = std::path::absolute(file)?;
            // The current directory comes first, because a download can bring a build file along.
            let mut places = [Path::new(".")].into_iter().chain(file.ancestors());
            let found =
                places.find(|directory| directory.join(BUILD_FILE).exists()).ok_or_else(|| {
                    CliError::new(
                        Code::Failed,
                        "the file is no release file, and its source is unknown",
                    )
                    .hint("add the source: a directory, or a Git address as URL#COMMIT")
                })?;
            return Ok(Source::Directory(found.into()));
        };
        match text.strip_prefix("git+").unwrap_or(text).rsplit_once('#') {
            _ if Path::new(text).exists() => Ok(Source::Directory(text.into())),
            Some((url, revision)) if !revision.is_empty() => {
                let local = std::path::absolute(url).ok().filter(|path| path.exists());
                let local = local.and_then(|path| url::Url::from_file_path(path).ok());
                Ok(Source::Git {
                    url: local.map_or(url.into(), Into::into),
                    revision: revision.into(),
                })
            }
            _ if text.contains(':') => {
                Err(CliError::new(Code::Usage, "the Git address has no commit")
                    .hint("append `#` and a commit or a tag"))
            }
            _ => Ok(Source::Directory(text.into())),
        }
    }
}

/// Replaces the hints that are meant for the author of a project.
fn explain(error: Error) -> CliError {
    let hint = match &error {
        Error::Project(ProjectError::Unreadable { .. } | ProjectError::OutsideRoot { .. }) => {
            "the source needs the author's `build.jsonnet`; if that is not at its top, add `--subdirectory DIR`"
        }
        Error::Fetch(cause)
            if let FetchError::NotUrl { .. } | FetchError::Status { status: 401..=404, .. } =
                **cause =>
        {
            "a foreign source may name only public repositories; if you trust this one, add `--private-git`"
        }
        _ => return error.into(),
    };
    CliError::from(error).hint(hint)
}

fn compare(expected: &[u8], found: &[u8]) -> Result<Difference, CliError> {
    let sides = match [expected, found].map(difference::internal::component::sections) {
        [Some(left), Some(right)] if left != right => [left, right].map(|sections| {
            Assembly::Directory(
                sections
                    .into_iter()
                    .map(|(name, content)| (name.into(), Assembly::file(content)))
                    .collect(),
            )
        }),
        _ => [expected, found].map(Assembly::file),
    };
    let [left, right] = sides.map(|side| {
        let mut archive = Vec::new();
        side.write(&[], &mut archive).map(|_| archive)
    });
    difference::compare(&left?, &right?).map_err(|error| CliError::from_error(Code::Failed, &error))
}

fn print(
    context: &Context,
    check: &Check<'_>,
    checked: &Checked,
    difference: Option<&Difference>,
) -> std::io::Result<()> {
    let Checked { source, output, path, content, judged } = checked;
    let file = check.path.to_string_lossy();
    releases::objections(judged).for_each(|line| context.tell(&line));
    if context.json {
        let data = json!({
            "file": file, "sha256": sha256(check.content), "source": source, "output": output,
            "path": path, "expectedSha256": sha256(content), "equal": difference.is_none(),
            "difference": difference, "reproducedBy": Vec::from_iter(judged.reproducers.keys()),
        });
        return output::json("verification", &data);
    }
    output::say(&format!("sha256  {}  {}", sha256(check.content), escape_line(&file)))?;
    output::say(&format!("source  {}", escape_line(source)))?;
    output::say(&format!("output  {}  {}", output.nar, escape_line(path)))?;
    output::say(&match judged.reproducers.is_empty() {
        true => "each step was built here, or is accepted by your policy".into(),
        false => releases::reproduced_by(judged),
    })?;
    let Some(difference) = difference else {
        return output::say(&Style::Good.paint("✔ the source gives this file"));
    };
    output::say(&Style::Error.paint("✘ that output differs from this file"))?;
    output::say(&format!("--- from the source, with the SHA-256 {}", sha256(content)))?;
    output::say(&format!("+++ {}", escape_line(&file)))?;
    difference.to_string().lines().try_for_each(output::say)
}
