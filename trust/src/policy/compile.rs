//! The policy compiler.
//!
//! A single pass replaces names with their rules, and limits the depth and the number of rules.
//! Without limits, a short policy could grow exponentially, for example if each rule refers to the
//! previous one twice.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use protocol::{glob::Glob, name::Name, spelling};
use serde_json::{Map, Value};

use super::{
    AtLeast, Attribute, Dissent, Exemption, Note, Override, Policy, PolicyError, PolicyFault,
    Preset, ProofRule, Rule, Terms, Voter, VoterPool, VoterTable, rule::Agreement,
};
use crate::{
    collections::inserted,
    compat,
    date::Day,
    limits,
    roster::{self, EVERYONE, Roster, SELF},
};

const POLICY_FIELDS: [&str; 8] =
    ["preset", "rule", "dissent", "executionProof", "fresh", "rules", "overrides", "exemptions"];
const OVERRIDE_FIELDS: [&str; 4] = ["package", "rule", "dissent", "executionProof"];
const EXEMPTION_FIELDS: [&str; 4] = ["package", "rule", "until", "why"];
const RULE_FIELDS: [&str; 3] = ["atLeast", "of", "distinct"];

/// The group trusted by [`Preset::Solo`]. It contains the owner's other machines.
pub(crate) const MINE: &str = "mine";

type Object = Map<String, Value>;

pub(super) struct Compiler<'a> {
    roster: &'a Roster,
    voters: VoterTable,
    now: u64,
    /// The policy's named rules, before compilation.
    rules: BTreeMap<&'a str, &'a Value>,
    /// Names of the rules that are being compiled, outermost first.
    replacing: Vec<&'a str>,
    /// Number of rules so far.
    rule_count: usize,
    notes: Vec<Note>,
}

/// A threshold, as written in the policy.
enum Threshold {
    Number(u64),
    Majority,
    TwoThirds,
    All,
}

impl Threshold {
    /// Returns the threshold for `n` elements, rounded up. `n` must not be 0.
    fn for_elements(&self, n: usize) -> u64 {
        match self {
            Self::Number(need) => *need,
            Self::Majority => majority(n) as u64,
            Self::TwoThirds => two_thirds(n) as u64,
            Self::All => n as u64,
        }
    }
}

/// Returns the smallest number that is more than half of `n`.
fn majority(n: usize) -> usize {
    n / 2 + 1
}

/// Returns the smallest number that is at least two thirds of `n`.
fn two_thirds(n: usize) -> usize {
    (2 * n).div_ceil(3)
}

fn fail<T>(at: &str, fault: PolicyFault) -> Result<T, PolicyError> {
    Err(PolicyError { at: at.to_owned(), fault })
}

fn expected<T>(at: &str, expected: &'static str, found: &Value) -> Result<T, PolicyError> {
    let found = match found {
        Value::Null => "null".into(),
        Value::Bool(_) | Value::Number(_) => format!("`{found}`"),
        Value::String(text) => {
            format!("`{}`", text.chars().take(40).collect::<String>().escape_debug())
        }
        Value::Array(_) => "a list".into(),
        Value::Object(_) => "an object".into(),
    };
    fail(at, PolicyFault::Expected { expected, found })
}

fn object<'v>(
    value: &'v Value,
    at: &str,
    description: &'static str,
) -> Result<&'v Object, PolicyError> {
    match value {
        Value::Object(object) => Ok(object),
        other => expected(at, description, other),
    }
}

fn text<'v>(value: &'v Value, at: &str, description: &'static str) -> Result<&'v str, PolicyError> {
    match value {
        Value::String(text) => Ok(text),
        other => expected(at, description, other),
    }
}

fn elements<'v>(value: Option<&'v Value>, at: &str) -> Result<&'v [Value], PolicyError> {
    match value {
        None => Ok(&[]),
        Some(Value::Array(elements)) if elements.len() > limits::RULES_MAX => {
            fail(at, PolicyFault::TooManyElements { found: elements.len() })
        }
        Some(Value::Array(elements)) => Ok(elements),
        Some(other) => expected(at, "a list", other),
    }
}

fn fields(object: &Object, at: &str, known: &[&'static str]) -> Result<(), PolicyError> {
    match object.keys().find(|field| !known.contains(&compat::policy_field(field))) {
        None => Ok(()),
        Some(field) => {
            let meant = spelling::nearest(field, known.iter().copied());
            fail(at, PolicyFault::UnknownField { field: field.chars().take(40).collect(), meant })
        }
    }
}

fn required<'v>(
    object: &'v Object,
    at: &str,
    field: &'static str,
) -> Result<&'v Value, PolicyError> {
    match object.get(field) {
        Some(value) => Ok(value),
        None => fail(at, PolicyFault::MissingField(field)),
    }
}

fn package(object: &Object, at: &str) -> Result<Glob, PolicyError> {
    let pattern = text(required(object, at, "package")?, &format!("{at}.package"), "a pattern")?;
    Glob::new(pattern).map_err(|error| PolicyError {
        at: format!("{at}.package"),
        fault: PolicyFault::InvalidPattern(error),
    })
}

fn dissent(object: &Object, at: &str, default: Dissent) -> Result<Dissent, PolicyError> {
    let at = format!("{at}.dissent");
    match object.get("dissent") {
        None => Ok(default),
        Some(value) => match value.as_str() {
            Some("hold") => Ok(Dissent::Hold),
            Some("alarm") => Ok(Dissent::Alarm),
            Some("ignore") => Ok(Dissent::Ignore),
            Some(_) | None => expected(&at, "`hold`, `alarm` or `ignore`", value),
        },
    }
}

fn execution_proof(
    object: &Object,
    at: &str,
    default: ProofRule,
) -> Result<ProofRule, PolicyError> {
    let old = object.get(compat::WITNESS);
    let field = if old.is_some() { compat::WITNESS } else { "executionProof" };
    let at = format!("{at}.{field}");
    if let Some(old) = old.filter(|_| object.contains_key("executionProof")) {
        return expected(&at, "nothing, because `executionProof` replaces this field", old);
    }
    match object.get(field) {
        None => Ok(default),
        Some(value) => match value.as_str() {
            Some("any") => Ok(ProofRule::Any),
            Some("present") => Ok(ProofRule::Present),
            Some("known") => Ok(ProofRule::Known),
            Some("verified") => Ok(ProofRule::Verified),
            Some(_) | None => expected(&at, "`any`, `present`, `known` or `verified`", value),
        },
    }
}

fn age(value: &Value) -> Result<Duration, PolicyError> {
    let parse = || {
        let (number, unit) = value.as_str()?.split_once(' ')?;
        let hours = match unit {
            "hour" | "hours" => 1,
            "day" | "days" => 24,
            _ => return None,
        };
        let is_plain = number.len() <= 4 && !number.starts_with(['0', '+']);
        let number = number.parse::<u64>().ok().filter(|_| is_plain)?;
        Some(Duration::from_hours(number * hours))
    };
    parse().map_or_else(
        || expected("policy.fresh", "an age such as `12 hours` or `7 days`", value),
        Ok,
    )
}

impl<'a> Compiler<'a> {
    pub(super) fn new(roster: &'a Roster, now: u64) -> Self {
        let voters = VoterTable::from_roster(roster, now);
        Self {
            roster,
            voters,
            now,
            rules: BTreeMap::new(),
            replacing: vec![],
            rule_count: 0,
            notes: vec![],
        }
    }

    pub(super) fn policy(mut self, policy: &'a Value) -> Result<Policy, PolicyError> {
        let at = "policy";
        let (mut overrides, mut exemptions) = (Vec::new(), Vec::new());
        let terms = match policy {
            Value::String(name) => match Preset::from_name(name) {
                Some(preset) => self.preset(preset, at)?,
                None => {
                    let meant = spelling::nearest(name, Preset::ALL.map(Preset::name));
                    return fail(
                        at,
                        PolicyFault::UnknownPreset { name: name.chars().take(40).collect(), meant },
                    );
                }
            },
            Value::Object(object) => {
                fields(object, at, &POLICY_FIELDS)?;
                self.rules(object.get("rules"))?;
                let terms = self.terms(object, at, None)?;
                for (n, value) in
                    elements(object.get("overrides"), "policy.overrides")?.iter().enumerate()
                {
                    overrides.push(self.overriding(
                        value,
                        &format!("policy.overrides[{n}]"),
                        &terms,
                    )?);
                }
                for (n, value) in
                    elements(object.get("exemptions"), "policy.exemptions")?.iter().enumerate()
                {
                    exemptions.extend(self.exemption(value, &format!("policy.exemptions[{n}]"))?);
                }
                terms
            }
            other => return expected(at, "the name of a preset or an object", other),
        };
        let fresh = policy.get("fresh").map(age).transpose()?;
        let Self { voters, notes, now, .. } = self;
        Ok(Policy {
            terms,
            overrides,
            exemptions,
            voters,
            notes,
            fresh,
            now,
            agreed: None,
            is_binding: false,
        })
    }

    /// Reads the named rules. Each must be valid, even if it is not used.
    fn rules(&mut self, value: Option<&'a Value>) -> Result<(), PolicyError> {
        let at = "policy.rules";
        let Some(value) = value else { return Ok(()) };
        let rules = object(value, at, "an object that maps names to rules")?;
        if rules.len() > limits::RULES_MAX {
            return fail(at, PolicyFault::TooManyElements { found: rules.len() });
        }
        for (name, value) in rules {
            let parsed = Name::new(name.as_str());
            let parsed = parsed.map_err(|error| PolicyError {
                at: at.into(),
                fault: PolicyFault::InvalidName(error),
            })?;
            let ambiguous = |other| fail(at, PolicyFault::Ambiguous { name: name.clone(), other });
            if roster::is_reserved(name) {
                return ambiguous("a preset or keyword");
            }
            if self.roster.get(&parsed).is_some() {
                return ambiguous("a builder");
            }
            if self.roster.group(&parsed).next().is_some() {
                return ambiguous("a group");
            }
            self.rules.insert(name, value);
        }
        for name in rules.keys() {
            self.named_rule(name, &format!("{at}.{name}"), 0)?;
        }
        Ok(())
    }

    /// Compiles the conditions of a policy or an override. `base` is the policy that an override
    /// belongs to, or `None` for the policy itself.
    fn terms(
        &mut self,
        object: &'a Object,
        at: &str,
        base: Option<&Terms>,
    ) -> Result<Terms, PolicyError> {
        let mut terms = match (object.get("preset"), object.get("rule")) {
            (Some(_), Some(_)) => {
                return fail(at, PolicyFault::ConflictingFields("preset", "rule"));
            }
            (None, None) => self.preset(Preset::Majority, at)?,
            (Some(value), None) => {
                let at = format!("{at}.preset");
                match value.as_str().and_then(Preset::from_name) {
                    Some(preset) => self.preset(preset, &at)?,
                    None => return expected(&at, "the name of a preset", value),
                }
            }
            (None, Some(value)) => {
                let at = format!("{at}.rule");
                match value.as_str().and_then(Preset::from_name) {
                    Some(preset) => self.preset(preset, &at)?,
                    None => {
                        let rule = self.rule(value, &at, 0)?;
                        self.add_notes(&rule, &at);
                        let dissent = base.map_or(Dissent::Alarm, |base| base.dissent);
                        let execution_proof =
                            base.map_or(ProofRule::Any, |base| base.execution_proof);
                        Terms { rule, dissent, execution_proof, preset: None }
                    }
                }
            }
        };
        terms.dissent = dissent(object, at, terms.dissent)?;
        terms.execution_proof = execution_proof(object, at, terms.execution_proof)?;
        Ok(terms)
    }

    fn overriding(
        &mut self,
        value: &'a Value,
        at: &str,
        base: &Terms,
    ) -> Result<Override, PolicyError> {
        let object = object(value, at, "an object")?;
        fields(object, at, &OVERRIDE_FIELDS)?;
        required(object, at, "rule")?;
        Ok(Override { package: package(object, at)?, terms: self.terms(object, at, Some(base))? })
    }

    /// Compiles an exemption. Returns `None` if the exemption has expired.
    fn exemption(&mut self, value: &'a Value, at: &str) -> Result<Option<Exemption>, PolicyError> {
        let object = object(value, at, "an object")?;
        fields(object, at, &EXEMPTION_FIELDS)?;
        let package = package(object, at)?;
        let rule_at = format!("{at}.rule");
        let rule = required(object, at, "rule")?;
        let notes = self.notes.len();
        let rule = match rule.as_str().and_then(Preset::from_name) {
            Some(preset) => self.preset(preset, &rule_at)?.rule,
            None => {
                let rule = self.rule(rule, &rule_at, 0)?;
                self.add_notes(&rule, &rule_at);
                rule
            }
        };
        let until_at = format!("{at}.until");
        let until = text(required(object, at, "until")?, &until_at, "a date")?;
        let Some(last_day) = Day::parse(until) else {
            return fail(&until_at, PolicyFault::InvalidDate(until.chars().take(40).collect()));
        };
        let why_at = format!("{at}.why");
        let why = text(required(object, at, "why")?, &why_at, "a reason")?;
        if why.is_empty() || why.len() > limits::NOTE_BYTES_MAX || why.chars().any(char::is_control)
        {
            return fail(&why_at, PolicyFault::InvalidReason);
        }
        let until = until.to_owned();
        if last_day.is_over(self.now) {
            // The exemption no longer applies, so drop the notes about its rule.
            self.notes.truncate(notes);
            let package = package.as_str().to_owned();
            self.notes.push(Note::ExemptionOver { at: at.to_owned(), package, until });
            return Ok(None);
        }
        Ok(Some(Exemption { package, rule, until, last_day, why: why.to_owned() }))
    }

    fn preset(&mut self, preset: Preset, at: &str) -> Result<Terms, PolicyError> {
        let everyone = self.all_voters();
        let (n, own) = (everyone.len(), self.voter(&roster::self_name()));
        let over_everyone = |need, distinct: &[Attribute]| {
            at_least(need, everyone.clone(), distinct, VoterPool::Everyone)
        };
        let rule = match preset {
            Preset::LocalOnly => own,
            Preset::Solo => {
                let mine = Name::new(MINE).expect("`mine` is a valid name");
                let mine = self.roster.group(&mine).map(|name| self.voter(name));
                at_least(1, [own].into_iter().chain(mine).collect(), &[], VoterPool::List)
            }
            Preset::One => over_everyone(1, &[]),
            // With only one voter, a threshold of two could never be reached. A new user who builds
            // alone must not get an error.
            Preset::Majority | Preset::TwoThirds if n == 1 => own,
            Preset::Majority => over_everyone(majority(n).max(2), &[]),
            Preset::TwoThirds => over_everyone(two_thirds(n).max(2), &[]),
            Preset::Strict => {
                let operators = self.operators(&everyone);
                if operators < 3 {
                    return fail(at, PolicyFault::TooFewOperators { need: 3, of: operators });
                }
                let all = vec![
                    over_everyone(two_thirds(n), &[]),
                    over_everyone(3, &[Attribute::Operator]),
                    over_everyone(2, &[Attribute::Arch, Attribute::Engine]),
                ];
                at_least(all.len(), all, &[], VoterPool::List)
            }
        };
        match preset {
            Preset::LocalOnly => {}
            Preset::One | Preset::Solo | Preset::Majority | Preset::TwoThirds
                if !self.met_by(&rule, |name, expired| !expired && name != SELF)
                    && !everyone.iter().any(|rule| self.has_expired_voter(rule)) =>
            {
                self.notes.push(Note::OnlySelf { at: at.to_owned(), preset, attesters: n - 1 });
            }
            Preset::One | Preset::Solo | Preset::Majority | Preset::TwoThirds | Preset::Strict => {
                self.add_notes(&rule, at);
            }
        }
        self.count_rules(rule_size(&rule), at)?;
        let (dissent, execution_proof) = (preset.dissent(), preset.execution_proof());
        Ok(Terms { rule, dissent, execution_proof, preset: Some(preset) })
    }

    /// Adds notes about a rule for the policy's owner.
    fn add_notes(&mut self, rule: &Rule, at: &str) {
        if !self.met_by(rule, |_, expired| !expired) {
            let expired = rule.voters().into_iter().filter(|voter| self.voters[*voter].expired);
            let expired = expired.map(|voter| voter.name().clone()).collect();
            self.notes.push(Note::Expired { at: at.to_owned(), expired });
        } else if !self.met_by(rule, |name, expired| !expired && name != SELF) {
            self.notes.push(Note::NeedsSelf { at: at.to_owned() });
        }
    }

    /// Returns `true` if the rule is satisfied when all selected voters agree. `select` receives a
    /// voter's name and a flag that is `true` if the voter has expired.
    fn met_by(&self, rule: &Rule, select: impl Fn(&str, bool) -> bool) -> bool {
        rule.met(&self.voters, &|voter| {
            select(voter.name().as_str(), self.voters[voter].expired)
                .then_some(Agreement::OnAnyPlatform)
        })
    }

    fn has_expired_voter(&self, rule: &Rule) -> bool {
        rule.leaves().any(|voter| self.voters[voter].expired)
    }

    /// Compiles a rule and expands every name in it. `depth` is the number of enclosing rules.
    fn rule(&mut self, value: &'a Value, at: &str, depth: usize) -> Result<Rule, PolicyError> {
        if depth >= limits::RULE_DEPTH_MAX {
            return fail(at, PolicyFault::TooDeep);
        }
        match value {
            Value::String(name) => self.resolve_name(name, at, depth),
            Value::Object(object) => self.at_least(object, at, depth),
            other => expected(at, "a name, or an object with `atLeast` and `of`", other),
        }
    }

    /// Returns the rule that a name refers to.
    fn resolve_name(&mut self, name: &'a str, at: &str, depth: usize) -> Result<Rule, PolicyError> {
        if let Some(preset) = Preset::from_name(name) {
            return fail(at, PolicyFault::PresetInRule(preset));
        }
        if name == EVERYONE {
            return fail(at, PolicyFault::EveryoneWithoutThreshold);
        }
        let is_own = self.roster.own.as_ref().is_some_and(|(own, _)| own.as_str() == name);
        let name = if is_own { SELF } else { name };
        if let Some(voter) = Name::new(name).ok().and_then(|name| self.voters.voter(&name)) {
            self.count_rules(1, at)?;
            return Ok(Rule::Voter(voter));
        }
        if let Some((group, members)) = self.group(name) {
            self.count_rules(1 + members.len(), at)?;
            return Ok(at_least(1, members, &[], VoterPool::Group(group)));
        }
        if self.rules.contains_key(name) {
            return self.named_rule(name, at, depth + 1);
        }
        let groups = self.roster.groups();
        let names = self
            .voters
            .voter_index
            .names()
            .chain(groups)
            .map(Name::as_str)
            .chain(self.rules.keys().copied());
        let meant = spelling::nearest(name, names);
        fail(at, PolicyFault::UnknownName { name: name.chars().take(40).collect(), meant })
    }

    /// Compiles a named rule, which must exist.
    fn named_rule(&mut self, name: &'a str, at: &str, depth: usize) -> Result<Rule, PolicyError> {
        if let Some(first) = self.replacing.iter().position(|open| *open == name) {
            let cycle =
                self.replacing[first..].iter().chain([&name]).map(|name| (*name).to_owned());
            return fail(at, PolicyFault::Cycle(cycle.collect()));
        }
        self.replacing.push(name);
        let mut rule = self.rule(self.rules[name], at, depth)?;
        self.replacing.pop();
        if let Rule::AtLeast(rule) = &mut rule {
            rule.name = Some(Name::new(name).expect("`rules` has checked the name"));
        }
        Ok(rule)
    }

    fn at_least(
        &mut self,
        object: &'a Object,
        at: &str,
        depth: usize,
    ) -> Result<Rule, PolicyError> {
        fields(object, at, &RULE_FIELDS)?;
        self.count_rules(1, at)?;
        let need_at = format!("{at}.atLeast");
        let need = match required(object, at, "atLeast")? {
            Value::String(text) if text == "majority" => Threshold::Majority,
            Value::String(text) if text == "two-thirds" => Threshold::TwoThirds,
            Value::String(text) if text == "all" => Threshold::All,
            value => match value.as_u64() {
                Some(0) => return fail(&need_at, PolicyFault::ZeroThreshold),
                Some(number) => Threshold::Number(number),
                None => {
                    return expected(
                        &need_at,
                        "a number, `majority`, `two-thirds` or `all`",
                        value,
                    );
                }
            },
        };
        let of_at = format!("{at}.of");
        let (elements, pool) = self.pool_elements(required(object, at, "of")?, &of_at, depth)?;
        if elements.is_empty() {
            return fail(&of_at, PolicyFault::NoElements);
        }
        let (threshold, n) = (need.for_elements(elements.len()), elements.len());
        let Some(need_n) = usize::try_from(threshold).ok().filter(|need| *need <= n) else {
            return fail(&need_at, PolicyFault::TooHigh { need: threshold, of: n });
        };
        let distinct = distinct(object, at)?;
        let distinct: Vec<_> = distinct.into_iter().collect();
        if need_n > 1 && !matches!(need, Threshold::All) {
            check_no_duplicates(&elements)
                .map_err(|fault| PolicyError { at: of_at.clone(), fault })?;
        }
        if !distinct.is_empty() {
            self.check_distinct(&elements, need_n, &distinct, at)?;
        }
        Ok(at_least(need_n, elements, &distinct, pool))
    }

    /// Compiles the elements of a threshold.
    fn pool_elements(
        &mut self,
        value: &'a Value,
        at: &str,
        depth: usize,
    ) -> Result<(Vec<Rule>, VoterPool), PolicyError> {
        match value {
            Value::String(name) if name == EVERYONE => {
                let everyone = self.all_voters();
                self.count_rules(everyone.len(), at)?;
                Ok((everyone, VoterPool::Everyone))
            }
            Value::String(name) => match self.group(name) {
                Some((group, members)) => {
                    self.count_rules(members.len(), at)?;
                    Ok((members, VoterPool::Group(group)))
                }
                None => fail(at, PolicyFault::NotAGroup(name.chars().take(40).collect())),
            },
            Value::Array(elements) => {
                let mut rules = Vec::new();
                for (n, element) in elements.iter().enumerate() {
                    rules.push(self.rule(element, &format!("{at}[{n}]"), depth + 1)?);
                }
                Ok((rules, VoterPool::List))
            }
            other => expected(at, "a list, a group or `everyone`", other),
        }
    }

    fn check_distinct(
        &self,
        elements: &[Rule],
        need: usize,
        distinct: &[Attribute],
        at: &str,
    ) -> Result<(), PolicyError> {
        let plain = |rule: &Rule| match rule {
            Rule::Voter(_) => true,
            Rule::AtLeast(rule) => rule.need == 1 && matches!(rule.pool, VoterPool::Group(_)),
        };
        if !elements.iter().all(plain) {
            return fail(at, PolicyFault::DistinctNested);
        }
        let voters = inserted::<_, BTreeSet<_>>(elements.iter().flat_map(Rule::leaves)).len();
        if voters < need {
            return fail(at, PolicyFault::TooHigh { need: need as u64, of: voters });
        }
        let operators = self.operators(elements);
        if distinct.contains(&Attribute::Operator) && operators < need {
            return fail(at, PolicyFault::TooFewOperators { need, of: operators });
        }
        Ok(())
    }

    fn operators(&self, elements: &[Rule]) -> usize {
        let voters = elements.iter().flat_map(Rule::leaves);
        inserted::<_, BTreeSet<_>>(voters.map(|voter| &self.voters[voter].operator)).len()
    }

    fn all_voters(&self) -> Vec<Rule> {
        self.voters.voter_index.names().map(|name| self.voter(name)).collect()
    }

    /// Returns a rule that consists of one voter.
    fn voter(&self, name: &Name) -> Rule {
        Rule::Voter(self.voters.voter(name).expect("the name is from the roster of `voters`"))
    }

    /// Returns a group with its members, or `None` if there is no such group.
    fn group(&self, name: &str) -> Option<(Name, Vec<Rule>)> {
        let group = Name::new(name).ok()?;
        let mut members: Vec<_> = self.roster.group(&group).map(|name| self.voter(name)).collect();
        if self.roster.own.as_ref().is_some_and(|(_, own)| own.groups.contains(&group)) {
            members.push(self.voter(&roster::self_name()));
        }
        (!members.is_empty()).then_some((group, members))
    }

    /// Adds `added` to the number of rules. Fails if the result exceeds the limit.
    fn count_rules(&mut self, added: usize, at: &str) -> Result<(), PolicyError> {
        self.rule_count += added;
        if self.rule_count > limits::RULE_NODES_MAX {
            return fail(at, PolicyFault::TooManyRules);
        }
        Ok(())
    }
}

fn at_least(need: usize, elements: Vec<Rule>, distinct: &[Attribute], pool: VoterPool) -> Rule {
    let distinct = inserted(distinct.iter().copied());
    Rule::AtLeast(Box::new(AtLeast { need, elements, distinct, pool, name: None }))
}

/// Returns the number of rules in a tree, including its root.
fn rule_size(rule: &Rule) -> usize {
    match rule {
        Rule::Voter(_) => 1,
        Rule::AtLeast(rule) => 1 + rule.elements.iter().map(rule_size).sum::<usize>(),
    }
}

/// Parses `distinct`: the attributes in which agreeing voters must differ.
fn distinct(object: &Object, at: &str) -> Result<BTreeSet<Attribute>, PolicyError> {
    let at = format!("{at}.distinct");
    let Some(value) = object.get("distinct") else { return Ok(BTreeSet::new()) };
    let parse_attribute = |value: &Value| {
        let named =
            Attribute::ALL.into_iter().find(|attribute| value.as_str() == Some(attribute.name()));
        named.map_or_else(|| expected(&at, "`operator`, `arch`, `os` or `engine`", value), Ok)
    };
    match value {
        Value::Array(values) if !values.is_empty() => {
            values.iter().map(parse_attribute).collect::<Result<Vec<_>, _>>().map(inserted)
        }
        value => parse_attribute(value).map(|attribute| inserted([attribute])),
    }
}

/// Checks that no voter appears in more than one element.
fn check_no_duplicates(elements: &[Rule]) -> Result<(), PolicyFault> {
    let mut seen: BTreeMap<&Voter, usize> = BTreeMap::new();
    for (n, rule) in elements.iter().enumerate() {
        for voter in rule.voters() {
            if let Some(first) = seen.insert(voter, n) {
                let (first, second) = (first + 1, n + 1);
                return Err(PolicyFault::DuplicateVoter {
                    voter: voter.name().clone(),
                    first,
                    second,
                });
            }
        }
    }
    Ok(())
}
