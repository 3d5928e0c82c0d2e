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

/// Returns the terms that all apply, each in one spelling. Any other text is one term.
pub(crate) fn terms(text: &str) -> BTreeSet<String> {
    let Some(expression) = parse(text) else {
        return BTreeSet::from_iter((!text.trim().is_empty()).then(|| text.trim().into()));
    };
    // Each operand is a conjunction of alternatives.
    let mut operands: Vec<BTreeSet<BTreeSet<String>>> = Vec::new();
    let either = |it: BTreeSet<String>| Vec::from_iter(it).join(" OR ");
    let alternatives = |mut all: BTreeSet<BTreeSet<String>>| match all.len() {
        1 => all.pop_first().unwrap_or_default(),
        _ => {
            let parts = all
                .into_iter()
                .map(|it| if it.len() > 1 { format!("({})", either(it)) } else { either(it) });
            [Vec::from_iter(parts).join(" AND ")].into()
        }
    };
    for node in expression.iter() {
        let mut pair = || operands.split_off(operands.len().saturating_sub(2)).into_iter();
        let operand = match node {
            ExprNode::Req(it) => [[it.req.to_string()].into()].into(),
            ExprNode::Op(Operator::And) => pair().flatten().collect(),
            ExprNode::Op(Operator::Or) => [pair().flat_map(alternatives).collect()].into(),
        };
        operands.push(operand);
    }
    operands.into_iter().flatten().map(either).collect()
}

/// Returns the identifier for a term that SPDX does not list.
pub(crate) fn reference(term: &str) -> Option<String> {
    let name = term
        .trim_start_matches("LicenseRef-")
        .replace(|it: char| !it.is_ascii_alphanumeric() && it != '.', "-");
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
