"""Takes items of every kind through the console. tests/suite/kinds stores them through both protocols and checks them afterwards.

`kinds.py URL ITEMS STALE`: a router, a JSON list of the items' `key` and `json`, and the key of a stale item.
"""

from __future__ import annotations

import json
import signal
import sys

import screens
from api import Api, quoted
from browser import PATIENCE_S, Page


def go(page: Page, place: str) -> None:
    """Goes to a place. A frozen page answers no call of the driver, so each step also gets an alarm."""
    signal.alarm(2 * int(PATIENCE_S))
    page.run(f"location.hash = {json.dumps('/' + place)}")


def wait_shown(page: Page, api: Api, key: str) -> None:
    """Waits until the panel shows the current version of the item."""
    page.wait_text(key.lstrip("\x10"), "#item h2")
    page.wait(f"document.querySelector('#item .time')?.dataset.version === '{api.item(key)['version']}'", f"the item {key!r}")


def save(page: Page, api: Api, key: str, value: str | None = None, ttl: int | None = None) -> None:
    """Saves the open item in the editor, with a new value or TTL if one is given."""
    before = api.item(key)["version"]
    page.click("Edit", "#item")
    page.wait("document.querySelector('dialog textarea')")
    if value is not None:
        page.fill("dialog textarea", value)
    if ttl is not None:
        page.fill("dialog select", "other")
        page.fill("dialog input[aria-label=TTL]", str(ttl))
    page.click("Save", "dialog")
    page.wait("!document.querySelector('dialog')")
    assert api.item(key)["version"] != before, key
    wait_shown(page, api, key)


def save_every_row(page: Page, api: Api, key: str) -> None:
    """Opens each row of the open structure in its editor, and saves it as it is."""
    assert page.texts("#item header .type") == [api.item(key)["structure"].replace("_", " ")], key
    page.click("Table", "#item .segments")
    for row in range(len(api.item(key)["value"])):
        page.click_on(f"table.members tbody tr:nth-child({row + 1}) button")
        page.click("Save", "table.members")
        page.wait("document.querySelector('table.members') && !document.querySelector('table.members textarea')")


def every_item_opens_in_every_view_and_is_saved(page: Page, api: Api, items: list[dict[str, str]]) -> None:
    for item in items:
        key = item["key"]
        go(page, f"keys?key={quoted(key)}")
        wait_shown(page, api, key)
        views = page.texts("#item .segments button")
        for view in views or ["JSON"]:
            if views:
                page.click(view, "#item .segments")
            shown = page.run("document.querySelector('#item .value :is(pre, table)').textContent")
            assert view != "JSON" or json.loads(shown) == json.loads(item["json"]), (key, shown)
        if "structure" in api.item(key):
            assert not page.run("Boolean(document.querySelector('#edit'))"), "the editor would turn a structure into JSON"
            save_every_row(page, api, key)
        else:
            # Binary keys also get a new TTL, which is another call than keeping it.
            save(page, api, key, ttl=4900 if key.startswith("\x10") else None)


def an_edited_counter_still_counts(page: Page, api: Api) -> None:
    for key in ("Redis:raw-digits", "Redis:counter"):
        go(page, f"keys?key={quoted(key)}")
        wait_shown(page, api, key)
        save(page, api, key, value="40")
        assert api.post(f"cache/incr/{key}", {})["value"] == 41


def every_screen_copes_with_them(page: Page, items: list[dict[str, str]], stale: str) -> None:
    go(page, f"keys?key={stale}")
    page.wait_text("There is no such item", "#item")
    page.wait_text(f"of {len(items)} keys", "#found")
    for screen in screens.SCREENS:
        screens.visit(page, screen)
        assert not page.run("document.querySelector('#said').className"), screen
    go(page, "usage")
    page.click("Analyse memory")
    page.wait_text(f"{len(items)} items", "#survey")
    # Every prefix leads to its keys, binary ones included.
    for link in page.run("[...document.querySelectorAll('#survey a')].map((link) => link.hash.slice(2))"):
        go(page, "cluster")
        page.wait("!document.querySelector('#found')")
        go(page, link)
        page.wait("document.querySelector('#found .summary')")
        assert page.run("document.querySelectorAll('#found tbody tr').length"), link


def frozen(*_: object) -> None:
    raise TimeoutError("the page is frozen")


def main(url: str, listed: str, stale: str) -> None:
    """Runs all steps in one page."""
    api, items = Api(url), json.loads(listed)
    signal.signal(signal.SIGALRM, frozen)
    with Page() as page:
        api.open(page)
        page.wait_text(f"of {len(items)} keys", "#found")
        every_screen_copes_with_them(page, items, stale)
        every_item_opens_in_every_view_and_is_saved(page, api, items)
        an_edited_counter_still_counts(page, api)
        assert not page.complaints, page.complaints


if __name__ == "__main__":
    main(*sys.argv[1:])
