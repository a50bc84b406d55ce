"""Random tokens for objects that cannot be compared by value. Unlike an `id`, a token never passes to another object."""

import uuid
import weakref

_ANCHORS_MAX = 10_000
"""Bounds the objects that never end because what is kept for them points back to them. A forgotten token costs only a miss."""
_HELD_MAX = 16
"""The most objects that are kept alive for one holder, which may replace its attributes again and again."""
_tokens: dict[int, tuple[weakref.ref[object], dict[int, tuple[str, object]]]] = {}
"""By the id of a live object, the tokens that end with it. Threads use only atomic operations here, because a lock could outlive a fork."""


def token_of(value: object, holder: object = None) -> str:
    """An object that allows no weak reference is kept alive as long as its holder. If neither allows one, each call gets a new token."""
    for anchor, held in ((value, None), (holder, value)):
        try:
            tokens = _tokens_of(anchor)
        except TypeError:
            continue
        if len(tokens) > _HELD_MAX:
            tokens.clear()
        return (tokens.get(id(value)) or tokens.setdefault(id(value), (uuid.uuid4().hex, held)))[0]
    return uuid.uuid4().hex


def _tokens_of(anchor: object) -> dict[int, tuple[str, object]]:
    if len(_tokens) > _ANCHORS_MAX:
        _tokens.clear()
    address, forget = id(anchor), _tokens.pop
    return _tokens.setdefault(address, (weakref.ref(anchor, lambda _: forget(address, None)), {}))[1]
