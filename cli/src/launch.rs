//! Starts an installed program on behalf of its launcher. All user-supplied arguments are passed to
//! the program.

mod question;

use std::{
    env,
    ffi::OsString,
    io::{self, IsTerminal as _},
    path::{Path, PathBuf},
    process::ExitCode,
};

use platform::paths::Real as _;

use node::{
    access::Access,
    fault_marks,
    profile::{LAUNCH, LaunchError, Profile},
    run::{
        Event, RunError,
        profile::{Installed, commands::Commands, projects},
    },
    tools::Tools,
};
use protocol::{name::Name, plain::escape_line};
use report::{
    exit::{CliError, Code},
    output::{self, Colour},
    program, refusals,
};

use self::question::Question;
use crate::context::Context;

/// The exit codes of a child that has trapped, and of one that could not start.
const ABORTED: u8 = 134;
const NOT_STARTED: u8 = 126;

/// Acts as a launcher, if this executable is one. Otherwise returns `None`.
pub(crate) fn forward() -> Option<ExitCode> {
    let error = node::profile::forward()?;
    Some(
        CliError::new(Code::Failed, format!("cannot start Assize: {error}"))
            .hint("run `assize upgrade`")
            .report(false),
    )
}

/// Runs an installed program. Returns `None` if this process was not started by a launcher.
pub(crate) fn main() -> Option<ExitCode> {
    let mut args = env::args_os().skip(1);
    args.next().filter(|first| first == LAUNCH)?;
    let home = PathBuf::from(args.next()?);
    let generation = args.next()?.into_string().ok()?;
    let name = Name::new(args.next()?.into_string().ok()?).ok()?;
    Colour::Auto.decide();
    let args = std::iter::once(name.as_str().into()).chain(args).collect();
    let ended = run(home, &generation, &name, args);
    Some(ended.unwrap_or_else(|error| error.complete_hint(&Default::default()).report(false)))
}

/// Returns the approved access that the project declares for a pinned command.
///
/// After `assize allow --project`, a script's `PATH` still leads to the previous generation. The list
/// in the checkout applies at once, provided that the user has approved it.
fn declared_access(profile: &Profile, generation: &str, name: &Name) -> Result<Access, CliError> {
    if let Some(project) = projects::owner(generation)
        // Active tools must keep working while the files of the pins have a merge conflict.
        && let Ok(Some(tools)) = Tools::find()
    {
        let current = tools.generation();
        if projects::owner(&current) == Some(project) && profile.read(&current).is_ok() {
            return Ok(profile.clone().within(&current).declared(name)?);
        }
    }
    Ok(profile.declared(name)?)
}

fn run(
    home: PathBuf,
    generation: &str,
    name: &Name,
    args: Vec<OsString>,
) -> Result<ExitCode, CliError> {
    // The path leads through a generation, which can be deleted while the program runs.
    let home = home.real().map_err(|error| {
        CliError::unreadable(&home, &error)
            .hint("if the store has moved, run `assize upgrade --home DIR` with its new place")
    })?;
    // Test suites start programs with a new `HOME` each time.
    let cache = Profile::new(&home, Path::new("")).last_cache();
    let context = crate::context::with_cache(Some(home), cache, false, false)?;
    let profile = context.machine.profile()?.within(generation);
    let (ref name, mut program) = profile.command(generation, name)?;
    if profile.refuses(&program) {
        return Err(report::packages::refusal(name.as_str()));
    }
    warn_of_fault(&context, name, &program);
    program.access.extend(profile.allowed(name, &program)?);
    program.access.extend(declared_access(&profile, generation, name)?);
    let question =
        Question { name: name.clone(), profile: profile.clone(), program: program.clone() };

    let cannot_start = |error: LaunchError| {
        let described =
            |code| CliError::new(code, format!("cannot start `{name}`")).caused_by(Some(&error));
        match error {
            LaunchError::Archive(_) => described(Code::StoreDamaged)
                .hint(format!("run `assize store verify --repair`, then `assize upgrade {name}`")),
            _ => described(Code::Failed),
        }
    };
    let mut launch = profile
        .launch_asking(
            context.machine.cache(),
            &program,
            args,
            &own_files(&context),
            question.into_asker(),
        )
        .map_err(cannot_start)?;
    let (teller, owner) = (context.clone(), name.clone());
    let is_pinned = projects::owner(generation).is_some();
    launch.view.listen(move |notice, effect| {
        teller.tell(&refusals::describe(&owner, is_pinned, notice, effect))
    });
    let compiling = |percent| {
        if percent == 0 && io::stderr().is_terminal() {
            context.tell(&format!("compiling `{name}` to machine code, which is needed only once"));
        }
    };
    // Unlike `Machine::block_on`, this lets Ctrl-C kill the process. A shell breaks out of a loop
    // only if the process was killed by the signal.
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.build()?;
    let cache = context.machine.cache();
    // Only a compilation needs Tokio's drivers, whose sockets the caller's sandbox can forbid.
    let code = match profile.cached_code(cache, &program) {
        Some(code) => Ok(code),
        None => builder.enable_all().build()?.block_on(profile.code(cache, &program, compiling)),
    };
    let code = code.map_err(cannot_start)?;
    launch.allow(Commands::new(profile, cache, generation, program, report_child));
    let teller = context.clone();
    let on_event = move |event| match event {
        Event::Refused(Some(rule)) => {
            teller.tell(&format!("the package does not declare the network access `{rule}`"))
        }
        Event::RequestFailed(error) => program::tell_failed_request(&teller, &error),
        Event::Listening { .. } | Event::Refused(None) => {}
    };
    let ended = runtime.block_on(launch.run(&code, on_event));
    let reached_limit = matches!(ended, Err(RunError::Abort(_)));
    let code = program::exit_code(name.as_str(), ended, false);
    if reached_limit {
        context.tell(&output::hint(&format!("then run `assize upgrade {name}`")));
    }
    code
}

fn warn_of_fault(context: &Context, name: &Name, program: &Installed) {
    // A script's output must not change, and nobody would read the warning there.
    if io::stderr().is_terminal()
        && let Some(fault) =
            fault_marks::take_untold(context.machine.home(), name.as_str(), program)
    {
        context
            .tell(&escape_line(&format!("assize: warning: {}", report::packages::warning(&fault))));
    }
}

/// Reports a child that has trapped or could not start, and returns its exit code.
fn report_child(command: &str, ended: Result<i32, RunError>) -> u8 {
    let own = ended.as_ref().map_or(ABORTED, |code| *code as u8);
    let reported = program::exit_code(&protocol::plain::escape_line(command), ended, false);
    reported.map_err(|error| error.report(false)).map_or(NOT_STARTED, |_| own)
}

/// Returns the paths that a program could use to steal the key or take control of Assize.
fn own_files(context: &Context) -> Vec<PathBuf> {
    let mut paths = vec![
        context.machine.home().to_owned(),
        // These can have second names that the whole store lacks.
        context.machine.keys().path().with_file_name(""),
        context.machine.keys().path(),
        context.machine.config_file().into(),
        context.machine.cache().directory().into(),
    ];
    paths.extend(env::current_exe());
    paths.extend(context.machine.profile().ok().and_then(|profile| profile.last_cache()));
    let variables =
        ["ASSIZE_HOME", "ASSIZE_CACHE", crate::passphrase::PASSPHRASE_FILE].map(env::var_os);
    paths.extend(variables.into_iter().flatten().flat_map(std::path::absolute));
    let search_path = env::var_os("PATH").unwrap_or_default();
    let directories = env::split_paths(&search_path).filter(|dir| dir.is_absolute());
    paths.extend(directories.map(|dir| dir.join(node::shell::executable_name("assize"))));
    // The configuration may be a symlink, and can import the files next to its target.
    for config in context
        .machine
        .paths()
        .user_config
        .as_deref()
        .into_iter()
        .chain([context.machine.config_file()])
        .flat_map(Path::real)
    {
        let imports = config.parent().map(Path::to_owned);
        paths.extend(
            imports.filter(|dir| env::home_dir().is_none_or(|home| !home.starts_with(dir))),
        );
        paths.push(config);
    }
    if let Ok(directories) = platform::host::directories() {
        // The caller's own sandbox may forbid reading the list, and must not stop the program.
        for other in node::known_stores::list(&directories.config).unwrap_or_default() {
            let keys = node::attest::key::Keys::new(&other).path();
            paths.extend([keys.with_file_name(""), keys, other]);
        }
        paths.extend([directories.config, directories.store, directories.cache]);
    }
    paths
}
