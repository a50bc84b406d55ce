"""Patterns in the console's search boxes."""

from __future__ import annotations

from api import Api
from browser import Page
from browsing import ROWS, store

KEYS = "table.keys a.key"


def search(page: Page, text: str, expected: list[str]) -> None:
    """Searches without choosing how, and waits for exactly these keys."""
    page.fill("#search", text)
    page.click("Search")
    page.wait_texts(KEYS, expected)


def delete_all(page: Page, keys: list[str]) -> None:
    """Deletes the result of the search, which must be these keys."""
    page.wait_texts(KEYS, keys)
    page.click(f"Delete all {len(keys)} …")
    page.fill("dialog input", str(len(keys)))
    assert sorted(page.texts("dialog li")) == keys
    page.click("Delete", "dialog")
    page.wait_text("No keys found", "#found")


def the_search_takes_patterns_and_deletes_what_it_shows(page: Page, api: Api) -> None:
    own = Api(api.url, namespace="patterns")
    own.post("cache/warm", dict.fromkeys(["user:*x", "user:1", "user:22", "users", "row[0]", "row0", "page?id=12"], 1))
    api.open(page, "keys?namespace=patterns")
    search(page, "user:*", ["user:*x", "user:1", "user:22"])
    search(page, "user", ["user:*x", "user:1", "user:22", "users"])
    search(page, "user:?", ["user:1"])
    search(page, "user:[*]*", ["user:*x"])
    search(page, "row[", ["row[0]"])
    search(page, "row[0]", ["row0"])
    page.click("Search for it as a literal prefix")
    page.wait_texts(KEYS, ["row[0]"])
    search(page, "page?id", ["page?id=12"])
    api.open(page, "keys?namespace=patterns&by=pattern&text=user:??")
    page.wait_texts(KEYS, ["user:*x", "user:22"])
    # A link that does not say how to search names a literal prefix.
    api.open(page, "keys?namespace=patterns&text=user:*")
    delete_all(page, ["user:*x"])
    page.click("Search for it as a pattern")
    delete_all(page, ["user:1", "user:22"])
    assert [row["key"] for row in own.get("cache/keys")["keys"]] == ["page?id=12", "row0", "row[0]", "users"]
    page.click("Live changes")
    page.wait_texts("#found .status", ["Live"])
    for key in "users", "user:3":
        own.post("cache/set", {"key": key, "value": 2})
    page.wait_texts("table.changes a.key", ["user:3"])


def the_filter_of_a_structure_takes_patterns(page: Page, api: Api) -> None:
    store(api, "filtered", "sorted_set", {"user:a": 1, "User:bb": 2, "row[x]": 3, "z" * 200: 4})
    api.open(page, "keys?key=filtered")
    for text, rows in [
        ("user:*", ["user:a 1", "User:bb 2"]),
        ("user:?", ["user:a 1"]),
        ("*:[!a][a-c]", ["User:bb 2"]),
        ("w[x]", ["row[x] 3"]),
        ("*z" * 30 + "y", []),
    ]:
        page.fill("#item [type=search]", text)
        page.wait_texts(ROWS, rows)
