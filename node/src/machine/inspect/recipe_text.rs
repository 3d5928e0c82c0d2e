//! Compares two recipes as texts, which have one line for each argument, variable and setting.

use difference::{Difference, RowKind};
use protocol::{derivation::Recipe, nar};
use serde_json::Value;

/// Returns `None` if the recipes are equal.
pub(super) fn compare(left: &Recipe, right: &Recipe) -> Option<Difference> {
    if left == right {
        return None;
    }
    let archive = |recipe| {
        let text = lines(recipe).join("\n") + "\n";
        nar::dump_file(Vec::new(), false, text.len() as u64, text.as_bytes()).ok()
    };
    difference::compare(&archive(left)?, &archive(right)?).ok()
}

/// Returns the removed lines, and the added ones.
pub(super) fn changed_lines(difference: &Difference) -> [String; 2] {
    let rows = difference.rows();
    [RowKind::Left, RowKind::Right].map(|kind| {
        rows.iter().filter(|row| row.kind == kind).map(|row| row.text.as_str()).collect()
    })
}

fn lines(recipe: &Recipe) -> Vec<String> {
    let mut lines = vec![format!("abi {}", recipe.abi.name())];
    for step in &recipe.steps {
        lines.push(format!("run {}", step.run));
        lines.extend(step.args.iter().map(|argument| format!("  {argument}")));
        for (name, path) in [("stdin", &step.stdin), ("stdout", &step.stdout), ("cwd", &step.cwd)] {
            lines.extend(path.iter().map(|path| format!("{name} {path}")));
        }
    }
    lines.extend(recipe.env.iter().map(|(name, value)| format!("env {name}={value}")));
    match serde_json::from_str(&recipe.stdin) {
        Ok(settings) => add_settings("stdin", &settings, &mut lines),
        Err(_) => lines.push(format!("stdin {}", recipe.stdin)),
    }
    lines.extend(recipe.outputs.iter().map(|name| format!("output {name}")));
    lines.extend(recipe.executable.iter().map(|pattern| format!("executable {pattern}")));
    lines
}

/// Items of lists get no number, so that an inserted item changes only its own line.
fn add_settings(path: &str, value: &Value, lines: &mut Vec<String>) {
    match value {
        Value::Object(fields) => fields
            .iter()
            .for_each(|(name, field)| add_settings(&format!("{path}.{name}"), field, lines)),
        Value::Array(items) => {
            items.iter().for_each(|item| add_settings(&format!("{path}[]"), item, lines))
        }
        Value::String(text) => lines.push(format!("{path} {text}")),
        other => lines.push(format!("{path} {other}")),
    }
}
