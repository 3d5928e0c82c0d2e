//! The thread of a running program: starts a core module or a component, and interprets its end.

use std::{
    ffi::OsString,
    io,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::{Arc, Once, atomic::Ordering::SeqCst},
};

use exec::{load_compiled, load_component, stack_bytes, trap_message};
use sandbox::wasi::End;
use wasmtime::{Linker, Module, ResourceLimiter, Store, WasmBacktrace, component::Component};
use wasmtime_wasi::{FsPerms, I32Exit, WasiCtxBuilder};

use crate::{
    Ambiguous, Event, Grant, Grants, ListenError, Rule, RunError,
    budget::Budget,
    profile::commands::DIRECTORIES,
    signals::Signals,
    system::{self, children::Family, socket::Listener},
};

/// The export of a module that says which variables and commands its script looks up.
const REPORTS_LOOKUPS: &str = "assize_lookups";

/// A program that has started, with everything that it may use.
pub(crate) struct Running {
    grants: Grants,
    /// The arguments and the variables of `grants`, without the loss of bytes that are not UTF-8.
    args: Vec<OsString>,
    env: Vec<OsString>,
    signals: Arc<Signals>,
    on_event: Arc<dyn Fn(Event) + Send + Sync>,
    /// Only the first refusal of network access is reported.
    refusal: Once,
}

impl Running {
    pub(crate) fn new(
        grants: Grants,
        args: Vec<OsString>,
        signals: Arc<Signals>,
        on_event: Arc<dyn Fn(Event) + Send + Sync>,
    ) -> Self {
        let env = system::variables(&grants.env);
        Self { grants, args, env, signals, on_event, refusal: Once::new() }
    }

    /// Runs the program, and then each program that replaces it through `exec`.
    pub(crate) fn run_all(
        mut self: Arc<Self>,
        mut code: PathBuf,
        mut family: Family,
    ) -> Result<i32, RunError> {
        let commands = family.commands.clone();
        loop {
            let ended = self.clone().run(&code, &mut family);
            if ended.is_err() {
                crate::screen::restore();
            }
            let Some(view) = &self.grants.view else { return ended };
            if !matches!(ended, Ok(0 | crate::CLOSED_PIPE) | Err(_)) {
                view.explain_failure();
            }
            let Some(commands) = &commands else { return ended };
            let Some(mut next) = family.loaded.take().filter(|_| family.inherited.is_some()) else {
                return commands.finish(&self.grants.args[0], view, ended);
            };
            commands.enter(&mut next);
            self.signals.reset();
            code = next.code;
            self = Arc::new(Self {
                grants: next.grants,
                args: next.args,
                env: next.env,
                signals: self.signals.clone(),
                on_event: self.on_event.clone(),
                refusal: Once::new(),
            });
        }
    }

    fn run(self: Arc<Self>, compiled: &Path, family: &mut Family) -> Result<i32, RunError> {
        let Some(component) = load_component(compiled).map_err(cannot_start)? else {
            return self.run_module(&load_compiled(compiled).map_err(cannot_start)?, family);
        };
        // A component uses the streams of this process.
        if let Some(inherited) = family.inherited.take() {
            system::children::adopt_streams(&inherited)
                .map_err(|error| cannot_start(io::Error::from(error).into()))?;
        }
        let ended = self.run_component(&component);
        // The component may have ended at the prompt for a password.
        crate::screen::restore();
        ended
    }

    fn run_component(self: Arc<Self>, component: &Component) -> Result<i32, RunError> {
        if !self.grants.mounts.is_empty() {
            return Err(RunError::Start(
                "its wrapper has mounts, which a component cannot use".into(),
            ));
        }
        if let Some(arg) = self.args.iter().find(|arg| arg.to_str().is_none()) {
            return Err(RunError::Start(format!(
                "the argument {arg:?} is not UTF-8, which a component requires"
            )));
        }
        if let Some(ambiguous) = self.grants.view.as_ref().and_then(|view| view.ambiguous()) {
            return exit_code(&ambiguous.into());
        }
        let files = self.grants.view.clone().map(|view| view as _);
        let program = component::Program::link(component, files).map_err(cannot_start)?;
        // A server must report a missing directory before its first request.
        self.wasi_builder(&self.grants.visible())?;
        if !component::is_http_handler(component) {
            return program
                .run(self)
                .map(|has_succeeded| i32::from(!has_succeeded))
                .or_else(|error| exit_code(&error));
        }
        let listeners: Vec<_> =
            self.listen()?.into_iter().map(|listener| listener.socket).collect();
        if listeners.is_empty() {
            return Err(RunError::NeedsAddress);
        }
        program.serve(self, listeners).map(|()| 0).map_err(cannot_start)
    }

    fn run_module(self: Arc<Self>, module: &Module, family: &mut Family) -> Result<i32, RunError> {
        if let Some(rule) = self.grants.network.iter().find(|rule| !matches!(rule, Rule::Tcp(_))) {
            return Err(RunError::NeedsComponent(rule.clone()));
        }
        let mut linker = Linker::new(module.engine());
        system::define(&mut linker).map_err(cannot_start)?;
        let mut env = self.env.clone();
        if let Some(view) = &self.grants.view {
            let reports_lookups = module.get_export(REPORTS_LOOKUPS).is_some();
            view.begin_module(&self.args, reports_lookups);
            self.signals.is_make.store(view.script.is_make(), SeqCst);
            if reports_lookups && self.grants.env.iter().all(|(name, _)| name != "PATH") {
                env.push(format!("PATH={}", DIRECTORIES.join(":")).into());
            }
        }
        let this = self.clone();
        let guest = system::Guest::new(
            &self.grants,
            self.args.clone(),
            &env,
            std::mem::take(family),
            self.signals.clone(),
            || Ok(self.listen()?),
            move || (this.on_event)(Event::Refused(None)),
        )?;
        let mut store = Store::new(module.engine(), guest);
        store.limiter(|guest| &mut guest.limiter);
        // The program may exit as early as the module's start function.
        let ended =
            match linker.instantiate_pre(module).map_err(cannot_start)?.instantiate(&mut store) {
                Ok(instance) => {
                    let main = instance.get_typed_func::<(), ()>(&mut store, "_start");
                    main.map_err(cannot_start)?.call(&mut store, ())
                }
                Err(error) => Err(error),
            };
        *family = std::mem::take(&mut store.data_mut().family);
        let Err(error) = ended else { return Ok(0) };
        match store.data().limiter.own.failed_allocation(&error) {
            Some(abort) => Err(RunError::Abort(abort)),
            None => exit_code(&error),
        }
    }

    fn wasi_builder(&self, directories: &[Grant]) -> Result<WasiCtxBuilder, RunError> {
        let mut builder = WasiCtxBuilder::new();
        builder.inherit_stdio().args(&self.grants.args).envs(&self.grants.env);
        // The guest has its thread to itself.
        builder.allow_blocking_current_thread(true);
        for Grant { host, guest, read_only } in directories {
            let perms = if *read_only { FsPerms::ReadOnly } else { FsPerms::ReadWrite };
            builder.preopened_dir(host, guest, perms).map_err(|error| RunError::Directory {
                path: host.clone(),
                reason: error.root_cause().to_string(),
            })?;
        }
        Ok(builder)
    }

    /// Listens on all granted TCP addresses.
    fn listen(&self) -> Result<Vec<Listener>, ListenError> {
        let mut listeners = Vec::new();
        for rule in &self.grants.network {
            if let Rule::Tcp(address) = rule {
                listeners.push(Listener::bind(*address)?);
            }
        }
        for (descriptor, listener) in (3..).zip(&listeners) {
            (self.on_event)(Event::Listening { address: listener.address, descriptor });
        }
        Ok(listeners)
    }
}

impl component::Host for Running {
    fn wasi(&self) -> wasmtime::Result<WasiCtxBuilder> {
        Ok(self.wasi_builder(&self.grants.visible())?)
    }

    fn limiter(&self) -> Box<dyn ResourceLimiter> {
        Box::new(Budget::new(&self.grants))
    }

    fn stack_bytes(&self) -> usize {
        stack_bytes()
    }

    fn rules(&self) -> &[Rule] {
        &self.grants.network
    }

    fn is_private(&self, address: IpAddr) -> bool {
        access::address::private_network(address).is_some()
    }

    fn refused(&self, missing: Rule) {
        self.refusal.call_once(|| (self.on_event)(Event::Refused(Some(missing))));
    }

    fn failed(&self, error: wasmtime::Error) {
        if let Err(error) = exit_code(&error) {
            (self.on_event)(Event::RequestFailed(error));
        }
    }
}

fn cannot_start(error: wasmtime::Error) -> RunError {
    RunError::Start(format!("{error:#}"))
}

/// Returns the exit code or the failure that an engine's error stands for.
fn exit_code(error: &wasmtime::Error) -> Result<i32, RunError> {
    if let Some(I32Exit(code)) = error.downcast_ref() {
        return Ok(*code);
    }
    if let Some(ambiguous) = error.downcast_ref::<Ambiguous>() {
        return Err(RunError::Start(ambiguous.to_string()));
    }
    if let Some(End::Abort(abort)) = error.downcast_ref() {
        return Err(RunError::Abort(abort.clone()));
    }
    let backtrace = error.downcast_ref::<WasmBacktrace>().map(exec::frames_of).unwrap_or_default();
    Err(RunError::Trap { trap: trap_message(error), backtrace })
}
