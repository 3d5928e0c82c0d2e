"""JSON, as far as derivations and rosters need more than a library checks (SPEC §5.2, §13)."""

import json
import re

from encoding import Rejected, need
from misreadings import misread

STRING = r'"(?:[^"\\\x00-\x1f]|\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4}))*"'
NUMBER = r"-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?"
TOKEN = re.compile(rf"[ \t\n\r]*(?:({STRING})|({NUMBER}|true|false|null)|([\[\]{{}},:]))")
LENIENT_TOKEN = re.compile(TOKEN.pattern.replace("true", "NaN|-?Infinity|true"))


def top_level_names(text):
    """Checks a JSON text without recursion, because any depth is valid. Returns the names of the root."""
    pattern = LENIENT_TOKEN if misread("NaN in documents") else TOKEN
    names, open_brackets, expected, at = [], [], {"value"}, 0
    while expected:
        token = pattern.match(text, at)
        need(token, "no JSON")
        string, literal, sign = token.groups()
        at = token.end()
        if sign in ("{", "["):
            need("value" in expected, "no JSON")
            open_brackets.append(sign)
            expected = {"name", "}"} if sign == "{" else {"value", "]"}
            continue
        if string and "name" in expected:
            names += [json.loads(string)] if len(open_brackets) == 1 else []
            expected = {":"}
            continue
        if sign in (":", ","):
            need(sign in expected, "no JSON")
            expected = {"name"} if sign == "," and open_brackets[-1] == "{" else {"value"}
            continue
        need((sign or "value") in expected, "no JSON")
        if sign:
            open_brackets.pop()
        closing = {"{": "}", "[": "]"}
        expected = {",", closing[open_brackets[-1]]} if open_brackets else set()
    need(at == len(text), "bytes after the document")
    return names


def document_fields(text):
    """Checks the `stdin` field of a build."""
    need(text.startswith("{") and text.endswith("}"), "not exactly one object")
    names = top_level_names(text)
    need(not any(re.search("[\ud800-\udfff]", name) for name in names), "an unpaired surrogate in a name")
    if misread("fields found in the text"):
        need('"inputs"' not in text and '"outputs"' not in text, "a reserved field")
    else:
        need("inputs" not in names and "outputs" not in names, "a reserved field")


def unique(members):
    need(len(dict(members)) == len(members), "a duplicate name")
    return dict(members)


def no_constant(name):
    raise Rejected(f"{name} is not JSON")


def parse(data):
    """Parses a file in which duplicate names are invalid."""
    try:
        return json.loads(data.decode(), object_pairs_hook=unique, parse_constant=no_constant)
    except ValueError:
        raise Rejected("no JSON") from None
