//! Describes how a build differs from another one of its name.

use difference::{Difference, Row, RowKind, Side};
use node::namesake::{Cause, Change, Maker, Namesake};
use trust::date::Day;

use crate::output::{count, list};

/// Maximum number of lines of a difference in a brief description.
const BRIEF_LINES_MAX: usize = 16;

/// Describes all causes. The texts may come from other people.
pub fn whole(namesake: &Namesake) -> Vec<String> {
    let causes = namesake.causes.iter().flat_map(|cause| describe(cause, &namesake.maker));
    [heading(namesake)].into_iter().chain(causes).collect()
}

/// Describes the beginning of the first cause.
pub fn brief(namesake: &Namesake) -> Vec<String> {
    let mut lines = vec![heading(namesake)];
    let first = namesake.causes.iter().take(1).flat_map(|cause| describe(cause, &namesake.maker));
    let mut first = Vec::from_iter(first);
    let cut = first.split_off(first.len().min(BRIEF_LINES_MAX));
    lines.extend(first);
    lines.extend((!cut.is_empty()).then(|| format!("    and {} more", count(cut.len(), "line"))));
    let others = namesake.causes.len().saturating_sub(1);
    lines.extend((others > 0).then(|| format!("  and {}", count(others, "further difference"))));
    lines
}

/// Returns `true` if [`brief`] leaves something out.
pub fn is_long(namesake: &Namesake) -> bool {
    brief(namesake) != whole(namesake)
}

fn heading(Namesake { name, action, maker, .. }: &Namesake) -> String {
    match maker {
        Maker::Builder { builder } => {
            format!("{builder} has built `{name}` from other inputs, as {action}")
        }
        Maker::Group { version } => {
            let version = version.as_ref().map(|version| format!(" {version}")).unwrap_or_default();
            format!("the group has built `{name}`{version} from other inputs, as {action}")
        }
        Maker::Own { finished } => {
            format!(
                "`{name}` has other inputs than its build of {}, {action}",
                Day::from_time(*finished)
            )
        }
    }
}

fn describe(Cause { inputs, users, step, change }: &Cause, maker: &Maker) -> Vec<String> {
    let (theirs, ours) = match maker {
        Maker::Builder { builder } => (builder.as_str(), "yours"),
        Maker::Group { .. } => ("the group", "yours"),
        Maker::Own { .. } => ("before", "now"),
    };
    let sides = format!("(- {theirs}, + {ours})");
    let input = inputs.last().map(ToString::to_string).unwrap_or_default();
    let (fact, details) = match change {
        Change::Content { source, left, right, difference } => {
            let what = source.as_ref().and_then(|path| path.file_name()).map_or_else(
                || format!("the input `{input}` of `{step}`"),
                |file| {
                    format!(
                        "the source `{}`, which is the input `{input}` of `{step}`,",
                        file.display()
                    )
                },
            );
            let hashes = || {
                vec![
                    format!("-{left}"),
                    format!("+{right}"),
                    "one of these archives is not available".into(),
                ]
            };
            (format!("{what} differs {sides}"), difference.as_ref().map_or_else(hashes, text))
        }
        Change::Only { side } => {
            let sign = if *side == Side::Left { '-' } else { '+' };
            (format!("`{step}` has other inputs {sides}"), vec![format!("{sign}{input}")])
        }
        Change::Download { left, right } => (
            format!("the download `{step}` differs {sides}"),
            vec![format!("-{left}"), format!("+{right}")],
        ),
        Change::Recipe { difference } => {
            (format!("the recipe of `{step}` differs {sides}"), text(difference))
        }
    };
    let mut lines = vec![format!("  {fact}")];
    let users = list(users.iter().rev().map(|user| format!("`{user}`")));
    lines.extend((!users.is_empty()).then(|| format!("    and so do the steps after it: {users}")));
    lines.extend(details.iter().map(|line| format!("    {line}")));
    lines
}

fn text(difference: &Difference) -> Vec<String> {
    let line = |Row { depth, kind, text }: Row| {
        let text = match kind {
            // The path of an archive that is a single file says nothing.
            RowKind::Heading if text == "." => return None,
            RowKind::Heading => text
                .replace("on the left", "in the other build")
                .replace("on the right", "in this build"),
            RowKind::Common => format!(" {text}"),
            RowKind::Left => format!("-{text}"),
            RowKind::Right => format!("+{text}"),
        };
        Some("  ".repeat(depth) + &text)
    };
    difference.rows().into_iter().filter_map(line).collect()
}
