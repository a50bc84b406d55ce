"""FastAPI routes give the same response with and without `@cached`, and the example of the manual works."""

import asyncio
import collections
import dataclasses
import datetime
import decimal
import enum
import functools
import runpy
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Annotated, Any

import httpx
import pytest
from fastapi import Depends, FastAPI, HTTPException, Request, Response
from fastapi.responses import JSONResponse, RedirectResponse, StreamingResponse
from harness import API_KEY, URL
from pydantic import BaseModel, Field

from ringhold_client import AsyncClient, Client

MANUAL = Path(__file__).parents[3] / "docs" / "reference" / "clients.md"
DAY = datetime.date(2020, 1, 2)


class Color(enum.Enum):
    RED = "red"


class Lamp(BaseModel):
    name: str = Field(serialization_alias="displayName")
    watts: int = 40
    note: str | None = None
    parts: list["Lamp"] = []


@dataclasses.dataclass
class Shelf:
    lamps: dict[int, Lamp | None]


def lamp() -> Lamp:
    return Lamp(name="a", note=None, parts=[Lamp(name="b"), Lamp(name="c", watts=40)])


def shelves() -> "list[Shelf]":
    return [Shelf({1: lamp(), 2: None}), Shelf({})]


def many_lamps() -> list[Lamp]:
    return [Lamp(name="a", watts=40) if hash((at, 1)) % 7 < 3 else Lamp(name="a") for at in range(3000)]


def dictionary_for_a_model() -> Lamp:
    result: Any = {"name": "a", "secret": 1}
    return result  # type: ignore[no-any-return]


def row_for_a_model() -> Lamp:
    result: Any = SimpleNamespace(name="a")
    return result  # type: ignore[no-any-return]


def named_tuples_for_models() -> list[Lamp]:
    result: Any = [collections.namedtuple("Row", "name")("a")]
    return result  # type: ignore[no-any-return]


def length(q: str) -> int:
    return len(q)


def with_request(request: Request) -> str:
    return request.method


def with_session(session: Annotated[object, Depends(lambda: object())]) -> int:
    return 1


def with_header(response: Response) -> int:
    response.headers["X-Total-Count"] = "1"
    return 1


def with_status(response: Response) -> int:
    response.status_code = 201
    return 1


def allow_caching(response: Response) -> None:
    response.headers["Cache-Control"] = "max-age=60"


def with_unchanged_response(response: Response, _: Annotated[None, Depends(allow_caching)]) -> int:
    return 1


def not_found() -> int:
    raise HTTPException(404)


FIXED = {"key": lambda **_: "k"}
UNSET = {"response_model_exclude_unset": True}
ROUTES: dict[str, tuple[Callable[..., Any], dict[str, Any], dict[str, Any], bool]] = {
    "annotated": (lamp, {}, {}, True),
    "exclude_unset": (lamp, UNSET, {}, True),
    "exclude_unset in a dataclass": (shelves, UNSET, {}, True),
    "exclude_unset in a long list": (many_lamps, UNSET, {}, True),
    "exclude_none": (lamp, {"response_model_exclude_none": True, "response_model_by_alias": False}, {}, True),
    "dictionary for a model": (dictionary_for_a_model, {}, {}, True),
    "header from a dependency": (with_unchanged_response, {}, FIXED, True),
    "row for a model": (row_for_a_model, {}, {}, False),
    "named tuples for models": (named_tuples_for_models, {}, {}, False),
    "response_model": (lambda: lamp(), {"response_model": Lamp}, FIXED, False),
    "types in a dictionary": (lambda: {"day": DAY, "price": decimal.Decimal("1.5"), "color": Color.RED}, {}, FIXED, False),
    "response": (lambda: JSONResponse([1], 202), {}, FIXED, False),
    "redirect": (lambda: RedirectResponse("/elsewhere"), {}, FIXED, False),
    "stream": (lambda: StreamingResponse(iter([b"a", b"b"])), {}, FIXED, False),
    "long key": (length, {}, {"key": lambda q: q}, False),
    "long tag": (length, {}, {"tags": lambda q: [q]}, False),
    "request": (with_request, {}, {}, False),
    "dependency": (with_session, {}, {}, False),
    "header": (with_header, {}, FIXED, False),
    "status": (with_status, {}, FIXED, False),
    "error": (not_found, {}, {}, False),
}
"""The endpoint, the options of its route and of `cached`, and whether its result is stored."""


def as_async(function: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(function)
    async def endpoint(**arguments: Any) -> Any:
        return function(**arguments)

    return endpoint


@pytest.mark.parametrize("is_async", [False, True], ids=["def", "async def"])
@pytest.mark.parametrize("name", ROUTES)
def test_a_route_gives_the_same_response_on_a_miss_and_on_a_hit(blocking: Client, namespace: str, name: str, is_async: bool) -> None:
    function, route, options, is_stored = ROUTES[name]

    async def main() -> list[httpx.Response]:
        app, endpoint = FastAPI(), as_async(function) if is_async else function
        async with AsyncClient(URL, api_key=API_KEY, namespace=namespace) as cache:
            app.get("/plain", **route)(endpoint)
            app.get("/cached", **route)((cache if is_async else blocking).cached(ttl=600, **options)(endpoint))
            async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url=URL) as http:
                return [await http.get(path, params={"q": "x" * 300}) for path in ("/plain", "/cached", "/cached")]

    plain, miss, hit = ((response.status_code, response.headers, response.text) for response in asyncio.run(main()))
    assert plain == miss == hit
    assert len(list(blocking.keys())) == is_stored


def test_the_example_of_the_manual_serves_cached_results(tmp_path: Path) -> None:
    source = MANUAL.read_text().split("### FastAPI")[1].split("```python")[1].split("```")[0]
    (tmp_path / "shop.py").write_text(source.replace("http://localhost:8000", URL))
    app = runpy.run_path(str(tmp_path / "shop.py"), run_name="shop")["app"]

    async def main() -> None:
        async with app.router.lifespan_context(app), httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url=URL) as http:
            responses = [await http.post("/search", json={"text": text}) for text in ("lamp", "desk", "lamp")]
        first, other, again = (response.raise_for_status().json() for response in responses)
        assert (first["articles"], other["articles"]) == (["lamp"], ["desk"])
        assert first == again and first["loaded_at"] != other["loaded_at"]

    asyncio.run(main())
