"""The calls for hashes, sets, sorted sets and lists, which Redis clients can use too."""

import math
from collections.abc import Mapping, Sequence
from typing import Any, Literal

from ._arguments import checked
from ._encoding import Key, decode_text, encode_key, encode_member, given, key_path
from ._errors import api_error
from ._items import PAGE_SIZE, Items, K
from ._parts import in_parts

Side = Literal["left", "right"]


@checked
class Structures(Items):
    """Each change is atomic, and takes up to 1,000 members. Its `ttl` is that of the whole structure, which otherwise keeps its own.

    A read or a removal of more members takes several requests, so it is not atomic.
    """

    async def hset(self, key: Key, fields: Mapping[K, Key], *, ttl: int | None = None) -> int:
        """Stores fields of a hash, and returns how many are new."""
        changes = [{"op": "set", "field": encode_member(name), "value": encode_member(value)} for name, value in fields.items()]
        return sum(await self._change(key, "hash", changes, ttl))

    async def hget(self, key: Key, field: Key) -> Key | None:
        """Returns the value of a field, or None."""
        return next((decode_text(one["value"]) for one in await self._members(key, "hash", name=encode_member(field))), None)

    async def hgetall(self, key: Key) -> dict[Key, Key]:
        """Returns all fields of a hash."""
        return {decode_text(one["field"]): decode_text(one["value"]) for one in await self._members(key, "hash")}

    async def hdel(self, key: Key, *fields: Key) -> int:
        """Removes fields, and returns how many existed."""
        return await self._remove(key, "hash", "field", fields)

    async def hincr(self, key: Key, field: Key, by: float = 1, *, ttl: int | None = None) -> float:
        """Adds to a field, and returns the sum, which is an `int` if it has no fraction."""
        total: float = (await self._change(key, "hash", [{"op": "increment", "field": encode_member(field), "by": by}], ttl))[0]
        return total

    async def sadd(self, key: Key, *members: Key, ttl: int | None = None) -> int:
        """Adds members to a set, and returns how many are new."""
        return sum(await self._change(key, "set", [{"op": "set", "member": encode_member(member)} for member in members], ttl))

    async def srem(self, key: Key, *members: Key) -> int:
        """Removes members from a set, and returns how many existed."""
        return await self._remove(key, "set", "member", members)

    async def sismember(self, key: Key, member: Key) -> bool:
        """Returns whether a set has a member."""
        return bool(await self._members(key, "set", name=encode_member(member)))

    async def smembers(self, key: Key) -> set[Key]:
        """Returns all members of a set."""
        return {decode_text(one["member"]) for one in await self._members(key, "set")}

    async def zadd(self, key: Key, scores: Mapping[K, float], *, ttl: int | None = None) -> int:
        """Stores members of a sorted set with their scores, and returns how many are new."""
        changes = [{"op": "set", "member": encode_member(member), "score": _score(score)} for member, score in scores.items()]
        return sum(await self._change(key, "sorted_set", changes, ttl))

    async def zincr(self, key: Key, member: Key, by: float = 1, *, ttl: int | None = None) -> float:
        """Adds to a member's score, and returns the sum."""
        return float((await self._change(key, "sorted_set", [{"op": "increment", "member": encode_member(member), "by": by}], ttl))[0])

    async def zrem(self, key: Key, *members: Key) -> int:
        """Removes members from a sorted set, and returns how many existed."""
        return await self._remove(key, "sorted_set", "member", members)

    async def zscore(self, key: Key, member: Key) -> float | None:
        """Returns a member's score, or None."""
        return next((float(one["score"]) for one in await self._members(key, "sorted_set", name=encode_member(member))), None)

    async def zrange(self, key: Key, *, limit: int | None = None, reverse: bool = False) -> list[tuple[Key, float]]:
        """Returns members with their scores, from the lowest score or, with `reverse`, from the highest."""
        return [(decode_text(one["member"]), float(one["score"])) for one in await self._members(key, "sorted_set", limit, reverse=reverse)]

    async def push(self, key: Key, *values: Key, side: Side = "right", ttl: int | None = None) -> int:
        """Adds at least one value to a list, and returns its length."""
        if not values:
            raise ValueError("push needs at least one value")
        changes = [{"op": "push", "side": side, "value": encode_member(value)} for value in values]
        return int((await self._change(key, "list", changes, ttl))[-1])

    async def pop(self, key: Key, *, side: Side = "left") -> Key | None:
        """Removes and returns the first or last element of a list, or None if it is empty."""
        (value,) = await self._change(key, "list", [{"op": "pop", "side": side}])
        return None if value is None else decode_text(value)

    async def lrange(self, key: Key, *, limit: int | None = None, reverse: bool = False) -> list[Key]:
        """Returns the elements of a list, from its start or, with `reverse`, from its end."""
        return [decode_text(one["value"]) for one in await self._members(key, "list", limit, reverse=reverse)]

    async def size(self, key: Key) -> int:
        """Returns the number of members of any structure."""
        return int((await self._transport.call("GET", key_path("members", encode_key(key)), params={"limit": 1}))["size"])

    async def _remove(self, key: Key, kind: str, field: str, members: Sequence[Key]) -> int:
        changes = [{"op": "remove", field: encode_member(member)} for member in members]
        return sum(await in_parts(changes, lambda part: self._change(key, kind, part)))

    async def _change(self, key: Key, kind: str, changes: Sequence[dict[str, Any]], ttl: int | None = None) -> list[Any]:
        name = encode_key(key)
        with self._writing([name]):
            return list(
                (await self._transport.call("POST", key_path("members", name), given(type=kind, changes=changes, ttl=ttl)))["results"]
            )

    async def _members(self, key: Key, kind: str, limit: int | None = None, **params: object) -> list[Any]:
        path, members, cursor = key_path("members", encode_key(key)), list[Any](), ""
        while cursor is not None and (limit is None or len(members) < limit):
            count = PAGE_SIZE if limit is None else min(PAGE_SIZE, limit - len(members))
            page = await self._transport.call("GET", path, params=params | given(cursor=cursor, limit=count))
            if page["type"] not in (kind, None):
                raise api_error({"code": "wrong_type", "detail": f"The key holds a {page['type']}, not a {kind}"})
            members += page["members"]
            cursor = page["next_cursor"]
        return members


def _score(score: float) -> float | str:
    return str(float(score)) if math.isinf(score) else score
