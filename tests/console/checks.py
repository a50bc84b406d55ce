"""Uses the console as people do, against a running cluster.

`checks.py URL GUARDED_URL KEY PID`: a router, another one of the same cluster that asks for credentials, the first key there, and the
process of a node, which is killed in the end.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from typing import Any

import browsing
import history
import monitoring
import recording
import reference
import screens
import searching
import stored_content
from api import Api, quoted
from balancer import FRONT, Balancer
from browser import Page

HOSTILE_KEY = "<img src=x onerror=alert(1)>\u202etxt.exe"
HOSTILE_VALUE = "<script>alert(1)</script>"
EXACT = '{"10":1.50,"2":12345678901234567890,"a":[1E5,true,null]}'


def what_others_wrote_is_only_text(page: Page, api: Api) -> None:
    api.post("cache/set", {"key": HOSTILE_KEY, "value": HOSTILE_VALUE})
    api.open(page)
    page.wait_text("202E", "#found")
    assert len([url for url in page.requests if "/console" in url]) == 3, "the page, its script and its style"
    assert "Delete all" not in page.run("document.body.innerText"), "nothing here empties a namespace"
    page.run("document.querySelector('#found tbody a').click()")
    page.wait_text(HOSTILE_VALUE, "#item")
    assert page.run("document.querySelectorAll('img, main script').length") == 0
    assert api.item(HOSTILE_KEY)["access_count"] == 0, "looking is no use"
    assert page.run("(() => { try { document.body.innerHTML = '<b>' } catch { return true } })()"), "no text becomes markup"
    page.complaints.clear()


def an_edit_changes_only_what_was_changed(page: Page, api: Api) -> None:
    body = f'{{"key": "exact", "value": {EXACT}, "ttl": 0, "metadata": {{"tags": ["red"], "n": 1.0}}, "strategy": "fifo"}}'
    api.text("POST", "cache/set", body)
    api.open(page, "keys?key=exact")
    page.wait_text("12345678901234567890", "#item")
    page.press("e")
    page.wait("document.querySelector('dialog textarea')")
    page.run("document.querySelector('dialog textarea').value = document.querySelector('dialog textarea').value.replace('true', 'false')")
    page.click("Save", "dialog")
    page.wait_text("Saved", "#said")
    told = api.text("GET", "cache/get/exact?peek=true")
    assert f'"value":{EXACT.replace("true", "false")}' in told, told
    assert '"ttl":null' in told and '"metadata":{"tags":["red"],"n":1.0}' in told and '"strategy":"fifo"' in told, told
    api.post("cache/set", {"key": "exact", "value": "a", "ttl": 5000})
    api.open(page, "keys?key=exact")
    page.click("Edit", "#item")
    page.fill("dialog textarea", "b\nc")
    page.click("Save", "dialog")
    page.wait_text("Saved", "#said")
    item = api.item("exact")
    assert item["value"] == "b\nc" and 4900 < item["ttl"] <= 5000, item
    # Browsers would take this key for a folder.
    api.post("cache/set", {"key": "..", "value": "AAEC", "data_type": "binary"})
    api.open(page, f"keys?key={quoted('..')}")
    page.wait_text("00 01 02", "#item")
    page.click("Edit", "#item")
    page.fill("dialog select", "86400")
    page.click("Save", "dialog")
    page.wait_text("Saved", "#said")
    item = api.item("..")
    assert item["data_type"] == "binary" and 86000 < item["ttl"] <= 86400, item
    page.click("Delete", "#item")
    page.click("Delete", "dialog")
    page.wait_text("Deleted", "#said")
    assert not api.item("..")


def nobody_writes_over_what_they_have_not_seen(page: Page, api: Api) -> None:
    api.post("cache/set", {"key": "shared", "value": {"by": "me"}})
    api.open(page, "keys?key=shared")
    page.click("Edit", "#item")
    page.fill("dialog textarea", '{"by": "my edit"}')
    api.post("cache/set", {"key": "shared", "value": {"by": "somebody else"}})
    page.click("Save", "dialog")
    page.wait_text("somebody else", "dialog")
    assert api.item("shared")["value"] == {"by": "somebody else"}
    page.click("Save", "dialog")
    page.wait_text("Saved", "#said")
    assert api.item("shared")["value"] == {"by": "my edit"}
    page.wait("!document.querySelector('dialog')")
    page.click("New item")
    page.fill("dialog input", "shared")
    page.fill("dialog textarea", "1")
    page.click("Save", "dialog")
    page.wait_text("An item with this key already exists", "dialog")


def items_are_found_and_only_those_are_deleted(page: Page, api: Api) -> None:
    tagged = {"tags": ["old"]}
    names = [f"cart:{number}" for number in range(150)] + ["cart*", "car"]
    api.post("cache/set-batch", [{"key": key, "value": 1, "metadata": tagged if key.endswith("7") else {}} for key in names])
    api.open(page)
    for way, text, found in [
        ("prefix", "cart*", "1 key"),
        ("tag", "old", "15 keys"),
        ("pattern", "cart:?", "10 keys"),
        ("prefix", "cart:", "150 keys"),
    ]:
        page.fill(".search select", way)
        page.fill("#search", text)
        page.click("Search")
        page.wait_text(f"of {found}", "#found")
    page.click("Next")
    page.wait_text("101–150 of 150 keys", "#found")
    page.run("[...document.querySelectorAll('#found input')].slice(0, 2).forEach(box => box.click())")
    page.click("Delete 2 keys")
    page.click("Delete", "dialog")
    page.wait_text("2 items deleted", "#said")
    page.click("Delete all 148 …")
    page.wait_text("cart:0", "dialog")
    assert page.run("document.querySelector('dialog .danger').disabled"), "the count has to be typed"
    page.fill("dialog input", "148")
    page.click("Delete", "dialog")
    page.wait_text("148 items deleted", "#said")
    assert api.item("cart*") and api.item("car") and not api.item("cart:0")
    for backend in ("memory", "file"):
        api.post("cache/set", {"key": "labelled", "value": 1, "metadata": {"tags": ["gone"]}, "backend": backend})
    api.open(page, "keys?by=tag&text=gone")
    page.click("Delete all 1 …")
    page.wait_text("all backends", "dialog")
    page.fill("dialog input", "2")
    page.click("Delete", "dialog")
    page.wait_text("2 items deleted", "#said")
    assert not api.item("labelled") and not api.item("labelled", "file")


def bound_keys_open_and_change_their_items(page: Page, api: Api) -> None:
    api.post("cache/set", {"key": "shop:1", "value": "for the shop"})
    api.sign_in(page, "a guess", "keys?key=shop%3A1")
    page.wait_text("This API key or token is not valid")
    api.sign_in(page, "eyJhbGciOiJSUzI1NiJ9.e30.c2ln", "keys?key=shop%3A1")  # The header is {"alg":"RS256"}.
    page.wait_text("this router has no CACHE_JWT_JWKS")
    key = api.key("shop", scopes=["read", "write"], key_patterns=["shop:*"])
    api.sign_in(page, key, "keys?key=shop%3A1")
    page.wait_text("for the shop")
    page.wait_text("shop:*", "#found")
    page.click("Edit", "#item")
    page.fill("dialog textarea", "changed")
    page.click("Save", "dialog")
    page.wait_text("Saved", "#said")
    page.wait_text("changed", "#item")
    assert page.run("sessionStorage.length + localStorage.length + document.cookie.length") == 0, "credentials are nowhere"
    api.text("DELETE", f"keys/{key.split('_')[1]}")
    page.click("Refresh", "#item")
    page.wait_text("Sign in", "main")


def the_keyboard_is_enough(page: Page, api: Api) -> None:
    api.post("cache/set-batch", [{"key": f"board:{number}", "value": number} for number in (1, 2)])
    api.open(page)
    page.wait_text("of ", "#found")
    page.press("/")
    page.type("board:")
    page.press("Enter")
    page.wait_text("of 2 keys", "#found")
    page.press("/")
    for key in ("ArrowDown", "ArrowDown", "Enter"):
        page.press(key)
    page.wait_text("board:2", "#item h2")
    page.press("e")
    page.wait("document.activeElement.matches('dialog textarea')")
    page.type("1")
    while page.run("document.activeElement.innerText") != "Save":
        page.press("Tab")
    page.press("Enter")
    page.wait_text("Saved", "#said")
    assert api.item("board:2")["value"] == 21
    page.press("Escape")
    page.wait("document.querySelector('#item').hidden")
    page.press("?")
    page.run("document.querySelector('dialog input').click()")
    page.press("Escape")
    page.wait("!document.querySelector('dialog')")
    page.press("?")
    assert not page.run("document.querySelector('dialog')"), "letters can be turned off"


def routers_without_a_console_leave_no_blank_page(page: Page, api: Api, other: str) -> None:
    with Balancer(other, api.url) as both:
        front = Api(both.url)
        front.open(page)
        page.wait_text("not_found")
        front.open(page)
        page.wait_text("An upgrade is under way")
        page.wait_text("key", "#found")
        page.click("New item")
        page.fill("dialog input", "balanced")
        page.fill("dialog textarea", "1")
        page.click("Save", "dialog")
        page.wait_text("Saved", "#said")
    assert api.item("balanced")["value"] == 1
    page.complaints.clear()


def an_old_router_beside_a_new_one_is_not_noticed(page: Page, api: Api, old: str) -> None:
    api.post("cache/set", {"key": "mixed", "value": 0, "ttl": 5000})
    with Balancer(api.url, old, keeps_name=True) as both:
        Api(both.url).open(page, "keys?key=mixed")
        # Each of them is asked to save.
        for value in ("10", "20", "30", "40"):
            page.click("Edit", "#item")
            page.fill("dialog textarea", value)
            page.click("Save", "dialog")
            page.wait_text(value, "#item pre")
            item = api.item("mixed")
            assert item["value"] == int(value) and 4500 < item["ttl"] <= 5000, item
        for screen in screens.SCREENS:
            screens.visit(page, screen)
            assert not page.run("document.querySelector('#said').className"), screen


def main(url: str, guarded_url: str, key: str, other: str, pid: str, second_pid: str) -> None:
    """Runs all checks, each on a page of its own."""
    api, guarded = Api(url), Api(guarded_url, key)
    checks: list[tuple[Callable[..., None], tuple[Any, ...]]] = [
        (what_others_wrote_is_only_text, (api,)),
        (stored_content.stored_content_never_runs_in_the_consoles_origin, (api,)),
        (an_edit_changes_only_what_was_changed, (api,)),
        (nobody_writes_over_what_they_have_not_seen, (api,)),
        (items_are_found_and_only_those_are_deleted, (api,)),
        (searching.the_search_takes_patterns_and_deletes_what_it_shows, (api,)),
        (searching.the_filter_of_a_structure_takes_patterns, (api,)),
        (browsing.keys_are_browsed_by_prefix, (api,)),
        (browsing.structures_are_edited_in_tables, (api,)),
        (browsing.a_table_overwrites_nothing_unseen, (api,)),
        (browsing.structures_are_created_and_paged, (api,)),
        (browsing.changes_are_shown_live, (guarded, key)),
        (bound_keys_open_and_change_their_items, (guarded,)),
        (the_keyboard_is_enough, (api,)),
        (routers_without_a_console_leave_no_blank_page, (api, other)),
        (reference.a_response_is_shown_without_a_duration, (api,)),
        (screens.everybody_sees_the_screens_that_are_theirs, (guarded,)),
        (screens.keys_are_made_renewed_and_revoked, (guarded, key)),
        (screens.limits_say_what_they_evict_and_namespaces_go_with_their_name, (api,)),
        (history.a_rollback_is_previewed_and_overwrites_nothing_unseen, (api,)),
        (screens.all_items_are_looked_at_only_when_asked_for, (api,)),
        (screens.the_adviser_draws_its_predictions, (api,)),
        (screens.what_a_backend_refuses_is_tried_again_or_deleted, (api,)),
        (screens.it_can_be_read_and_hit_in_the_dark_and_on_a_telephone, (api,)),
        (monitoring.charts_have_axes_and_show_values, (api,)),
        (monitoring.charts_have_a_range_and_marks, (api,)),
        (recording.the_overview_opens_with_a_point_per_second, (api,)),
        (recording.jumps_of_counters_are_not_charted_as_load, (api,)),
        (recording.the_live_range_spares_a_rate_limit, (guarded,)),
        (monitoring.activity_names_who_sent_a_large_value_and_who_deleted_it, (guarded, key)),
        (monitoring.the_ring_shows_who_holds_what_and_what_moves, (api,)),
        (monitoring.the_loss_of_a_node_is_seen, (api, int(pid))),
        (monitoring.a_total_outage_is_called_one, (api, int(second_pid))),
    ]
    for check, arguments in checks:
        begin = time.monotonic()
        with Page() as page:
            check(page, *arguments)
            assert not page.complaints, page.complaints
            elsewhere = [address for address in page.requests if not address.startswith((url, guarded_url, FRONT, "data:", "about:"))]
            assert not elsewhere, elsewhere
        print(f"{time.monotonic() - begin:5.1f} s  {check.__name__}", flush=True)


if __name__ == "__main__":
    if len(sys.argv) == 3:
        with Page() as only:
            an_old_router_beside_a_new_one_is_not_noticed(only, Api(sys.argv[1]), sys.argv[2])
    else:
        main(*sys.argv[1:])
