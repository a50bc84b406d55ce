"""The fingerprint of a function's code, which is the same in any folder and under any version of Python.

It covers the source text of the function, and of the definitions in its file that it names, directly or through others.
"""

import ast
import collections
import functools
import linecache
import os
import sys
import types
from collections.abc import Callable, Iterator
from typing import Any

from .._variants import digest
from .names import layers

_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
_STANDARD_FOLDER = os.path.dirname(getattr(ast, "__file__", ""))


def fingerprint(*functions: Callable[..., Any]) -> str:
    return digest(*(text for function in functions for text in _texts(function)))


def _texts(function: Any) -> Iterator[str]:
    for layer in layers(function):
        code = getattr(layer, "__code__", None) or getattr(type(layer).__call__, "__code__", None)
        if isinstance(layer, functools.partial):
            yield from _texts(layer.func)
        elif code and not _is_library(getattr(layer, "__globals__", {})):
            yield _of_code(id(code), code)
        elif not hasattr(layer, "__wrapped__"):
            # The standard library differs between versions of Python, so only its names count.
            yield f"{getattr(layer, '__module__', '')}.{getattr(layer, '__qualname__', '')}"


def _is_library(scope: dict[str, Any]) -> bool:
    """Whether these globals are of this package or the standard library. An application's module may have the name of a standard one."""
    package = scope.get("__name__", "").partition(".")[0]
    place = os.path.join(_STANDARD_FOLDER, package)
    return package == "ringhold_client" or (package in sys.stdlib_module_names and (scope.get("__file__") or place).startswith(place))


@functools.lru_cache(maxsize=1024)
def _of_code(_identity: int, code: types.CodeType) -> str:
    """Equal code objects may name different definitions, so the cache tells them apart by identity."""
    linecache.checkcache(code.co_filename)
    source = "" if code.co_filename.startswith("<") else "".join(linecache.getlines(code.co_filename))
    return digest(*_file(source).texts(code) or [_compiled(code)])


def _compiled(value: object) -> str:
    """Stands in where there is no source text, as after `exec`. It differs between versions of Python, which costs only a load."""
    if isinstance(value, types.CodeType):
        return repr((value.co_code, value.co_names, [*map(_compiled, value.co_consts)]))
    return repr(sorted(map(repr, value)) if isinstance(value, frozenset) else value)


class _File:
    def __init__(self, source: str) -> None:
        self._lines = source.encode().split(b"\n")
        try:
            self._tree = ast.parse(source)
        except SyntaxError:
            self._tree = ast.parse("")
        self._globals = _definitions(self._tree)
        self._classes = collections.defaultdict[str, list[ast.ClassDef]](list)
        self._functions = collections.defaultdict[tuple[str, int], list[tuple[ast.AST, ast.ClassDef | None]]](list)
        """By name and first line, as a code object has them, the functions with the classes that they are in."""
        pending: list[tuple[ast.AST, ast.ClassDef | None]] = [(self._tree, None)]
        for node, owner in pending:
            if isinstance(node, ast.ClassDef):
                self._classes[node.name].append(owner := node)
            elif isinstance(node, (*_FUNCTIONS, ast.Lambda)):
                first = [*getattr(node, "decorator_list", ()), node][0]
                self._functions[getattr(node, "name", "<lambda>"), first.lineno].append((node, owner))
            pending += [(child, owner) for child in ast.iter_child_nodes(node)]

    def texts(self, code: types.CodeType) -> list[str]:
        """Returns nothing if the file does not have the function."""
        found = self._functions.get((code.co_name, code.co_firstlineno), [])
        family = self._family(found[0][1]) if found and found[0][1] else []
        members, bases = _definitions(*family), [base for kind in family for base in kind.bases]
        pending, texts = [node for node, _ in found], dict[Any, str]()
        # Besides its members, a class depends on the imports of its bases and on statements such as `Shop.rate = 1`.
        for name in {kind.name for kind in family}.union(*map(_names, bases)):
            pending += [one for one in self._globals.get(name, ()) if not isinstance(one, ast.ClassDef)]
        while pending:
            if (node := pending.pop()) in texts:
                continue
            # The options of `@cached` do not change a result.
            decorators = [one for one in getattr(node, "decorator_list", ()) if "cached(" not in self._text(one)]
            parts = [*decorators, *(child for child in ast.iter_child_nodes(node) if child not in getattr(node, "decorator_list", ()))]
            texts[node] = "\n".join(map(self._text, [*decorators, node]))
            names = {"*"}.union(*(_names(part) - _parameters(node, part) for part in parts))
            own = {one.attr for part in parts for one in ast.walk(part) if isinstance(one, ast.Attribute) and _is_own(one.value)}
            if not isinstance(node, _FUNCTIONS):
                # A statement in a class names the other members directly.
                own |= names
            pending += [one for table, used in ((self._globals, names), (members, own)) for name in used for one in table.get(name, ())]
        texts |= {base: self._text(base) for base in bases}
        # The order of statements such as `RATE += 1` and `RATE *= 2` matters.
        return [texts[node] for node in sorted(texts, key=lambda node: (node.lineno, node.col_offset))]

    def _family(self, owner: ast.ClassDef) -> list[ast.ClassDef]:
        """Returns the classes in which `self` may find a member: this one, its subclasses, and the base classes of all these."""
        lineages = (self._lineage(kind) for kinds in self._classes.values() for kind in kinds)
        return [*{kind for lineage in lineages if owner in lineage for kind in lineage}]

    def _lineage(self, kind: ast.ClassDef) -> list[ast.ClassDef]:
        lineage = [kind]
        for one in lineage:
            names = {getattr(part, "id", None) or getattr(part, "attr", "") for base in one.bases for part in ast.walk(base)}
            lineage += [base for name in names for base in self._classes.get(name, ()) if base not in lineage]
        return lineage

    def _text(self, node: Any) -> str:
        lines = self._lines[node.lineno - 1 : node.end_lineno]
        lines[-1] = lines[-1][: node.end_col_offset]
        return b"\n".join(lines)[node.col_offset :].decode()


_file = functools.lru_cache(maxsize=4)(_File)


def _definitions(*scopes: ast.Module | ast.ClassDef) -> dict[str, list[ast.AST]]:
    """Returns the statements of modules or classes by the names that they set. A block such as `if` counts whole, with its condition."""
    table = collections.defaultdict[str, list[ast.AST]](list)
    for scope in scopes:
        for node in scope.body:
            for name in set(_targets(node)):
                table[name].append(node)
    return table


def _targets(node: ast.AST) -> Iterator[str]:
    """Yields the names that a statement binds, or whose objects it changes, as `RATES["de"] = 19` and `RATES.update(de=19)` do."""
    if isinstance(node, (*_FUNCTIONS, ast.ClassDef)):
        yield node.name
    elif isinstance(node, ast.alias):
        yield (node.asname or node.name).partition(".")[0]
    elif isinstance(node, ast.Name | ast.Attribute | ast.Subscript) and not isinstance(node.ctx, ast.Load):
        yield _root(node)
    elif isinstance(node, ast.Expr) and isinstance(node.value, ast.Call) and isinstance(node.value.func, ast.Attribute):
        yield _root(node.value)
    else:
        for child in ast.iter_child_nodes(node):
            yield from _targets(child)


def _root(node: ast.AST) -> str:
    """Returns the name with which an expression such as `a.b[0].c()` begins, if any."""
    while isinstance(node, ast.Attribute | ast.Subscript | ast.Call):
        node = node.func if isinstance(node, ast.Call) else node.value
    return getattr(node, "id", "")


def _is_own(node: ast.AST) -> bool:
    """Whether an expression may be a method's object or class, as `self`, `self.__class__`, `type(self)` and `super()` are."""
    if isinstance(node, ast.Attribute):
        return node.attr == "__class__"
    return _root(node) in (("type", "super") if isinstance(node, ast.Call) else ("self", "cls"))


def _names(node: ast.AST) -> set[str]:
    """Returns the names in a node, without the parameters of its functions."""
    names, pending = set[str](), [(node, set[str]())]
    for one, hidden in pending:
        if isinstance(one, ast.Name) and one.id not in hidden:
            names.add(one.id)
        pending += [(child, hidden | _parameters(one, child)) for child in ast.iter_child_nodes(one)]
    return names


def _parameters(node: ast.AST, child: ast.AST) -> set[str]:
    """Returns the parameters of a function that a child of it sees. Only the body sees any."""
    if not isinstance(node, (*_FUNCTIONS, ast.Lambda)) or not (child is node.body or isinstance(child, ast.stmt)):
        return set()
    return {one.arg for one in ast.iter_child_nodes(node.args) if isinstance(one, ast.arg)}
