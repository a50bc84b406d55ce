"""A million keys: the console finds, counts and pages them, each time by one call, and others are served meanwhile."""

from __future__ import annotations

import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from api import Api
from browser import Page

KEYS = 1_000_000
BATCH = 1_000


def fill(api: Api) -> None:
    """Stores the keys."""

    def store(first: int) -> None:
        api.post("cache/warm", {f"key:{number:06}": number for number in range(first, first + BATCH)})

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(store, range(0, KEYS, BATCH)))


def browse(page: Page, api: Api) -> None:
    """Looks for keys as people do."""
    api.open(page)
    page.wait_text("1–100 of 1,000,000 keys", "#found")
    page.wait_text("key:", "#tree")
    page.click("Next")
    page.wait_text("101–200 of 1,000,000 keys", "#found")
    page.fill("#search", "key:12345")
    page.click("Search")
    page.wait_text("1–10 of 10 keys", "#found")
    page.fill(".search select", "pattern")
    page.fill("#search", "*77")
    page.click("Search")
    page.wait_text("1–100 of 10,000 keys", "#found")
    api.open(page, "keys?offset=5000")
    page.wait_text("Only the first 5,000 keys can be listed in order", "#found")
    page.wait_text("key:", "#tree")
    page.click("Scan all keys, unsorted")
    page.wait_text("of 1,000,000 keys", "#found")
    page.click("Next")
    page.wait("location.hash.includes('cursor=') && !location.hash.includes('cursor=first') && document.querySelector('table.keys')")
    calls = [url for url in page.requests if "cache/keys" in url and "limit=1000" not in url]
    assert len(calls) == 7, calls
    assert len([url for url in page.requests if "analytics/memory" in url]) == 2, "the prefixes are counted once per visit"
    assert page.run("document.querySelectorAll('table.keys tbody tr').length") <= 100


def main(url: str) -> None:
    """Measures how long others wait while somebody browses."""
    api, times, is_over = Api(url), [0.0], threading.Event()

    def read() -> None:
        while not is_over.is_set():
            begin = time.monotonic()
            assert api.get("cache/get/key:000001")["cache_item"]["value"] == 1
            times.append(time.monotonic() - begin)

    begin = time.monotonic()
    fill(api)
    print(f"{KEYS:,} keys stored in {time.monotonic() - begin:.1f} s")
    with ThreadPoolExecutor(1) as pool, Page() as page:
        reading = pool.submit(read)
        begin = time.monotonic()
        try:
            browse(page, api)
        finally:
            is_over.set()
        print(f"browsed in {time.monotonic() - begin:.1f} s")
        reading.result()
        assert not page.complaints, page.complaints
    print(f"{len(times):,} reads meanwhile, the slowest took {1000 * max(times):.0f} ms")
    assert max(times) < 1, "reads do not wait for listings"


if __name__ == "__main__":
    main(*sys.argv[1:])
