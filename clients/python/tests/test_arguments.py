"""An argument of the wrong type is an error, and never means "everything"."""

import datetime
import enum
import re
import types
from typing import Any

import pytest
from harness import Connect, fail

from ringhold_client import Client, RingholdError, Transaction

NOT_TEXT: list[object] = [re.compile("^user:"), [], ["user:*"], (), set(), {}, b"user:*", 0, False, datetime.date(2020, 1, 2)]


def test_a_removal_that_names_no_valid_selection_removes_nothing(cache: Any) -> None:
    cache.set("k", 1, tags=["t"])
    for wrong in [*NOT_TEXT, None]:
        with pytest.raises(TypeError, match="pattern of clear"):
            cache.clear(pattern=wrong)
    for wrong in NOT_TEXT:
        for method, options in [("clear", {"backend": wrong}), ("invalidate", {"pattern": wrong}), ("keys", {"tag": wrong})]:
            with pytest.raises(TypeError, match=method):
                getattr(cache, method)(**options)
        for method in ("keys", "export", "events"):
            with pytest.raises(TypeError, match=f"pattern of {method}"):
                getattr(cache, method)(wrong)
        with pytest.raises(TypeError, match="if_version of delete"):
            cache.delete("k", if_version=wrong)
    for wrong in (b"t", {"t": 7}, None, re.compile("t")):
        with pytest.raises(TypeError, match="tags of invalidate"):
            cache.invalidate(tags=wrong)
    for remove in (cache.clear, cache.invalidate):
        with pytest.raises(RingholdError):
            remove(pattern="")
    with pytest.raises(RingholdError):
        cache.invalidate(tags=[])
    assert cache.get("k") == 1


@pytest.mark.parametrize(
    ("method", "args", "options"),
    [
        ("set", ["k", 1], {"if_absent": []}),
        ("set", ["k", 1], {"stale_ttl": datetime.timedelta(0)}),
        ("set", ["k", 1], {"tags": b""}),
        ("set_raw", ["k", b""], {"if_absent": "no"}),
        ("set_raw", ["k", b""], {"ttl": []}),
        ("set_many", [[("k", 1)]], {}),
        ("incr", ["k", None], {}),
        ("hincr", ["k", "field", None], {}),
        ("zrange", ["k"], {"reverse": []}),
        ("transact", [[]], {}),
        ("warm_from", ["file"], {"pattern": []}),
        ("get_or_load", ["k", fail], {"ttl": True}),
    ],
)
def test_a_wrong_type_is_named_and_changes_nothing(cache: Client, method: str, args: list[object], options: dict[str, object]) -> None:
    with pytest.raises(TypeError, match=f"of {method} must be"):
        getattr(cache, method)(*args, **options)
    assert list(cache.keys()) == []


def test_transactions_and_clients_check_their_arguments(connect: Connect) -> None:
    wrong: Any = []
    with pytest.raises(TypeError, match="if_absent of set"):
        Transaction().set("k", 1, if_absent=wrong)
    for name in ("namespace", "timeout", "retries", "local_cache", "api_key"):
        with pytest.raises(TypeError, match=f"{name} of Client"):
            connect(**{name: wrong})


def test_right_arguments_of_other_classes_are_accepted(cache: Client) -> None:
    class Area(enum.StrEnum):
        USERS = "user:*"

    cache.set_many(types.MappingProxyType({"user:1": 1, "a": 1}), ttl=None, tags=(tag for tag in "xy"))
    cache.set("b", 1, tags="one tag")
    cache.set("c", 1)
    assert [cache.clear(pattern=Area.USERS), cache.invalidate(tags={"x"}, pattern=None), cache.invalidate(tags="one tag")] == [1, 1, 1]
    cache.clear()
    assert list(cache.keys(None)) == []
