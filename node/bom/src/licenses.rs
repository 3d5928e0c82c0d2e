//! Turns what authors write about licences into terms of SPDX expressions.

use std::collections::BTreeSet;

use spdx::{
    Expression, ParseMode,
    expression::{ExprNode, Operator},
};

/// Maximum length of an expression that is parsed, in bytes.
const BYTES_MAX: usize = 4096;

/// Accepts the old syntax of Cargo, but does not guess what `BSD` or `GPL` means.
fn parse(text: &str) -> Option<Expression> {
    let mode =
        ParseMode { allow_imprecise_license_names: false, allow_unknown: false, ..ParseMode::LAX };
    (text.len() <= BYTES_MAX && !text.contains("Ref-"))
        .then(|| Expression::parse_mode(text, mode).ok())?
}

/// Terms that are joined by `OR`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Choice(BTreeSet<String>);

impl Choice {
    fn text(self) -> String {
        Vec::from_iter(self.0).join(" OR ")
    }

    /// Returns the text as an operand of `AND`, which binds more tightly than `OR`.
    fn operand_text(self) -> String {
        if self.0.len() > 1 { format!("({})", self.text()) } else { self.text() }
    }
}

/// Choices that are joined by `AND`. Sets make the order of the author's operands irrelevant.
#[derive(Default)]
struct Conjunction(BTreeSet<Choice>);

impl Conjunction {
    fn from_license(license: String) -> Self {
        Self::from_choice(Choice([license].into()))
    }

    fn from_choice(choice: Choice) -> Self {
        Self([choice].into())
    }

    fn and(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    fn or(self, other: Self) -> Self {
        let mut choice = self.into_choice();
        choice.0.extend(other.into_choice().0);
        Self::from_choice(choice)
    }

    /// Returns the only choice. Several choices become a single term.
    fn into_choice(mut self) -> Choice {
        if self.0.len() == 1 {
            return self.0.pop_first().expect("there is one choice");
        }
        let operands = Vec::from_iter(self.0.into_iter().map(Choice::operand_text));
        Choice([operands.join(" AND ")].into())
    }
}

/// Returns the terms that all apply, each in one spelling. Any other text is one term.
pub(crate) fn terms(text: &str) -> BTreeSet<String> {
    let Some(expression) = parse(text) else {
        return BTreeSet::from_iter((!text.trim().is_empty()).then(|| text.trim().into()));
    };
    // The nodes are in postfix order.
    let mut operands: Vec<Conjunction> = Vec::new();
    for node in expression.iter() {
        let operand = match node {
            ExprNode::Req(license) => Conjunction::from_license(license.req.to_string()),
            ExprNode::Op(operator) => {
                let right = operands.pop().unwrap_or_default();
                let left = operands.pop().unwrap_or_default();
                match operator {
                    Operator::And => left.and(right),
                    Operator::Or => left.or(right),
                }
            }
        };
        operands.push(operand);
    }
    operands.into_iter().flat_map(|operand| operand.0).map(Choice::text).collect()
}

/// Returns the identifier for a term that SPDX does not list.
pub(crate) fn reference(term: &str) -> Option<String> {
    let name = term
        .trim_start_matches("LicenseRef-")
        .replace(|character: char| !character.is_ascii_alphanumeric() && character != '.', "-");
    // Validators know `+` only as a part of some names.
    (term.contains('+') || parse(term).is_none()).then(|| {
        format!("LicenseRef-{name:.40}-{:.8}", blake3::hash(term.as_bytes()).to_hex().as_str())
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn spellings_give_the_same_terms() {
        for (text, expected) in [
            ("MIT/Apache-2.0", &["Apache-2.0 OR MIT"][..]),
            ("(MIT OR Apache-2.0) AND Zlib AND ISC", &["Apache-2.0 OR MIT", "ISC", "Zlib"]),
            ("MIT OR Zlib AND (ISC OR 0BSD)", &["(0BSD OR ISC) AND Zlib OR MIT"]),
            (
                "GPL-3.0-or-later WITH GCC-exception-3.1",
                &["GPL-3.0-or-later WITH GCC-exception-3.1"],
            ),
            ("BSD", &["BSD"]),
            (" ", &[]),
        ] {
            assert_eq!(Vec::from_iter(super::terms(text)), expected);
        }
    }
}
