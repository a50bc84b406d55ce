"""The cluster without the console."""

from __future__ import annotations

import json
import urllib.request
from typing import Any
from urllib.parse import quote

from browser import Page

# The cluster is local, so `http_proxy` must not apply.
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Api:
    """A router, called with an API key, in a namespace."""

    def __init__(self, url: str, key: str = "", namespace: str = "default") -> None:
        self.url, self._headers = url, {"Content-Type": "application/json", "X-Cache-Namespace": namespace}
        if key:
            self._headers["X-API-Key"] = key

    def text(self, method: str, path: str, body: str | None = None) -> str:
        """What a call answers."""
        request = urllib.request.Request(f"{self.url}/api/{path}", body.encode() if body else None, self._headers, method=method)
        with OPENER.open(request, timeout=30) as answer:
            told: str = answer.read().decode()
            return told

    def get(self, path: str) -> Any:
        """The same with JSON."""
        return json.loads(self.text("GET", path))

    def post(self, path: str, body: Any) -> Any:
        """The same with JSON."""
        return json.loads(self.text("POST", path, json.dumps(body)))

    def item(self, key: str, backend: str = "memory") -> Any:
        """An item; it is not used."""
        return self.post(f"cache/get-batch?peek=true&backend={backend}", [key])["results"][0]["result"].get("cache_item")

    def open(self, page: Page, place: str = "") -> None:
        """Opens the console there."""
        page.open(f"{self.url}/console#/{place}")

    def key(self, name: str, **about: Any) -> str:
        """Makes an API key."""
        text: str = self.post("keys", {"name": name, **about})["api_key"]
        return text

    def sign_in(self, page: Page, key: str, place: str = "") -> None:
        """Opens the console with a key."""
        self.open(page, place)
        page.fill("#credential", key)
        page.click("Sign in", "main")


def quoted(key: str) -> str:
    """A key as it stands in an address."""
    return quote(key, "")
