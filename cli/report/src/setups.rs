//! Explains the choices in a derived build file.

use node::machine::project::setup::{Reason, Remark};
use protocol::plain::escape_line;

use crate::output;

pub fn line(remark: &Remark) -> String {
    escape_line(&match remark {
        Remark::Project { function, file } => format!("chose `{function}`, because of `{file}`"),
        Remark::Package { package, function, target, reason } => {
            format!("chose `{function}` and {target} for `{package}`, {}", because(reason))
        }
        Remark::Hosts { package, hosts, file } => {
            format!("`{package}` is built for {}, as in `{file}`", output::list(hosts))
        }
        Remark::UsualHost { package, host } => {
            format!("no script runs wasm-pack for `{package}`, so its `host` is the usual '{host}'")
        }
        Remark::UnreadScript { package, file } => format!("warning: `{file}` may build `{package}` in another way; compare its options with `host` in the build file"),
        Remark::Unfinished { cause } => format!("warning: the build file is not complete: {cause}"),
Remark::MissingBundler { package, bundler, file } => format!(
            "warning: `{file}` is for the bundler {bundler}, which Assize lacks; `{package}` gives \
             only the module and its JavaScript, without pages, assets or a start script"
        ),
        Remark::LeftOut { package } => format!(
            "left out the `cdylib` of `{package}`, which may be native code; to build it, call \
             `rust.modules` with `packages: ['{package}']` and its `target`"
        ),
        Remark::Unplanned { package, cause } => {
            format!("warning: `{package}` is judged by its direct dependencies alone: {cause}")
        }
        Remark::NoMain => {
            "warning: found no `main` in these files; for a module with exports, call `wasm.library`"
                .into()
        }
    })
}

fn because(reason: &Reason) -> String {
    match reason {
        Reason::Crate { name, host } => format!("because it is compiled with `{name}`, for {host}"),
        Reason::Script { file } => format!("as in `{file}`"),
        Reason::Settings => "because the settings of Cargo or rustup name that target".into(),
        Reason::Guess => "as a guess: no crate and no setting reveals its host; for WASI or a \
                          component, set `target` to wasm32-wasip1 or wasm32-wasip2"
            .into(),
    }
}
