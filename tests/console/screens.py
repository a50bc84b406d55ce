"""What each screen beside that of the keys shows and does, for whom, and on what."""

from __future__ import annotations

import urllib.error

from api import Api
from browser import Page

# Each screen's place in the address, and a text that it shows once it has loaded.
SCREENS = {
    "Keys": ("keys", "key"),
    "Overview": ("overview", "operations/s"),
    "Cluster": ("cluster", "Membership"),
    "Usage": ("usage", "Hot keys"),
    "Activity": ("activity", "Slow log"),
    "Namespaces": ("spaces", "Default TTL"),
    "Write-behind": ("behind", "Pending writes"),
    "History": ("history", "Revisions"),
    "Access": ("access", "Audit log"),
}
CHANGES = ["New item", "Drain node", "Remove node", "Pause rebalancing", "Change replicas", "Edit quota", "Preview change", "Close"]
# Texts whose colour is too near to what is behind them (4.5:1), and what is too small to be hit (24 pixels).
POOR = """(() => {
  const seen = (element) => element.checkVisibility({ opacityProperty: true }) && element.getBoundingClientRect().left >= 0;
  const light = (colour) => {
    const parts = colour.match(/[\\d.]+/g).slice(0, 3).map((part) => part / 255);
    const [r, g, b] = parts.map((part) => (part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4));
    return 0.2126 * r + 0.7152 * g + 0.0722 * b + 0.05;
  };
  const behind = (element) => {
    const colour = element ? getComputedStyle(element).backgroundColor : 'rgb(255, 255, 255)';
    return colour === 'rgba(0, 0, 0, 0)' ? behind(element.parentElement) : colour;
  };
  const isPale = (element) => {
    const [one, other] = [light(getComputedStyle(element).color), light(behind(element))];
    return Math.max(one, other) / Math.min(one, other) < 4.5;
  };
  const all = [...document.body.querySelectorAll('*')].filter(seen);
  const texts = all.filter((one) => [...one.childNodes].some((node) => node.nodeType === 3 && node.data.trim()));
  const targets = all.filter((one) => one.matches('button, input, select, summary, nav a'));
  const isSmall = (one) => Math.min(one.getBoundingClientRect().width, one.getBoundingClientRect().height) < 24;
  return [...texts.filter(isPale), ...targets.filter(isSmall)].map((one) => one.outerHTML.slice(0, 200));
})()"""


def visit(page: Page, screen: str) -> None:
    """Goes to a screen through the side bar, and waits until it has loaded."""
    place, text = SCREENS[screen]
    if screen == "Write-behind":
        # The side bar lists it only if it is in use.
        page.run(f"location.hash = '/{place}'")
    else:
        page.click(screen, "#side")
    page.wait_texts("h1", [screen])
    page.wait_text(text, "main")


def everybody_sees_the_screens_that_are_theirs(page: Page, api: Api) -> None:
    everything = [screen for screen in SCREENS if screen != "Write-behind"]
    for name, about, screens in [
        ("operator", {"scopes": ["admin"]}, everything),
        ("viewer", {"scopes": ["read"]}, everything[:-2]),
        ("writer", {"scopes": ["write"]}, ["Keys"]),
        ("tenant", {"scopes": ["read", "write"], "namespaces": ["shop"]}, ["Keys", "Overview", "Usage", "Activity", "Namespaces"]),
        ("narrow", {"scopes": ["read", "write"], "key_patterns": ["shop:*"]}, ["Keys", "Activity"]),
    ]:
        api.sign_in(page, api.key(name, **about), "access")
        page.wait_texts("#side nav a", screens)
        if "Access" not in screens:
            page.wait_text("does not grant access to this screen")
        for screen in screens:
            visit(page, screen)
            assert not page.run("document.querySelector('#said').innerText + document.querySelector('#warnings').innerText"), (name, screen)
            buttons = page.run("[...document.querySelectorAll('main button')].map((button) => button.textContent)")
            assert name != "viewer" or not set(buttons) & set(CHANGES), buttons


def keys_are_made_renewed_and_revoked(page: Page, api: Api, key: str) -> None:
    def is_good(text: str) -> bool:
        try:
            return str(Api(api.url, text).get("whoami")["who"]).endswith("(robot)")
        except urllib.error.HTTPError as refused:
            assert refused.code == 401, refused
            return False

    api.sign_in(page, key, "access")
    page.click("New API key")
    page.fill("dialog input", "robot")
    page.click("Create", "dialog")
    texts = []
    row = "[...document.querySelectorAll('#keys tr')].find((row) => row.innerText.includes('robot'))"
    for button, agree in ("button", "Rotate"), ("button.danger", "Revoke"):
        page.wait("document.querySelector('dialog pre')")
        texts.append(page.run("document.querySelector('dialog pre').innerText"))
        page.click("Done", "dialog")
        assert is_good(texts[-1])
        page.wait_text("robot", "#keys")
        page.run(f"{row}.querySelector('{button}').click()")
        page.click(agree, "dialog")
    page.wait("!document.querySelector('#keys').innerText.includes('robot')")
    assert texts[0] != texts[1] and not any(is_good(text) for text in texts)
    api.open(page)
    api.sign_in(page, key, "access")
    page.wait_text("robot", "#audit")


def limits_say_what_they_evict_and_namespaces_go_with_their_name(page: Page, api: Api) -> None:
    shop = Api(api.url, namespace="shop")
    shop.post("cache/set-batch", [{"key": str(number), "value": number} for number in range(60)])
    for key in ("0", "1", "2", "absent"):
        shop.get(f"cache/get/{key}")
    api.open(page, "spaces?namespace=shop")
    page.wait_text("shop", "#comparison")
    assert any("shop" in row and "%" in row.split("shop")[1].split()[0] for row in page.texts("#comparison tr"))
    page.fill("#config input", "10")
    memory, ttl = (f"#config .field:nth-of-type({number}) input" for number in (3, 4))
    assert page.run(f"['{memory}', '{ttl}'].map((field) => document.querySelector(field).value)") == ["100 MiB", "1h"]
    for field, wrong in (memory, "10 minutes"), (memory, "0.0001kb"), (ttl, "10M"), (ttl, "30m1h"), (ttl, "500ms"):
        page.fill(field, wrong)
        assert not page.run(f"document.querySelector('{field}').checkValidity()"), wrong
    page.fill(memory, "1.5mb")
    page.fill(ttl, "1h 30min")
    page.click("Preview change")
    page.wait_text("including replicas, will be evicted at once", "dialog")
    assert shop.get("cache/config")["config"]["max_items"] != 10, "a look changes nothing"
    page.click("Apply", "dialog")
    page.wait("!document.querySelector('dialog')")
    config = shop.get("cache/config")["config"]
    assert (config["max_items"], config["max_memory"], config["default_ttl"]) == (10, 1_572_864, 5_400)
    row = "[...document.querySelectorAll('#spaces tr')].find((row) => row.innerText.includes('shop'))"
    page.run(f"{row}.querySelector('button:not(.danger)').click()")
    page.fill("dialog input", "500")
    page.fill("dialog .field:nth-of-type(2) input", "2GiB")
    page.click("Save", "dialog")
    page.wait_text("500 items\n2\u00a0GiB memory", "#spaces")
    page.run(f"{row}.querySelector('.danger').click()")
    assert page.run("document.querySelector('dialog .danger').disabled"), "the name has to be typed"
    page.fill("dialog input", "shop")
    page.click("Delete", "dialog")
    page.wait(f"!{row}")
    # Browsers would take this name for a folder.
    Api(api.url, namespace="..").post("cache/set", {"key": "k", "value": 1})
    api.open(page, "spaces")
    page.wait_text("..", "#spaces")
    row = "[...document.querySelectorAll('#spaces tr')].find((row) => row.cells[0].innerText === '..')"
    page.run(f"{row}.querySelector('.danger').click()")
    page.fill("dialog input", "..")
    page.click("Delete", "dialog")
    page.wait(f"!{row}")


def all_items_are_looked_at_only_when_asked_for(page: Page, api: Api) -> None:
    for number in range(30):
        api.post("cache/set", {"key": "used:1", "value": number})
    api.open(page, "usage")
    page.wait_text("used:1", "#hot")
    surveys = ("analytics/memory", "analytics/largest-keys", "analytics/ttl")
    assert not [url for url in page.requests if any(survey in url for survey in surveys)]
    page.click("Analyse memory")
    page.wait_text("By JSON type", "#survey")
    page.wait_text("Largest keys", "#survey")
    page.wait_text("dictionary compression", "#compression")
    for place in "#hot", "#prefixes", "#survey .columns > .stack:first-child > .card:first-child", "#largest":
        widths = page.run(f"[...document.querySelectorAll('{place} .bar rect')].map((bar) => parseFloat(bar.getAttribute('width')))")
        assert widths[0] == 100 and widths[-1] < 100 and widths == sorted(widths, reverse=True), (place, widths)
    api.post("cache/set", {"key": "store:cart:1", "value": 1})
    page.fill("#survey input", "store:*")
    page.click("Analyse again")
    page.wait_text("1 item matching store:*", "#survey")
    page.wait_text("store:cart:1", "#largest")
    page.click("used:", "#prefixes")
    page.wait_text("used:1", "#found")


def the_adviser_draws_its_predictions(page: Page, api: Api) -> None:
    api.text("PATCH", "cache/config", '{"max_items": 100000}')
    api.open(page, "usage")
    page.wait_text("The sample is too small", "#advice")
    keys = [f"advised:{number}" for number in range(500)]
    api.post("cache/warm", dict.fromkeys(keys, 1))
    for _ in range(8):
        api.post("cache/get-batch", keys)
    api.open(page, "keys")
    api.open(page, "usage")
    page.wait_text("More memory would not help", "#advice")
    assert page.texts("#advice .plot .x") == ["25,000", "50,000", "100,000", "200,000", "400,000"]
    assert page.texts("#advice td code") == ["lru", "lfu", "s3fifo", "w_tinylfu", "gdsf"] and page.texts("#advice .badge") == ["active"]
    page.hover("#advice .plot", 0.99)
    page.wait_texts("#advice .tip b", ["100%"])


def what_a_backend_refuses_is_tried_again_or_deleted(page: Page, api: Api) -> None:
    # With what a row says besides it is more than memcached takes.
    api.post("cache/set", {"key": "large", "value": "x" * 1_048_500, "strategy": "write_behind"})
    api.open(page)
    page.click("Write-behind", "#side")
    page.click("Retry")
    page.wait_text("1 item will be written again", "#said")
    page.click("Delete")
    page.wait_text("from memory and from the backend", "dialog")
    page.click("Delete", "dialog")
    page.wait_text("1 item deleted", "#said")
    assert not api.item("large")


def it_can_be_read_and_hit_in_the_dark_and_on_a_telephone(page: Page, api: Api) -> None:
    key = "k" * 120
    api.post("cache/set", {"key": key, "value": "x" * 300, "metadata": {"tags": ["t"]}})
    rows = {"data": {"rows": {"value": {key: "x" * 300}, "structure": "hash"}}}
    api.post("cache/import", rows)
    places = {f"keys?key={key}": "Strategy", "keys?key=rows": "Add field", "keys": "All keys", "keys?view=live": "Pause"}
    places |= {place: text for place, text in SCREENS.values() if place != "keys"}
    for width, is_dark in ((1280, False), (1000, True), (360, True), (360, False)):
        page.look(width, 740, is_dark)
        api.open(page)
        for place, text in places.items():
            page.run(f"location.hash = '/{place}'")
            page.wait_text(text, "main")
            page.wait("!document.querySelector('[aria-busy]')")
            assert page.run("document.documentElement.scrollWidth") <= width, (place, width)
            edges = page.run("[...document.querySelectorAll('.stacks thead')].map((head) => head.getBoundingClientRect().right)")
            assert width > 500 or all(edge <= 0 for edge in edges), f"the headings of a stacked table show in {place}"
            poor = page.run(POOR)
            assert not poor, (place, width, is_dark, poor)
