"""Which results are cached, and what callers get back."""

import datetime
import decimal
import enum
import json
import pickle
import random
import uuid
import zoneinfo
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, make_dataclass
from typing import Any, Generic, Literal, NamedTuple, NewType, Self, TypedDict, TypeVar

import pydantic
import pytest
from harness import api, fail, until

from ringhold_client import Client, Transaction

T = TypeVar("T")
UserId = NewType("UserId", int)


class Role(enum.Enum):
    ADMIN = "admin"


@dataclass(frozen=True, slots=True)
class User:
    id: UserId
    role: Role = Role.ADMIN
    manager: "User | None" = None

    @classmethod
    def first(cls) -> Self:
        return cls(UserId(1))


@dataclass(frozen=True)
class Admin(User):
    level: int = 1


@dataclass
class Price:
    cents: int
    label: str = field(init=False)

    def __post_init__(self) -> None:
        self.cents *= 100
        self.label = f"{self.cents} cents"


@dataclass
class Order:
    at: datetime.datetime
    total: decimal.Decimal
    token: uuid.UUID
    receipt: bytes
    counts: dict[int, tuple[str, float]]
    labels: frozenset[str]
    state: Literal["open", "paid"]
    extra: Any


@dataclass
class Page(Generic[T]):
    items: list[T]


@dataclass
class Tree(Generic[T]):
    value: T
    children: "list[Tree[T]]"


class Level(enum.IntEnum):
    LOW = 1


class Account(pydantic.BaseModel):
    name: str = pydantic.Field(serialization_alias="displayName")
    created: datetime.date = datetime.date(2020, 1, 2)
    owner: User | None = None


class Team(Account):
    size: int


class Login(pydantic.BaseModel):
    password: pydantic.SecretStr


class Note(pydantic.BaseModel, extra="allow"):
    at: datetime.datetime
    data: Any


class Found(NamedTuple):
    users: list[User]
    total: int


class Envelope(TypedDict):
    user: User


ANN = User(UserId(1), manager=User(UserId(2)))
AT = datetime.datetime(2020, 1, 2, tzinfo=datetime.UTC)
REPEATED_HOUR = datetime.datetime(2020, 10, 25, 2, 30, fold=1, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin"))


def cached(cache: Client, annotation: object, loader: Callable[[], object], **options: Any) -> Callable[[], Any]:
    def function() -> object:
        return loader()

    function.__annotations__["return"] = annotation
    return cache.cached(ttl=60, key=lambda: "k", **options)(function)


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (User, ANN),
        ("list[User | None]", [ANN, None]),
        (User | None, None),
        (Sequence[User | Admin], [ANN, Admin(UserId(3))]),
        (dict[Role, Price], {Role.ADMIN: Price(2)}),
        (Order, Order(AT, decimal.Decimal("1.50"), uuid.UUID(int=1), b"\xff", {1: ("a", 1.5)}, frozenset("a"), "paid", {"a": [1]})),
        (Page[User], Page([ANN])),
        (Page[datetime.datetime], Page([REPEATED_HOUR])),
        (Page[Any], Page([{7: (1, AT)}])),
        (Note, Note.model_validate({"at": REPEATED_HOUR, "data": {7: (1,)}, "extra": (2,)})),
        (list[int], (1, 2)),
        (tuple[int, ...], [1, 2]),
        (list[Account | Team], [Account(name="a", owner=ANN), Team(name="b", size=2)]),
        (Found, Found([], 0)),
        (Envelope, {"user": ANN}),
        (User, {"id": 1, "in spite of": "the annotation"}),
        ("Unknown", [1]),
        ("dict[int, ([1],)]", {1: 1}),
        (dict[int, float], {7: 9.5}),
        (list[Mapping[UserId, dict[float, dict[bool, int]]]] | None, [{7: {1.5: {True: 1}}}]),
        (dict[int | str | None, int], {7: 1, "a": 2, None: 3}),
        (dict[int | str, int], {"7": 1}),
        ("dict[int, Unknown]", {7: [1]}),
        (Counter[int], Counter([7])),
        (OrderedDict[int, int], OrderedDict({2: 1, 1: 2})),
        (defaultdict[int, int], {7: 1}),
        (Page[Counter[int]], Page([Counter([7])])),
        (tuple[int, str], (1, "a")),
        (dict[Role, set[int]], {Role.ADMIN: {1}}),
        (dict[str, datetime.datetime], {"at": AT}),
        (bytes | str, b"abcd"),
        (bytes | str, "abcd"),
        (list[datetime.date | str | None], ["2020-01-02", None]),
        (dict[Level, list[Level | None]], {Level.LOW: [Level.LOW, None]}),
        (list[tuple[int, Literal["a", 1]]], [(-1, "a"), (2, 1)]),
        (list[Account | Team], [Team(name="a", size=1), Account(name="b"), Team(name="c", size=2)]),
        (Tree[Role], Tree(Role.ADMIN, [Tree(Role.ADMIN, [Tree(Role.ADMIN, [])])])),
        # These results contradict their annotations.
        (dict[int, float], {7: None}),
        (dict[int, float], {"7": 9.5}),
        (dict[int, User], {7: {"name": "Ann"}}),
        (dict[int, float], {"07": 9.5, "1_0": 1.0, "nan": 2.0}),
        (set[int], [1, 1]),
        (datetime.date, "2020-01-02"),
    ],
)
def test_results_are_restored_from_the_annotation(blocking: Client, annotation: object, value: object) -> None:
    assert repr(cached(blocking, annotation, lambda: value)()) == repr(cached(blocking, annotation, fail)()) == repr(value)


def test_a_model_is_stored_as_its_fields(blocking: Client) -> None:
    first = blocking.cached(ttl=60)(User.first)
    assert (first(), first(), blocking.get(first.key())) == (User.first(), User.first(), {"id": 1, "role": "admin", "manager": None})


def test_an_item_has_the_fields_that_were_not_set(blocking: Client) -> None:
    assert cached(blocking, Account, lambda: Account(name="a"))().model_fields_set == {"name"}
    assert blocking.get("k") == {"name": "a", "created": "2020-01-02", "owner": None}


def test_integer_keys_are_restored_from_a_plain_item(blocking: Client) -> None:
    blocking.set("k", {7: 9.5})
    assert cached(blocking, dict[int, float], fail)() == {7: 9.5}


@pytest.mark.parametrize(
    "value",
    [
        {7: 19.5, -1: (1, [2, ()]), "8": None},
        {(1, "a"): 1, 1.5: 2, None: 3, True: 4, AT.date(): 5, (AT,): 6},
        [AT, AT.date(), AT.time(), AT.replace(tzinfo=None), AT.isoformat(), datetime.timedelta(1, 2, 3)],
        [REPEATED_HOUR, REPEATED_HOUR.replace(fold=0), AT.astimezone(datetime.timezone(datetime.timedelta(hours=1), "CET"))],
        (2**70, 1.0, True),
    ],
    ids=range(5),
)
def test_dates_tuples_and_keys_need_no_annotation(cache: Client, value: object, caplog: pytest.LogCaptureFixture) -> None:
    assert repr(cache.get_or_load("k", lambda: value, ttl=60)) == repr(cache.get_or_load("k", fail, ttl=60)) == repr(value)
    assert not caplog.text


def test_other_readers_get_such_a_result_as_json(cache: Client) -> None:
    cache.get_or_load("k", lambda: {7: (AT.date(),)}, ttl=60)
    assert cache.get("k") == {"7": ["2020-01-02"]}


def mixed(count: int) -> list[object]:
    return random.Random(1).choices([AT.date(), (), {1: 1}, ((),), [()], 0, AT.time()], k=count)


def test_a_large_result_of_mixed_types_comes_back_unchanged(blocking: Client) -> None:
    value = mixed(20_000)
    assert blocking.get_or_load("k", lambda: value, ttl=60) == blocking.get_or_load("k", fail, ttl=60) == value


def test_a_large_map_with_dates_is_cached_and_plain_reads_get_it_as_json(blocking: Client) -> None:
    value = {f"u{number}": {"created": AT} for number in range(20_000)}
    assert blocking.get_or_load("k", lambda: value, ttl=60) == blocking.get_or_load("k", fail, ttl=60) == value
    assert blocking.get("k") == {name: {"created": AT.isoformat()} for name in value}


def test_a_result_whose_plan_does_not_fit_is_returned_uncached(blocking: Client, caplog: pytest.LogCaptureFixture) -> None:
    value = mixed(50_000)
    for key in "ab":
        result = blocking.get_or_load(key, lambda: value, ttl=60)
        assert blocking.get(key) is None and result is value
    assert caplog.text.count("16 KiB") == 1 and "serializer" in caplog.text


def with_attribute() -> Price:
    vars(price := Price(1))["note"] = "not a field"
    return price


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (User, Admin(UserId(1))),
        (Account, Team(name="a", size=1)),
        (Login, Login(password=pydantic.SecretStr("secret"))),
        (Page[Any], Page([ANN])),
        (Page[Any], Page([{1: "a", "1": "b"}])),
        (Page[object], Page([object()])),
        (Price, with_attribute()),
    ],
)
def test_a_result_that_would_come_back_changed_is_not_cached(blocking: Client, annotation: object, value: object) -> None:
    assert cached(blocking, annotation, lambda: value)() is value
    assert blocking.get_item("k") is None


def test_a_serializer_takes_other_results(cache: Client) -> None:
    value = {1: {AT}, "1": ANN}
    assert (
        cache.get_or_load("k", lambda: value, ttl=60, serializer=pickle) == cache.get_or_load("k", fail, ttl=60, serializer=pickle) == value
    )
    wrong: Any = json.dumps
    with pytest.raises(TypeError, match="dumps and loads"):
        cache.get_or_load("k", fail, ttl=60, serializer=wrong)


def test_an_item_from_an_earlier_deployment_is_loaded_again(blocking: Client) -> None:
    newer = make_dataclass("User", [("id", int), ("name", str)])
    deployments: list[tuple[object, object, Any]] = [
        (dict, {"id": 1}, None),
        (User, ANN, None),
        (newer, newer(1, "Ann"), None),
        (set, {1}, pickle),
        (bytes, b"plain", None),
    ]
    for annotation, value, serializer in deployments:
        loaders = (iter([value]).__next__, fail)
        assert [cached(blocking, annotation, loader, serializer=serializer)() for loader in loaders] == [value, value]


def test_a_stale_item_of_another_format_is_not_served(blocking: Client) -> None:
    blocking.set("k", {"id": 1}, ttl=1, stale_ttl=600)
    until(lambda: blocking.get("k") is None)
    assert cached(blocking, User, lambda: ANN, stale_ttl=600)() == cached(blocking, User, fail, stale_ttl=600)() == ANN


def test_a_value_that_json_would_lose_is_refused_at_any_depth(cache: Client) -> None:
    value = {"a": [({None: 1, "null": 2},)]}
    writes: list[Callable[[], object]] = [
        lambda: cache.set("k", value),
        lambda: cache.set_many({"k": value}),
        lambda: Transaction().set("k", value),
    ]
    for write in writes:
        with pytest.raises(TypeError, match="same in JSON"):
            write()
    cache.set("k", {1: (2,), "a": None})
    assert cache.get("k") == {"1": [2], "a": None}


@pytest.mark.parametrize("value", ["\ud83d", json.loads("[" * 200 + "]" * 200)], ids=["half an emoji", "deeply nested"])
def test_json_that_the_cache_refuses_reaches_the_caller(cache: Client, namespace: str, value: object) -> None:
    assert cache.get_or_load("k", lambda: value, ttl=60) == value
    assert api("GET", "cache/get/k?lease=1", namespace=namespace)["token"]


@pytest.mark.parametrize(("count", "tags"), [(1200, 0), (600, 60)])
def test_many_models_keep_their_unset_fields(blocking: Client, count: int, tags: int) -> None:
    fields: dict[str, Any] = {f"field_{number}": (int | None, None) for number in range(16)}
    model: Any = pydantic.create_model("Product", **fields)
    dice = random.Random(1)
    models = [model(**{name: 1 for name in fields if dice.random() < 0.5}) for _ in range(count)]
    for loader in (lambda: models, fail):
        result = cached(blocking, list[model], loader, tags=[f"{number:0128}" for number in range(tags)])()
        assert result == models and [one.model_fields_set for one in result] == [one.model_fields_set for one in models]
    # These calls cannot restore the models, and must not take the item for their result.
    assert blocking.get_or_load("k", lambda: [1], ttl=60, serializer=json if tags else None) == [1]
