"""Rosters and policies (SPEC §13, §14)."""

import re
from calendar import timegm
from dataclasses import dataclass
from datetime import date

from documents import parse
from encoding import Rejected, name, need, parse_key, pattern, uint
from misreadings import limit, misread

PRESETS = ("local-only", "solo", "one", "majority", "two-thirds", "strict")
RESERVED = ("self", "everyone", *PRESETS)
ATTRIBUTES = ("operator", "arch", "os", "engine")
DISSENT = ("hold", "alarm", "ignore")
PROOFS = ("any", "present", "known", "verified")
YEAR_9999 = 253_402_300_799


def fields(value, required, optional):
    need(isinstance(value, dict), "no object")
    need(set(required) <= value.keys() <= {*required, *optional}, "missing or unknown fields")


def has_control(text):
    last = "\x7f" if misread("control characters after U+007F") else "\x9f"
    return any(c < " " or "\x7f" <= c <= last for c in text)


def one_of(value, words):
    need(isinstance(value, str) and value in words, "an unknown word")
    return value


class Roster:
    def __init__(self, value):
        fields(value, ["version"], ["attesters"])
        need(value["version"] == 1 and isinstance(value["version"], int), "another version")
        self.attesters = value.get("attesters", {})
        need(isinstance(self.attesters, dict), "no attesters")
        need(len(self.attesters) <= limit("number of attesters", 1024), "too many attesters")
        self.keys = {entry: self.check(entry, attester) for entry, attester in self.attesters.items()}
        need(len(set(self.keys.values())) == len(self.keys), "a duplicate key")
        need(not self.keys.keys() & set(self.groups()), "a name that is also a group")

    def check(self, entry, attester):
        fields(attester, ["key"], ["groups", "operator", "until", "note"])
        groups, operator = attester.get("groups", []), attester.get("operator")
        need(isinstance(groups, list) and len(groups) <= 32, "too many groups")
        for word in (entry, *groups):
            need(name(word) not in RESERVED, "a reserved name")
        need(len(set(groups)) == len(groups), "a duplicate group")
        if operator is not None and not misread("operators of any form"):
            name(operator)
            need(not misread("operators with reserved names") or operator not in RESERVED, "a reserved operator")
        need(attester.get("until") is None or uint(attester["until"], YEAR_9999) is not None, "a time")
        note = attester.get("note") or ""
        need(isinstance(note, str) and len(note.encode()) <= 1024 and not has_control(note), "a note")
        need(isinstance(attester["key"], str), "no key")
        return parse_key(attester["key"])

    def groups(self):
        members = {}
        for entry, attester in self.attesters.items():
            for group in attester.get("groups", []):
                members.setdefault(group, []).append(entry)
        return members

    def operator(self, voter):
        return "self" if voter == "self" else self.attesters[voter].get("operator") or voter

    def everyone(self):
        return ["self", *self.attesters]


def roster(data):
    need(len(data) <= limit("length of rosters", 8 << 20), "too long")
    Roster(parse(data))


@dataclass
class AtLeast:
    """A rule with a threshold. All other rules are the names of voters."""

    number: int
    of: list
    distinct: tuple = ()
    is_group: bool = False


def voters(rule):
    return {rule} if isinstance(rule, str) else set().union(*map(voters, rule.of))


def nodes(rule):
    return 1 if isinstance(rule, str) else 1 + sum(map(nodes, rule.of))


def met(rule, agreeing, value_of):
    """`value_of` returns the value of an attribute for a voter."""
    if isinstance(rule, str):
        return rule in agreeing
    if sum(met(element, agreeing, value_of) for element in rule.of) < rule.number:
        return False
    different = [{value_of(voter, attribute) for voter in voters(rule) & agreeing} for attribute in rule.distinct]
    wanted = min(rule.number, 2) if misread("distinct with two values") else rule.number
    return all(len(values) >= wanted for values in different)


def majority(n):
    return n // 2 + 1


def two_thirds(n):
    return 2 * n // 3 + 1 if misread("two thirds rounded down, plus one") else -(-2 * n // 3)


@dataclass
class Terms:
    rule: object
    dissent: str
    proof: str


class Policy:
    def __init__(self, value, roster, now):
        self.roster, self.now, self.names, self.open, self.nodes = roster, now, {}, [], 0
        self.groups, self.overrides, self.exemptions = roster.groups(), [], []
        self.fresh = None
        if isinstance(value, str):
            self.terms = self.preset(value)
            return
        fields(value, [], ["preset", "rule", "dissent", "executionProof", "fresh", "rules", "overrides", "exemptions"])
        if "fresh" in value:
            age = isinstance(value["fresh"], str) and re.fullmatch("([1-9][0-9]{0,3}) (hour|day)s?", value["fresh"])
            need(age, "no age")
            self.fresh = int(age[1]) * {"hour": 3600, "day": 86_400}[age[2]]
        need(not {"preset", "rule"} <= value.keys(), "both `preset` and `rule`")
        self.read_names(value.get("rules", {}))
        if "rule" not in value:
            one_of(value.get("preset", "majority"), PRESETS)
        self.terms = self.read_terms(value, value.get("rule", value.get("preset", "majority")), None)
        for field in ("overrides", "exemptions"):
            need(isinstance(value.get(field, []), list) and len(value.get(field, [])) <= 256, "too many")
        self.overrides = [self.override(entry) for entry in value.get("overrides", [])]
        self.exemptions = [self.exemption(entry) for entry in value.get("exemptions", [])]

    def read_names(self, rules):
        need(isinstance(rules, dict) and len(rules) <= limit("number of named rules", 256), "too many rules")
        taken = {*RESERVED, *self.roster.attesters, *self.groups}
        need(all(name(rule) not in taken for rule in rules), "the name of something else")
        self.names = rules
        for rule in rules:
            self.named(rule, 1)

    def read_terms(self, value, rule, base):
        """`base` contains the terms of the policy, if `value` is an override."""
        if isinstance(rule, str) and rule in PRESETS:
            terms = self.preset(rule)
            if base and misread("dissent of an override's preset"):
                terms.dissent = base.dissent
            if base and misread("proofs of an override's preset"):
                terms.proof = base.proof
        else:
            terms = Terms(self.rule(rule, 1), base.dissent if base else "alarm", base.proof if base else "any")
        terms.dissent = one_of(value.get("dissent", terms.dissent), DISSENT)
        terms.proof = one_of(value.get("executionProof", terms.proof), PROOFS)
        return terms

    def override(self, value):
        fields(value, ["package", "rule"], ["dissent", "executionProof"])
        return pattern(value["package"]), self.read_terms(value, value["rule"], self.terms)

    def exemption(self, value):
        fields(value, ["package", "rule", "until", "why"], [])
        preset = isinstance(value["rule"], str) and value["rule"] in PRESETS
        rule = self.preset(value["rule"]).rule if preset else self.rule(value["rule"], 1)
        why = value["why"]
        need(isinstance(why, str) and not has_control(why), "no reason")
        need(1 <= len(why.encode()) <= 1024 or misread("length of reasons"), "the length of the reason")
        return pattern(value["package"]), rule, day(value["until"])

    def count(self, number):
        self.nodes += number
        need(self.nodes <= limit("nodes of rules", 65_536), "too many nodes")

    def rule(self, value, level):
        need(level <= (15 if misread("15 levels") else 16), "too many levels")
        return self.resolve(value, level) if isinstance(value, str) else self.at_least(value, level)

    def resolve(self, word, level):
        if word == "self" or word in self.roster.attesters:
            self.count(1)
            return word
        if word in self.groups:
            self.count(1 + len(self.groups[word]))
            return AtLeast(1, self.groups[word], is_group=True)
        need(word in self.names, "an unknown name")
        return self.named(word, level if misread("levels of named rules") else level + 1)

    def named(self, word, level):
        need(word not in self.open, "a circle")
        self.open.append(word)
        rule = self.rule(self.names[word], level)
        self.open.pop()
        return rule

    def at_least(self, value, level):
        fields(value, ["atLeast", "of"], ["distinct"])
        self.count(1)
        written, of = value["atLeast"], value["of"]
        is_group = isinstance(of, str) and of != "everyone"
        if isinstance(of, str):
            need(of == "everyone" or of in self.groups, "no group")
            elements = self.roster.everyone() if of == "everyone" else self.groups[of]
            self.count(len(elements))
        else:
            need(isinstance(of, list) and of, "no elements")
            elements = [self.rule(element, level + 1) for element in of]
        n = len(elements)
        thresholds = {"majority": majority(n), "two-thirds": two_thirds(n), "all": n}
        number = thresholds.get(written) if isinstance(written, str) else uint(written)
        need(number and number <= n, "a threshold that is 0 or can never be met")
        if number > 1 and written != "all":
            need(sum(len(voters(rule)) for rule in elements) == len(voters(AtLeast(1, elements))), "a voter twice")
        return AtLeast(number, elements, self.distinct(value, elements, number), is_group)

    def distinct(self, value, elements, number):
        if "distinct" not in value:
            return ()
        attributes = value["distinct"] if isinstance(value["distinct"], list) else [value["distinct"]]
        need(attributes, "an empty list")
        for attribute in attributes:
            one_of(attribute, ATTRIBUTES)
        for rule in elements:
            need(isinstance(rule, str) or (rule.is_group and rule.number == 1), "a nested rule")
        named = voters(AtLeast(1, elements))
        operators = {self.roster.operator(voter) for voter in named}
        need(len(operators if "operator" in attributes else named) >= number, "too few voters")
        return tuple(attributes)

    def preset(self, word):
        everyone = self.roster.everyone()
        n = len(everyone)
        dissent = {"one": "hold", "two-thirds": "hold", "strict": "hold"}.get(one_of(word, PRESETS), "alarm")
        if word in ("one", "majority") and misread(f"dissent of `{word}`"):
            dissent = {"hold": "alarm", "alarm": "hold"}[dissent]
        rule = self.preset_rule(word, everyone, n)
        self.count(nodes(rule))
        return Terms(rule, dissent, "present" if word == "strict" else "any")

    def preset_rule(self, word, everyone, n):
        if word == "local-only":
            return AtLeast(1, everyone) if misread("`local-only` with any voter") else "self"
        if word == "solo":
            return AtLeast(1, ["self", *self.groups.get("mine", [])])
        if word == "one":
            return AtLeast(1, everyone)
        if word == "strict":
            operators = {self.roster.operator(voter) for voter in everyone}
            need(len(operators) >= 3, "too few operators")
            conditions = [
                AtLeast(two_thirds(n), everyone),
                AtLeast(3, everyone, ("operator",)),
                AtLeast(2, everyone, ("arch", "engine")),
            ]
            return conditions[0] if misread("`strict` without conditions") else AtLeast(3, conditions)
        if n == 1:
            return "self"
        number = majority(n) if word == "majority" or misread("`two-thirds` with a majority") else two_thirds(n)
        return AtLeast(n if word == "majority" and misread("`majority` with all") else max(2, number), everyone)

    def for_package(self, package):
        """Returns the terms that apply to a package (SPEC §14.2)."""
        terms = next((terms for glob, terms in self.overrides if matches(glob, package)), self.terms)
        rules = [rule for glob, rule, end in self.exemptions if matches(glob, package) and self.now < end]
        if not rules:
            return terms
        source = self.terms if misread("terms of exemptions") else terms
        return Terms(rules[-1 if misread("last exemption") else 0], source.dissent, source.proof)


def day(written):
    """Returns the end of a day."""
    form = "[0-9]+-[0-9]+-[0-9]+" if misread("spelling of days") else "[0-9]{4}-[0-9]{2}-[0-9]{2}"
    need(isinstance(written, str) and re.fullmatch(form, written), "no day")
    try:
        start = timegm((*date(*map(int, written.split("-"))).timetuple()[:3], 0, 0, 0))
    except ValueError:
        raise Rejected("no such day") from None
    need(start >= 0, "before 1970")
    return start if misread("exemptions end before `until`") else start + 86400


def matches(glob, path):
    """Matches a pattern of SPEC §5.4."""

    def expression(component):
        if component == "**":
            return "(?:[^/]+/)*"
        return "".join({"*": "[^/]*", "?": "[^/]"}.get(c, re.escape(c)) for c in component) + "/"

    return re.fullmatch("".join(map(expression, glob.split("/"))), path + "/") is not None


def policy_case(case):
    """Returns the compiled policy of a `policy-case` or a `verdict-case`."""
    return Policy(case["policy"], Roster(case["roster"]), case["now"])
