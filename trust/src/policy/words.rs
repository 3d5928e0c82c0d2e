//! Describes a policy in sentences, for the terminal and for all pages.

use super::{Dissent, PackagePolicy, Policy, ProofRule, Rule, RuleSource};

/// Returns the packages to which a part of a policy applies. Names are in backticks.
pub fn packages(part: &PackagePolicy<'_>) -> String {
    match (part.source(), part.overriding()) {
        (RuleSource::Everything, _) => "all packages".into(),
        (RuleSource::Exemption { package, .. }, Some(overriding)) if package != overriding => {
            format!("`{package}`, with the override for `{overriding}`")
        }
        (RuleSource::Override { package, .. } | RuleSource::Exemption { package, .. }, _) => {
            format!("`{package}`")
        }
    }
}

fn voters(rule: &Rule, is_inner: bool) -> String {
    let Rule::AtLeast(rule) = rule else { return rule.to_string() };
    if let ([only], 1) = (rule.elements(), rule.need()) {
        return voters(only, is_inner);
    }
    let all = Vec::from_iter(rule.elements().iter().map(|element| voters(element, true)));
    let mut text = format!("{} of {}", rule.need(), all.join(", "));
    text.extend(rule.distinct().iter().map(|property| format!(", each with another {property}")));
    if is_inner { format!("({text})") } else { text }
}

fn requirement(part: PackagePolicy<'_>) -> String {
    let until = match part.source() {
        RuleSource::Exemption { until, .. } => format!(" until {until}"),
        RuleSource::Everything | RuleSource::Override { .. } => String::new(),
    };
    let proof = match part.execution_proof() {
        ProofRule::Any => "",
        ProofRule::Present => " with an execution proof",
        ProofRule::Known => " with an execution proof, after you have verified one of theirs",
        ProofRule::Verified => " with an execution proof that you have verified",
    };
    let dissent = match part.dissent() {
        Dissent::Hold => "stops the package",
        Dissent::Alarm => "only raises an alarm",
        Dissent::Ignore => "is ignored",
    };
    let voters = voters(part.rule(), false);
    format!(
        "for {}{until}, {voters} must agree{proof}, and a vote against {dissent}",
        packages(&part)
    )
}

/// Returns one sentence for each part of a policy, without a capital or a full stop.
pub fn rules(policy: &Policy) -> Vec<String> {
    let fresh = policy.package_policies().find_map(|part| part.fresh()).map(|age| {
        let hours = age.as_secs() / 3600;
        let (count, unit) = if hours % 24 == 0 { (hours / 24, "day") } else { (hours, "hour") };
        let plural = if count == 1 { "" } else { "s" };
        format!(
            "votes count for {count} {unit}{plural} after a member's last sign of life, and a new vote can be hidden from you for that long"
        )
    });
    policy.package_policies().map(requirement).chain(fresh).collect()
}
