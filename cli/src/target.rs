//! Finds the action that a command-line argument refers to. The argument is an attribute or an
//! action id. Also looks up an action's package name, and checks whether the action was executed on
//! this machine.

pub(crate) use node::judgement::{displayed_name, package_name};

use node::eval::{About, Evaluation, Mode, Root};
use protocol::{action::Action, id::ActionId};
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
    /// `None` if an input has been neither built nor accepted, because the id of an action depends
    /// on the hashes of all its inputs.
    pub(crate) action: Option<ActionId>,
    /// The action, if only votes name the hashes of its inputs. The store may not have it.
    pub(crate) voted: Option<Action>,
    pub(crate) about: About,
}

/// Resolves `text` to an action. `text` is an action id, an unambiguous id prefix, or an attribute.
pub(crate) fn find(
    context: &Context,
    store: &std::sync::Arc<Store>,
    project: &Project,
    text: &str,
) -> Result<Target, CliError> {
    let by_id = |action| Target {
        label: text.into(),
        action: Some(action),
        voted: None,
        about: About::default(),
    };
    // Accept a complete id even if the store has no record of the action, because failed actions
    // have logs, too.
    if let Ok(action) = text.parse() {
        return Ok(by_id(action));
    }
    if text.starts_with("act:") {
        return match store.find_prefix(text)? {
            PrefixMatch::Action(action) => Ok(by_id(action)),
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
    let realiser = context.realiser(store, building.realise_options(context)?, display.observer());
    let known = realiser.known(&evaluation.derivations, &[only.derivation].into())?;
    if let Some((action @ Some(_), _)) = known.get(&only.derivation) {
        return Ok(Target {
            label: label(only),
            action: *action,
            voted: None,
            about: only.about.clone(),
        });
    }
    let judgement = context.judgement(store, None)?;
    let voted = judgement.resolve_action(&evaluation.derivations, only.derivation)?;
    Ok(Target {
        label: label(only),
        action: voted.as_ref().map(Action::id),
        voted,
        about: only.about.clone(),
    })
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
