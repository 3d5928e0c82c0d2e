//! Compares several executions of the same action.
//!
//! Execution is deterministic (SPEC §7). If two executions differ in any output, at least one of
//! them is wrong. This module does not decide which one. It only finds the first difference, and
//! groups executions that have the same result.

use std::collections::BTreeMap;

use protocol::{id::NarHash, name::Name};

/// The hashes of all outputs of one execution.
pub type OutputHashes = BTreeMap<Name, NarHash>;

/// The alphabetically first output in which two executions differ.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// Name of the output.
    pub output: Name,
    /// The output's hash in the first execution, or `None` if that execution has no such output.
    pub first: Option<NarHash>,
    /// The output's hash in the second execution, or `None` if that execution has no such output.
    pub second: Option<NarHash>,
}

/// Returns the first difference between two executions, or `None` if all their outputs are the
/// same.
pub fn compare(first: &OutputHashes, second: &OutputHashes) -> Option<Difference> {
    let mut names: Vec<_> = first.keys().chain(second.keys()).collect();
    names.sort();
    let output = names.into_iter().find(|name| first.get(*name) != second.get(*name))?;
    let hash = |result: &OutputHashes| result.get(output).copied();
    Some(Difference { output: output.clone(), first: hash(first), second: hash(second) })
}

/// Groups executions by their results. The largest group comes first, and groups of equal size are
/// sorted by result. The order of `executions` does not matter.
pub fn sides<W: Ord, R: Ord>(executions: impl IntoIterator<Item = (W, R)>) -> Vec<(R, Vec<W>)> {
    let mut sides: BTreeMap<R, Vec<W>> = BTreeMap::new();
    for (executor, result) in executions {
        sides.entry(result).or_default().push(executor);
    }
    let mut sides: Vec<_> = sides.into_iter().collect();
    for (_, executors) in &mut sides {
        executors.sort();
    }
    sides.sort_by_key(|(_, executors)| std::cmp::Reverse(executors.len()));
    sides
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses the outputs of an execution, written as `output:digit` and separated by spaces.
    fn result(text: &str) -> OutputHashes {
        let parse_output = |pair: &str| {
            let (name, digit) = pair.split_once(':').unwrap();
            (Name::new(name).unwrap(), NarHash::from_bytes([digit.as_bytes()[0]; 32]))
        };
        text.split_whitespace().map(parse_output).collect()
    }

    #[test]
    fn differing_executions_return_first_output() {
        let first_difference = |a, b| compare(&result(a), &result(b)).map(|d| d.output.to_string());
        assert_eq!(first_difference("out:1 dev:2", "dev:2 out:1"), None);
        assert_eq!(first_difference("out:1", "out:2").as_deref(), Some("out"));
        assert_eq!(first_difference("dev:1 out:1", "dev:2 out:2").as_deref(), Some("dev"));
        assert_eq!(first_difference("dev:1 out:1", "out:1").as_deref(), Some("dev"));
        assert_eq!(first_difference("", ""), None);
    }

    #[test]
    fn sides_do_not_depend_on_order() {
        let all = [("a", "out:1"), ("b", "out:2"), ("c", "out:1"), ("d", "out:3")];
        let sides_of = |order: &[usize]| {
            let named = sides(order.iter().map(|n| (all[*n].0, result(all[*n].1))));
            named.into_iter().map(|(_, executors)| executors.join("")).collect::<Vec<_>>()
        };
        assert_eq!(sides_of(&[0, 1, 2, 3]), ["ac", "b", "d"]);
        assert_eq!(sides_of(&[3, 2, 1, 0]), ["ac", "b", "d"]);
    }
}
