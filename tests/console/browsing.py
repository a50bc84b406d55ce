"""The Keys screen: prefixes, the tables of structures, and live changes."""

from __future__ import annotations

from typing import Any

from api import Api
from browser import Page

ROWS = "table.members tbody tr"
HOSTILE = "<img src=x onerror=alert(1)>"


def store(api: Api, key: str, structure: str, value: Any) -> None:
    """Stores a structure with a TTL of 5,000 seconds."""
    told = api.post("cache/import", [{"key": key, "value": value, "structure": structure, "ttl": 5000}])
    assert told["failed_count"] == 0, told


def save_row(page: Page, button: str, **fields: str) -> None:
    """Opens a row's editor with a button, fills its fields by their labels, and saves it."""
    page.click(button, "#item")
    for label, text in fields.items():
        page.fill(f"table.members [aria-label='{label}']", text)
    page.click("Save", "table.members")


def remove_row(page: Page, label: str) -> None:
    """Removes a row and confirms that."""
    page.click(f"Remove {label}", "#item")
    page.click("Remove", "dialog")


def keys_are_browsed_by_prefix(page: Page, api: Api) -> None:
    tree = Api(api.url, namespace="tree")
    keys = [f"page:{language}:{number}" for language, total in (("en", 30), ("d*", 12)) for number in range(total)]
    keys += ["page:home", "plain", ":1:a", ":1:b"] + [f"big:{side}:{number}" for side in "ab" for number in range(700)]
    for first in range(0, len(keys), 500):
        tree.post("cache/warm", dict.fromkeys(keys[first : first + 500], 1))
    api.open(page, "keys?namespace=tree")
    page.wait_texts("#tree :is(a, .rest)", ["All keys 1,446", "big: 1,400", "page: 43", ":1: 2", "other keys 1"])
    page.click_on("#tree [data-key='page:'] a")
    page.wait_text("of 43 keys", "#found")
    page.wait_texts("#tree [data-key='page:'] li", ["en: 30", "d*: 12", "other keys 1"])
    page.click_on("#tree [data-key='page:d*:'] a")
    page.wait_text("of 12 keys", "#found")
    page.click("Delete all 12 …")
    page.fill("dialog input", "12")
    page.click("Delete", "dialog")
    page.wait_texts("#tree [data-key='page:'] li", ["en: 30", "other keys 1"])
    # More keys than one sample holds.
    page.click_on("#tree [data-key='big:'] a")
    page.wait_text("≈", "#tree")
    estimates = [int(text.split("≈")[1]) for text in page.texts("#tree [data-key='big:'] li")]
    assert len(estimates) == 2 and all(600 < estimate < 800 for estimate in estimates), estimates
    assert len([url for url in page.requests if "analytics/memory" in url]) == 2, "keys are counted again only after a deletion"
    page.fill("#search", "x" * 2000)
    page.click("Search")
    page.wait_text("The keys could not be listed", "#found")


def structures_are_edited_in_tables(page: Page, api: Api) -> None:
    store(api, "s:hash", "hash", {"name": "Ann", HOSTILE: "line\r\nend"})
    store(api, "s:list", "list", ["a", "b", "a"])
    store(api, "s:set", "set", ["red"])
    store(api, "s:zset", "sorted_set", {"ann": 10, "bob": 9.5, "top": "inf"})
    api.post("cache/set-batch", [{"key": "s:array", "value": []}, {"key": "s:text", "value": '{"n":1.50}'}])
    api.open(page, "keys?text=s:&key=s:hash")
    page.wait_texts("#found .type", ["array", "hash", "list", "set", "string", "sorted set"])
    page.wait_text(HOSTILE, "table.members")
    assert not page.run("document.querySelector('img')") and api.item("s:hash")["access_count"] == 0
    save_row(page, "Edit field name", Value="Anna")
    page.wait_text("Anna", "table.members")
    save_row(page, f"Edit field {HOSTILE}", Value='"line\\r\\nmore"')
    page.wait_text("more", "table.members")
    page.click("Add field", "#item")
    page.type("city")
    page.press("Tab")
    page.type("Oslo")
    page.press("Enter")
    page.wait_text("Oslo", "table.members")
    remove_row(page, "field name")
    page.wait_text("Removed", "#said")
    assert api.item("s:hash")["value"] == {HOSTILE: "line\r\nmore", "city": "Oslo"}

    save_row(page, "Edit field city", **{"TTL in seconds": "900"})
    page.wait_text("min", "table.members")
    save_row(page, "Edit field city", Value="Bergen")
    page.wait_text("Bergen", "table.members")
    assert list(api.item("s:hash")["field_ttls_ms"]) == ["city"], "editing a value keeps the field's TTL"

    page.click("s:zset", "#found")
    page.wait_texts(ROWS, ["bob 9.5", "ann 10", "top inf"])
    save_row(page, "Edit member ann", Score="many")
    page.wait_text("The score must be a number", "#item")
    page.fill("table.members textarea", "-2")
    page.click("Save", "table.members")
    page.wait_texts(ROWS, ["ann -2", "bob 9.5", "top inf"])

    page.click("s:set", "#found")
    save_row(page, "Edit member red", Member="blue")
    page.wait_texts(ROWS, ["blue"])

    page.click("s:list", "#found")
    remove_row(page, "element 2")
    page.wait_texts(ROWS, ["0 a", "1 b"])
    save_row(page, "Add element", Position="left", Value="first")
    page.wait_texts(ROWS, ["0 first", "1 a", "2 b"])
    save_row(page, "Edit element 1", Value="middle")
    page.wait_texts(ROWS, ["0 first", "1 middle", "2 b"])
    for key in "s:hash", "s:list", "s:set", "s:zset":
        assert 4000 < api.item(key)["ttl"] <= 5000, key

    page.click("s:text", "#found")
    page.wait_texts("#item pre", ['{ "n": 1.50 }'])


def a_table_overwrites_nothing_unseen(page: Page, api: Api) -> None:
    store(api, "queue", "list", ["a", "b"])
    api.open(page, "keys?key=queue")
    page.wait_texts(ROWS, ["0 a", "1 b"])
    api.post("cache/members/queue", {"type": "list", "changes": [{"op": "pop", "side": "left"}]})
    remove_row(page, "element 0")
    page.wait_text("Somebody has changed this row", "dialog")
    assert api.item("queue")["value"] == ["b"]
    store(api, "profile", "hash", {"name": "Ann"})
    api.open(page, "keys?key=profile")
    save_row(page, "Add field", Field="name", Value="Bob")
    page.wait_text("It exists already", "#item")
    assert api.item("profile")["value"] == {"name": "Ann"}
    api.text("DELETE", "cache/delete/profile")
    save_row(page, "Edit field name", Value="Bob")
    page.wait_text("The item no longer exists", "#item")
    assert not api.item("profile")


def structures_are_created_and_paged(page: Page, api: Api) -> None:
    api.open(page)
    for outcome, place in ("Saved", "#said"), ("An item with this key already exists", "dialog"):
        page.wait("!document.querySelector('dialog')")
        page.click("New item")
        page.fill("dialog input", "ranking")
        page.fill("#type", "sorted_set")
        page.fill("#first-member .field:first-child input", "m0")
        page.fill("#first-member .field:last-child input", "0")
        page.click("Save", "dialog")
        page.wait_text(outcome, place)
    item = api.item("ranking")
    assert (item["structure"], item["value"]) == ("sorted_set", {"m0": 0}) and 3000 < item["ttl"] <= 3600, item
    api.post("cache/members/ranking", {"type": "sorted_set", "changes": [{"op": "set", "member": f"m{n}", "score": n} for n in range(120)]})
    api.open(page, "keys?key=ranking")
    page.click("Next", "#item")
    page.wait_texts(ROWS, [f"m{n} {n}" for n in range(50, 100)])
    page.fill("#item [type=search]", "M119")
    page.wait_texts(ROWS, ["m119 119"])


def changes_are_shown_live(page: Page, api: Api, key: str) -> None:
    changes = "table.changes td:is([data-name=Change], [data-name=Key])"
    api.sign_in(page, key, "keys?text=live:")
    page.click("Live changes")
    page.wait_texts("#found .status", ["Live"])
    api.post("cache/set", {"key": "elsewhere", "value": 1})
    api.post("cache/set", {"key": f"live:{HOSTILE}", "value": "its value"})
    first = ["set", f"live:{HOSTILE}"]
    page.wait_texts(changes, first)
    page.click(f"live:{HOSTILE}", "#found")
    page.wait_text("its value", "#item")
    assert not page.run("document.querySelector('img')")
    page.click("Close", "#item")
    page.click("Pause", "#found")
    api.post("cache/delete-batch", [f"live:{HOSTILE}"])
    page.wait_text("2 changes", "#found")
    assert page.texts(changes) == first, "a paused list stays as it is"
    page.click("Resume", "#found")
    page.wait_texts(changes, ["delete", f"live:{HOSTILE}", *first])
    api.post("cache/warm", {f"live:{number}": number for number in range(300)})
    page.wait_text("302 changes", "#found")
    assert len(page.texts("table.changes tbody tr")) == 100
    assert len([url for url in page.requests if "cache/events" in url]) == 1, "opening an item keeps the stream"
