"""Evaluates the language of Meson. Subclasses provide its functions."""

import operator
import os
import re
import sys
import types
from pathlib import Path

# The parser needs little of these modules, and the rest of them needs processes.
sys.modules["mesonbuild.mlog"] = types.SimpleNamespace(warning=print, code_line=lambda text, line, column: text)
sys.modules["mesonbuild.mesonlib"] = types.SimpleNamespace(MesonException=Exception, unwrap=lambda value: value)

from mesonbuild import mparser

COMPARISONS = {
    "==": operator.eq, "!=": operator.ne, "<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge,
    "in": lambda item, items: item in items, "not in": lambda item, items: item not in items,
}


def flat(*values):
    """Returns the items of nested lists as one list."""
    return [item for value in values for item in (flat(*value) if isinstance(value, list) else [value])]


def text(value):
    return str(value).lower() if isinstance(value, bool) else str(value)


def version_compare(version, condition):
    comparison, wanted = re.fullmatch(r"([<>=!]*)(.*)", condition).groups()
    return COMPARISONS[comparison or "=="](*([int(it) for it in re.findall(r"\d+", v)] for v in (version, wanted)))


def arithmetic(operation, left, right):
    if operation == "+" and isinstance(left, dict):
        return left | right
    if operation == "+" and isinstance(left, list) and not isinstance(right, list):
        return [*left, right]
    if operation == "/" and not isinstance(left, int):
        return os.path.join(left, right)
    functions = {"+": operator.add, "-": operator.sub, "*": operator.mul, "/": operator.floordiv, "%": operator.mod}
    return functions[operation](left, right)


# The methods of strings, numbers, lists and dictionaries that Python lacks or defines differently.
METHODS = {
    "contains": operator.contains,
    "format": lambda template, *values: re.sub(r"@(\d+)@", lambda it: text(values[int(it[1])]), template),
    "get": lambda items, key, *default: items.get(key, *default) if isinstance(items, dict) else items[key],
    "join": lambda separator, *items: separator.join(flat(*items)),
    "length": len,
    "substring": lambda string, start=0, end=None: string[start:end],
    "to_lower": str.lower,
    "to_string": text,
    "to_upper": str.upper,
    "version_compare": version_compare,
}


class Break(Exception):
    pass


class Continue(Exception):
    pass


class Interpreter:
    def __init__(self):
        self.variables = {}

    def run(self, path):
        for statement in mparser.Parser(Path(path).read_text(), path).parse().lines:
            try:
                self.evaluate(statement)
            except Exception as error:
                error.add_note(f"in the statement at {path}:{statement.lineno}")
                raise

    def call(self, function, arguments):
        named = {name.value: self.evaluate(value) for name, value in arguments.kwargs.items()}
        more = named.pop("kwargs", {})
        return function(*map(self.evaluate, arguments.arguments), **named, **more)

    def evaluate(self, node):
        value = self.evaluate
        match node:
            case mparser.StringNode(is_fstring=True):
                return re.sub(r"@([A-Za-z_]\w*)@", lambda it: text(self.variables[it[1]]), node.value)
            case mparser.StringNode() | mparser.NumberNode() | mparser.BooleanNode():
                return node.value
            case mparser.IdNode():
                return self.variables[node.value]
            case mparser.ArrayNode():
                return [value(it) for it in node.args.arguments]
            case mparser.DictNode():
                return {value(key): value(it) for key, it in node.args.kwargs.items()}
            case mparser.ParenthesizedNode():
                return value(node.inner)
            case mparser.OrNode():
                return value(node.left) or value(node.right)
            case mparser.AndNode():
                return value(node.left) and value(node.right)
            case mparser.NotNode():
                return not value(node.value)
            case mparser.UMinusNode():
                return -value(node.value)
            case mparser.ComparisonNode():
                return COMPARISONS[node.ctype](value(node.left), value(node.right))
            case mparser.ArithmeticNode():
                return arithmetic(node.operation, value(node.left), value(node.right))
            case mparser.TernaryNode():
                return value(node.trueblock if value(node.condition) else node.falseblock)
            case mparser.IndexNode():
                return value(node.iobject)[value(node.index)]
            case mparser.FunctionNode():
                # `import` is a keyword of Python.
                return self.call(getattr(self, node.func_name.value.replace("import", "module")), node.args)
            case mparser.MethodNode():
                receiver, name = value(node.source_object), node.name.value
                if type(receiver) in (str, int, bool, list, dict) and name in METHODS:
                    return self.call(types.MethodType(METHODS[name], receiver), node.args)
                return self.call(getattr(receiver, name), node.args)
            case mparser.PlusAssignmentNode():
                name = node.var_name.value
                self.variables[name] = arithmetic("+", self.variables[name], value(node.value))
            case mparser.AssignmentNode():
                self.variables[node.var_name.value] = value(node.value)
            case mparser.CodeBlockNode():
                for statement in node.lines:
                    value(statement)
            case mparser.IfClauseNode():
                otherwise = getattr(node.elseblock, "block", node.elseblock)
                value(next((it.block for it in node.ifs if value(it.condition)), otherwise))
            case mparser.ForeachClauseNode():
                items = value(node.items)
                for values in items.items() if isinstance(items, dict) else zip(items):
                    self.variables.update(zip((it.value for it in node.varnames), values))
                    try:
                        value(node.block)
                    except Break:
                        break
                    except Continue:
                        pass
            case mparser.BreakNode():
                raise Break
            case mparser.ContinueNode():
                raise Continue
            case mparser.EmptyNode():
                pass
            case _:
                raise NotImplementedError(f"{type(node).__name__} is not supported")
