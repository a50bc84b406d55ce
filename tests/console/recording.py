"""The Overview's live range."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import pairwise

from api import Api
from browser import PATIENCE_S, Page

# Passes each response with statistics through `window.alter`, and counts them.
ALTER_STATS = """(() => {
  const original = fetch;
  window.fetch = async (url, options) => {
    const response = await original(url, options);
    if (!String(url).includes('cache/stats')) return response;
    const stats = await response.json();
    window.altered += 1;
    window.alter?.(stats);
    return Response.json(stats);
  };
})()"""


def chart(title: str) -> str:
    """Returns the selector of a chart."""
    return f".chart:has([aria-label='{title}'])"


def wait_caption(page: Page, title: str, *values: str) -> None:
    """Waits until a chart's current values are these."""
    page.wait_texts(f"{chart(title)} figcaption b", list(values))


def column(page: Page, title: str, number: int) -> list[str]:
    """Returns a column of a chart's table, newest first. Column 0 has the times."""
    page.run(f'document.querySelector("{chart(title)} details").open = true')
    page.wait(f'document.querySelector("{chart(title)} td")')
    return page.texts(f"{chart(title)} td:nth-child({number + 1})")


def load_until_shown(page: Page, title: str, request: Callable[[], object]) -> None:
    """Repeats a request until a chart shows a rate above zero."""
    end = time.monotonic() + PATIENCE_S
    while not set(page.texts(f"{chart(title)} figcaption b")) - {"0/s", "–"}:
        assert time.monotonic() < end, f"{title} shows no load"
        request()


def the_overview_opens_with_a_point_per_second(page: Page, api: Api) -> None:
    own, other = Api(api.url, namespace="seconds"), Api(api.url, namespace="benchmark")
    other.post("cache/warm", {"a": 1, "b": 2})
    api.open(page, "overview?namespace=seconds")
    page.wait_texts("#hour > header h2", ["Live"])
    load_until_shown(page, "Throughput", lambda: own.post("cache/set", {"key": "k", "value": 1}))
    wait_caption(page, "Items", "1")
    times = column(page, "Items", 0)
    assert {(int(later[-2:]) - int(earlier[-2:])) % 60 for later, earlier in pairwise(times)} == {1}, times
    page.run("document.querySelector('.plot[aria-label=Items]').focus()")
    page.press("ArrowLeft")
    (chosen,) = page.texts(".tip time")
    page.wait(f"""document.querySelector("{chart("Items")} td").innerText !== '{chosen}'""", "another point")
    assert page.texts(".tip time") == [chosen], "the cursor outlasts a new point"
    # The console's own polling is not load, but requests in other namespaces are.
    wait_caption(page, "Requests", "0/s")
    load_until_shown(page, "Requests", lambda: other.get("cache/get/a"))
    wait_caption(page, "Throughput", "0/s", "0/s")
    page.fill("#title select", "benchmark")
    wait_caption(page, "Items", "2")
    assert "1" not in column(page, "Items", 1), "the points of the other namespace are gone"


def jumps_of_counters_are_not_charted_as_load(page: Page, api: Api) -> None:
    Api(api.url, namespace="jumps").post("cache/warm", {str(number): number for number in range(300)})
    api.open(page, "overview?namespace=jumps")
    wait_caption(page, "Throughput", "0/s", "0/s")
    page.run(ALTER_STATS)
    for event, change in {
        "a node is silent": "stats.nodes[0].raw_stats = null; stats.coverage.ranges -= 9; stats.statistics.total_items = 200",
        "it responds again": "",
        "a node joins": "stats.nodes.push({ ...stats.nodes[0], node: 9 })",
        "a node restarts": "stats.nodes[0].uptime_seconds = 0; stats.nodes[0].raw_stats.sets = 5000",
        "the namespace is deleted": "for (const node of stats.nodes) node.raw_stats.sets = 0",
    }.items():
        page.run(f"window.altered = 0; window.alter = (stats) => {{ {change} }}")
        page.wait("window.altered >= 2", event)
        assert set(column(page, "Throughput", 2)) - {"–"} == {"0/s"}, event
    assert set(column(page, "Items", 1)) == {"300", "–"} and page.texts(".plot .shade")
    page.run("window.alter = () => { throw new TypeError('The network is down') }")
    wait_caption(page, "Items", "–")
    page.run("window.alter = null")
    wait_caption(page, "Items", "300")
    # A tab that was hidden or suspended for an hour knows nothing about that time.
    page.run("Date.now = ((now) => () => now() + 3600000)(Date.now); window.altered = 0")
    page.wait("window.altered >= 3")
    items = column(page, "Items", 1)
    assert len(items) < 180 and "300" in items and not page.texts(".plot .shade"), items


def the_live_range_spares_a_rate_limit(page: Page, api: Api) -> None:
    key = api.key("limited", scopes=["read"], namespaces=["spared"], rate_limit_per_minute=600)
    api.sign_in(page, key, "overview")
    page.wait_text("every 3 seconds because of your rate limit", "#hour")
    wait_caption(page, "Nodes", "3", "0")
    polls = "performance.getEntriesByType('resource').filter((one) => one.name.includes('cache/stats')).map((one) => one.startTime)"
    page.wait(f"{polls}.length >= 2")
    first, second, *_ = page.run(polls)
    assert second - first > 2900, (first, second)
    assert not [url for url in page.requests if "api/cluster" in url]


@contextmanager
def expecting_a_failover(api: Api) -> Iterator[None]:
    """Watches an idle namespace in another browser, while the caller kills one of three nodes."""
    Api(api.url, namespace="idle").post("cache/warm", {str(number): number for number in range(90)})
    with Page() as page:
        api.open(page, "overview?namespace=idle")
        wait_caption(page, "Nodes", "3", "0")
        wait_caption(page, "Throughput", "0/s", "0/s")
        yield
        wait_caption(page, "Nodes", "2", "1")
        page.wait("document.querySelector('.plot[aria-label=Nodes] .event.failover')")
        page.wait_text("Other nodes took over", "#events")
        wait_caption(page, "Items", "90")
        assert "3" in column(page, "Nodes", 1)
        assert set(column(page, "Throughput", 2)) - {"–"} == {"0/s"}
        assert not page.complaints, page.complaints
