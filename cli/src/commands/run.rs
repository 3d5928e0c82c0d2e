//! `assize run`: builds a package and runs its program.

use std::{net::SocketAddr, path::PathBuf, process::ExitCode};

use node::machine::votes::{
    listings::{Listing, Place},
    programs,
};
use node::{
    access::Permission,
    build::Limits,
    eval::Mode,
    machine::{Compiled, Package, install::pinning, single_root},
    run::{Event, Grant, Grants, Rule},
    shell::quote,
};
use report::{
    exit::{CliError, Code},
    output::{self, hint},
    program,
};

use crate::{
    args::{BuildArgs, ProjectArgs},
    context::Context,
};

/// Run a program from a package, building it if necessary
///
/// The program uses this terminal's stdin, stdout and stderr. `assize run` exits with the program's
/// exit code, or with 134 after a trap and 130 after Ctrl-C. The program has no access to files,
/// environment variables or the network, except for what you grant.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize run lua -- -e 'print(6 * 7)'", "assize run lua --dir . -- script.lua"))]
pub(crate) struct Run {
    /// Attribute of the package, or an action that was built or fetched [default: the top-level
    /// value of the file]
    #[arg(value_name = "ATTR|act:…", default_value = "", hide_default_value = true)]
    attribute: String,

    #[command(flatten)]
    project: ProjectArgs,

    #[command(flatten)]
    building: BuildArgs,

    /// Program in the package, such as `bin/lua.wasm` [default: chosen by the package, or the only
    /// program]
    #[arg(long, value_name = "PATH")]
    program: Option<String>,

    /// Grant access to a directory: PATH, or PATH=NAME if the program should see it under another
    /// name; add `:ro` for read-only access
    #[arg(long, value_name = "PATH[=NAME][:ro]")]
    dir: Vec<String>,

    /// Set an environment variable: NAME=VALUE, or NAME to inherit the current value
    #[arg(long, value_name = "NAME[=VALUE]")]
    env: Vec<String>,

    /// Grant network access: ADDRESS:PORT or udp:ADDRESS:PORT to listen, connect:HOST[:PORT] to
    /// connect
    ///
    /// Port 0 chooses a free port. The host `*` stands for all hosts, including this machine.
    ///
    /// Only components (WASI 0.2) can connect or use UDP. A core module gets its first listening
    /// socket as file descriptor 3, the second as 4, and so on.
    #[arg(long, value_name = "RULE")]
    net: Vec<Rule>,

    /// Arguments for the program
    #[arg(last = true, value_name = "ARGS")]
    args: Vec<String>,
}

fn check_arguments<'p>(
    access: impl IntoIterator<Item = &'p Permission>,
    grants: &Grants,
) -> Result<(), CliError> {
    if access.into_iter().any(Permission::is_current_directory)
        && let Some(path) = grants.upward_argument()
    {
        let what = format!("the program cannot use `{path}`, because it runs in `/`");
        return Err(CliError::new(Code::Usage, what)
            .hint("use an absolute path, and grant its directory with `--dir`"));
    }
    Ok(())
}

impl Run {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let mut grants = self.grants()?;
        let limits = context.machine.config()?.limits;
        // `prepare` closes the store before it returns, so that other commands can use the store
        // while the program runs.
        let (label, program) = self.prepare(context, limits, &mut grants)?;
        grants.memory = limits.memory;
        // Programs such as `uncompress` choose their job by their name.
        let chosen = self.program.as_ref().and_then(|path| path.rsplit('/').next());
        grants.args[0] =
            chosen.map_or(label.as_str(), |file| file.trim_end_matches(".wasm")).into();
        grants.add_absolute_names();
        let missing = grants.missing_directory();
        program.wrapper.iter().for_each(|wrapper| grants.apply(wrapper));
        let teller = context.clone();
        let on_event = move |event| {
            match event {
            Event::Listening { address, descriptor } => tell_listening(&teller, descriptor, address),
            Event::Refused(rule) => teller.tell(&hint(&format!(
                "the program tried to use the network, which was not granted; add `--net {}` before `--`",
                rule.map_or("127.0.0.1:8080".into(), |rule| quote(&rule.to_string()))
            ))),
            Event::RequestFailed(error) => program::tell_failed_request(&teller, &error),
        }
        };
        let ended = context.call().block_on(node::run::run(&program.code, grants, on_event))?;
        if let Some((file, directory)) = missing.filter(|_| program::has_failed(&ended)) {
            let directory = quote(&directory);
            context.tell(&hint(&format!(
                "the program has no access to `{file}`; add `--dir {directory}` before `--`"
            )));
        }
        program::exit_code(&label, ended, context.json)
    }

    /// Builds the package, compiles its program and grants its mounts. Also returns the name of the
    /// package.
    fn prepare(
        &self,
        context: &Context,
        limits: Limits,
        grants: &mut Grants,
    ) -> Result<(String, Compiled), CliError> {
        let store;
        let _node = context.machine.keep_node();
        let call = self.building.for_programs(&context.call());
        let package = if self.attribute.starts_with("act:") {
            store = context.machine.store()?;
            call.accepted_package(&store, &self.attribute)?
        } else if let Some(pinned) =
            pinning::pinned(&context.machine, &self.project.get(), &self.attribute)?
        {
            store = context.machine.store()?;
            let listing =
                Listing { name: self.attribute.clone(), place: Place::Pinned(pinned.clone()) };
            programs::warn(&call, [listing]);
            if context.machine.profile()?.refuses(&pinned) {
                return Err(report::packages::refusal(&self.attribute));
            }
            check_arguments(&pinned.access, grants)?;
            Package {
                label: self.attribute.clone(),
                name: protocol::name::Name::unknown(),
                nar: pinned.nar,
                main: Some(pinned.path),
            }
        } else {
            call.refresh_for_program(&self.project.get())?;
            let project = call.project_for_program(&self.project.get(), &self.attribute)?;
            call.choose_program(&project, &self.attribute)?;
            let origin = call.resolve(&project, Some(&self.attribute), Mode::Build)?;
            let options = self.building.options();
            if let Some(downloaded) =
                call.download_by_results(&origin, &self.attribute, &options)?
            {
                check_arguments(&downloaded.root.access, grants)?;
                store = downloaded.store;
                downloaded.package
            } else {
                let evaluation = call.evaluate_in(&origin, Some(&self.attribute), Mode::Build)?;
                check_arguments(&single_root(&evaluation, &self.attribute)?.access, grants)?;
                store = context.machine.store()?;
                call.announce_builds(&store, [(&origin, &evaluation)], &options)?;
                call.build_package_from(&store, &origin, &evaluation, &options)?
            }
        };
        let program = call.compile(&package, &store, self.program.as_deref(), limits)?;
        if let Some(wrapper) = &program.wrapper {
            let open = || store.open_nar(&package.nar).map_err(std::io::Error::other);
            grants.mounts =
                node::run::mounts(context.machine.cache(), wrapper, &package.nar, open)?;
        }
        Ok((package.label, program))
    }

    fn grants(&self) -> Result<Grants, CliError> {
        // The program's name is not known yet.
        let args = [String::new()].into_iter().chain(self.args.iter().cloned()).collect();
        let mut grants = Grants { args, network: self.net.clone(), ..Grants::default() };
        for text in &self.env {
            let (name, value) = match text.split_once('=') {
                Some((name, value)) => (name, value.to_owned()),
                None => match std::env::var(text) {
                    Ok(value) => (text.as_str(), value),
                    Err(_) => {
                        return Err(CliError::new(
                            Code::Usage,
                            format!("the environment variable `{text}` is not set, or is not valid UTF-8"),
                        )
                        .hint(format!("set a value with `--env {text}=VALUE`")));
                    }
                },
            };
            grants.env.push((name.into(), value));
        }
        for text in &self.dir {
            let (text, read_only) = match text.strip_suffix(":ro") {
                Some(text) => (text, true),
                None => (text.as_str(), false),
            };
            // To a C library, `.` and `/` are the same name. Go finds only the second.
            let default = if text == "." { "/" } else { text };
            let (host, guest) = text.split_once('=').unwrap_or((text, default));
            grants.directories.push(Grant {
                host: PathBuf::from(host),
                guest: guest.into(),
                read_only,
            });
        }
        Ok(grants)
    }
}

/// Prints the address on which the program will listen.
fn tell_listening(context: &Context, descriptor: u32, address: SocketAddr) {
    if context.json && !context.quiet {
        let listening =
            serde_json::json!({ "address": address.to_string(), "descriptor": descriptor });
        output::print_error(&output::envelope("listening", &listening).to_string());
    } else {
        context.tell(&format!("listening on {address}"));
    }
}
