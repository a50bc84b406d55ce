"""Stampede protection over plain HTTP. Copy this file, and set URL to the address of a router."""

import json
from collections.abc import Callable
from contextlib import suppress
from typing import Any
from urllib.parse import quote
from urllib.request import Request, urlopen

URL = "http://localhost:8000/api/cache"


def call(method: str, path: str, token: str = "", body: object = None) -> Any:
    headers = {"Content-Type": "application/json"} | ({"If-Match": f'"{token}"'} if token else {})
    data = json.dumps(body).encode() if body else None
    with urlopen(Request(URL + path, data, headers, method=method), timeout=30) as answer:
        return json.load(answer)


def release(name: str, token: str) -> None:
    with suppress(Exception):  # The lease has ended already, or will end by itself.
        call("DELETE", f"/delete/{name}", token)


def get_or_load(key: str, ttl: int, load: Callable[[], Any]) -> Any:
    name = quote(key, safe="")
    path = f"/get/{name}?stale=true&lease=30&wait=20000"
    answer = call("GET", path)
    while not answer["found"] and not answer["token"]:
        answer = call("GET", path + "&peek=true")
    token = answer.get("token")
    if not token:
        return answer["cache_item"]["value"]
    try:
        value = load()
    except Exception:
        if answer["found"]:
            return answer["cache_item"]["value"]
        release(name, token)
        raise
    try:
        call("POST", "/set", token, {"key": key, "value": value, "ttl": ttl, "stale_ttl": ttl})
    except (OSError, TypeError, ValueError):  # Refused, unreachable or not JSON: the value is still good for this caller.
        release(name, token)
    return value
