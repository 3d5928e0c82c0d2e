//! Finds the action that a command-line argument refers to. The argument is an attribute or an
//! action id. Also looks up an action's package name, and checks whether the action was executed on
//! this machine.

pub(crate) use node::judgement::{displayed_name, package_name};

use node::eval::{Evaluation, Mode, Root};
use protocol::id::ActionId;
use store::{PrefixMatch, Store};

use crate::{
    build_args::BuildArgs,
    context::{Context, Project, label},
    exit::{CliError, Code},
    progress::Display,
};

/// The action that a command works on, with its display name.
pub(crate) struct Target {
    pub(crate) label: String,
    /// `None` if an input has not been built yet, because the id of an action depends on the hashes
    /// of all its inputs.
    pub(crate) action: Option<ActionId>,
}

/// Resolves `text` to an action. `text` is an action id, an unambiguous id prefix, or an attribute.
pub(crate) fn find(
    context: &Context,
    store: &std::sync::Arc<Store>,
    project: &Project,
    text: &str,
) -> Result<Target, CliError> {
    // Accept a complete id even if the store has no record of the action, because failed actions
    // have logs, too.
    if let Ok(action) = text.parse() {
        return Ok(Target { label: text.into(), action: Some(action) });
    }
    if text.starts_with("act:") {
        return match store.find_prefix(text)? {
            PrefixMatch::Action(action) => Ok(Target { label: text.into(), action: Some(action) }),
            PrefixMatch::Ambiguous { .. } => {
                Err(CliError::new(Code::NotFound, format!("`{text}` matches several actions"))
                    .hint("add more characters of the id"))
            }
            _ => Err(CliError::new(Code::NotFound, format!("unknown action `{text}`"))
                .hint("use an attribute instead, or build the package first")),
        };
    }
    let (_, evaluation) = context.evaluate(project, Some(text), Mode::Build)?;
    let only = single_root(&evaluation, text)?;
    context.add_sources(store, &evaluation)?;
    let building = BuildArgs { offline: true, no_substitute: true, ..BuildArgs::default() };
    let display = Display::new(String::new(), true, false);
    let realiser = context.realiser(
        store,
        building.realise_options(context, None, false)?,
        display.observer(),
    );
    let known = realiser.known(&evaluation.derivations, &[only.derivation].into())?;
    let action = known.get(&only.derivation).and_then(|(action, _)| *action);
    Ok(Target { label: label(only), action })
}

/// Returns the derivation of an attribute. Fails if there are several.
pub(crate) fn single_root<'e>(
    evaluation: &'e Evaluation,
    attribute: &str,
) -> Result<&'e Root, CliError> {
    match evaluation.roots.as_slice() {
        [only] => Ok(only),
        roots => {
            let what = match attribute {
                "" => format!("the project has {} packages; choose one", roots.len()),
                _ => format!("`{attribute}` contains {} packages; choose one", roots.len()),
            };
            Err(CliError::new(Code::Usage, what)
                .hint("run `assize eval --list` to list the attributes"))
        }
    }
}

impl Target {
    /// Returns the action. Fails if an input has not been built yet.
    pub(crate) fn require_action(&self) -> Result<ActionId, CliError> {
        self.action.ok_or_else(|| {
            CliError::new(
                Code::NotFound,
                format!("the inputs of `{}` have not been built yet", self.label),
            )
            .hint("run `assize build` first")
        })
    }
}

/// Returns `true` if an action was executed here but has no outputs, because it failed, was
/// stopped, or is still running. Such an action has a log.
pub(crate) fn ran_without_outputs(store: &Store, action: &ActionId) -> Result<bool, CliError> {
    Ok(store.realisation(action)?.is_none() && store.log_path(action).exists())
}
