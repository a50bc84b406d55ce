"""The reasons for which a result is returned without being cached, and their remedies."""

import sys
from collections.abc import Iterable
from typing import Any, Literal, NamedTuple

from ._errors import RingholdError

_KEY_BYTES_MAX = 4096
"""No router accepts a longer key, and a much longer one would not even fit into a request."""
_REMEDIES = {
    "type": "Convert it, name the result's type in the return annotation of a @cached function, or pass serializer=",
    "size": "Return less, pass a serializer= that compresses, or raise the limit",
    "key": "Use a shorter key of valid text, such as a hash, or raise CACHE_MAX_KEY_LENGTH",
    "arguments": "Give @cached a key= function that returns text, or give the argument's class a __cache_key__ method",
    "tags": "Use up to 128 tags, each a string of 1 to 128 bytes, with 8,000 bytes in all, and up to 16 KiB of metadata",
    "response": "Set the status, headers and cookies in a dependency, or cache a function that the route calls",
}


class Obstacle(NamedTuple):
    kind: Literal["type", "size", "key", "arguments", "tags", "response"]
    cause: str
    """Never quotes a value, because it is logged."""

    def __str__(self) -> str:
        return f"{self.cause}. {_REMEDIES[self.kind]}"


def in_key(key: object) -> Obstacle | None:
    """Finds the keys that cannot be sent. Only the routers know their exact limit."""
    try:
        size = len(key.encode() if isinstance(key, str) else key if isinstance(key, bytes) else b"")
    except UnicodeEncodeError:
        return Obstacle("key", "its key is not valid Unicode")
    return Obstacle("key", f"its key is {size} bytes long") if size > _KEY_BYTES_MAX else None


def in_refusal(error: RingholdError) -> Obstacle | None:
    """Returns None unless the cache has refused nothing but the key, the value or the tags."""
    if error.status == 413:
        return Obstacle("size", f"it is too large: {error}")
    faults = error.body.get("detail")
    places = {tuple(fault["loc"][:2]) for fault in faults} if isinstance(faults, list) else set()
    if error.status in (414, 431) or (places and places <= {("path", "key"), ("body", "key")}):
        return Obstacle("key", f"its key was refused: {error}")
    if places and places <= {("body", "value"), ("body", "metadata")}:
        return Obstacle("tags" if ("body", "metadata") in places else "type", f"it was refused: {error}")
    return None


def response_states(arguments: Iterable[Any]) -> list[object]:
    """Describes the arguments through which a FastAPI route changes its response. A hit would not repeat such a change."""
    kind = getattr(sys.modules.get("starlette.responses"), "Response", ())
    return [(one.status_code, list(one.raw_headers)) for one in arguments if isinstance(one, kind)]
