"""Raw values share their origin with the console, and must never run in it."""

from __future__ import annotations

import json
import urllib.request

from api import OPENER, Api
from browser import Page

MARK = "localStorage.setItem('ran', 'yes')"
DOCUMENTS = {
    "text/html": f"<p>stored</p><script>{MARK}</script>",
    "image/svg+xml": f'<svg xmlns="http://www.w3.org/2000/svg"><script>{MARK}</script></svg>',
    "application/xhtml+xml": f'<html xmlns="http://www.w3.org/1999/xhtml"><script>{MARK}</script></html>',
}
SCRIPT_TYPES = ["text/javascript", "Application/X-JavaScript; charset=utf-8", "text/ecmascript", "text/plain", "application/octet-stream"]


def store(api: Api, key: str, content_type: str, body: str) -> str:
    """Stores a raw value, and returns its URL."""
    url = f"{api.url}/api/cache/raw/stored-content/{key}"
    OPENER.open(urllib.request.Request(url, body.encode(), {"Content-Type": content_type}, method="PUT"), timeout=30).close()
    return url


def is_run(page: Page, url: str) -> bool:
    """Loads a URL as a script of the open page, and returns whether the browser has accepted it."""
    return bool(
        page.run(
            "new Promise((done) => document.head.append(Object.assign(document.createElement('script'),"
            f" {{src: {json.dumps(url)}, onload: () => done(true), onerror: () => done(false)}})))"
        )
    )


def stored_content_never_runs_in_the_consoles_origin(page: Page, api: Api) -> None:
    for number, (content_type, body) in enumerate(DOCUMENTS.items()):
        url = store(api, f"page-{number}", content_type, body)
        page.open(url)
        page.wait(f"location.href === {json.dumps(url)} && document.readyState === 'complete'")
        assert page.run("window.origin") == "null", f"{content_type} is opened in an origin of its own"

    scripts = [store(api, f"script-{number}", content_type, MARK) for number, content_type in enumerate(SCRIPT_TYPES)]
    listed = {"key": "listed", "value": MARK, "metadata": {"content_type": "text/plain, text/javascript"}}
    Api(api.url, namespace="stored-content").post("cache/set", listed)
    # Like the console, this page runs every script of its origin. Unlike the console, it lets the test add one.
    page.open(f"{api.url}/docs")
    page.wait("document.querySelector('script[src]')")
    assert is_run(page, page.run("[...document.scripts].at(-1).src")), "the router's own scripts do run"
    for url in [*scripts, f"{api.url}/api/cache/raw/stored-content/listed"]:
        assert not is_run(page, url), url

    assert page.run("localStorage.getItem('ran')") is None
    api.text("DELETE", "namespaces/stored-content")
    # The browser reports each refusal.
    page.complaints.clear()
