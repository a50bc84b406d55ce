"""The fingerprint of a function's code, which is the same in any folder and under any version of Python.

It covers the source text of the function, and of the definitions in its file that it names, directly or through others.
"""

import ast
import collections
import functools
import linecache
import sys
import types
from collections.abc import Callable, Iterator
from typing import Any

from .._variants import digest
from .names import layers

_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)


def fingerprint(*functions: Callable[..., Any]) -> str:
    return digest(*(text for function in functions for text in _texts(function)))


def _texts(function: Any) -> Iterator[str]:
    for layer in layers(function):
        code = getattr(layer, "__code__", None) or getattr(type(layer).__call__, "__code__", None)
        package = getattr(layer, "__globals__", {}).get("__name__", "").partition(".")[0]
        if isinstance(layer, functools.partial):
            yield from _texts(layer.func)
        elif code and package not in sys.stdlib_module_names and package != "ringhold_client":
            yield _of_code(id(code), code)
        elif not hasattr(layer, "__wrapped__"):
            # The standard library differs between versions of Python, so only its names count.
            yield f"{getattr(layer, '__module__', '')}.{getattr(layer, '__qualname__', '')}"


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
        self._functions = collections.defaultdict[tuple[str, int], list[tuple[ast.AST, ast.AST]]](list)
        """By name and first line, as a code object has them, the functions with their parents."""
        for parent in ast.walk(self._tree):
            for node in ast.iter_child_nodes(parent):
                if isinstance(node, (*_FUNCTIONS, ast.Lambda)):
                    first = [*getattr(node, "decorator_list", ()), node][0]
                    self._functions[getattr(node, "name", "<lambda>"), first.lineno].append((node, parent))

    def texts(self, code: types.CodeType) -> list[str]:
        """Returns nothing if the file does not have the function."""
        found = self._functions.get((code.co_name, code.co_firstlineno), [])
        members = _definitions(found[0][1]) if found and isinstance(found[0][1], ast.ClassDef) else {}
        pending, texts = [node for node, _ in found], dict[ast.AST, str]()
        while pending:
            if (node := pending.pop()) in texts:
                continue
            # The options of `@cached` do not change a result.
            decorators = [one for one in getattr(node, "decorator_list", ()) if "cached(" not in self._text(one)]
            parts = [*decorators, *(child for child in ast.iter_child_nodes(node) if child not in getattr(node, "decorator_list", ()))]
            texts[node] = "\n".join(map(self._text, [*decorators, node]))
            inner = [one for part in parts for one in ast.walk(part)]
            names = {one.id for one in inner if isinstance(one, ast.Name)} - {one.arg for one in inner if isinstance(one, ast.arg)}
            own = {one.attr for one in inner if isinstance(one, ast.Attribute) and getattr(one.value, "id", "") in ("self", "cls")}
            pending += [one for table, used in ((self._globals, names), (members, own)) for name in used for one in table.get(name, ())]
        return sorted(texts.values())

    def _text(self, node: Any) -> str:
        lines = self._lines[node.lineno - 1 : node.end_lineno]
        lines[-1] = lines[-1][: node.end_col_offset]
        return b"\n".join(lines)[node.col_offset :].decode()


_file = functools.lru_cache(maxsize=4)(_File)


def _definitions(scope: ast.Module | ast.ClassDef) -> dict[str, list[ast.AST]]:
    """Returns the statements of a module or a class by the names that they bind."""
    table = collections.defaultdict[str, list[ast.AST]](list)
    for node in scope.body:
        if isinstance(node, (*_FUNCTIONS, ast.ClassDef)):
            table[node.name].append(node)
        elif isinstance(node, ast.Import | ast.ImportFrom):
            for alias in node.names:
                table[alias.asname or alias.name].append(node)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            for name in (one.id for one in ast.walk(node) if isinstance(one, ast.Name) and isinstance(one.ctx, ast.Store)):
                table[name].append(node)
    return table
