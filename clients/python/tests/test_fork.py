"""An `AsyncClient` in a process that is forked from a running event loop."""

import asyncio
import multiprocessing

import pytest
from harness import API_KEY, PATIENCE
from relay import Relay

from ringhold_client import AsyncClient, LocalCache


@pytest.mark.filterwarnings("ignore:.*multi-threaded:DeprecationWarning")
def test_a_child_does_not_serve_the_local_copies_of_its_parent(relay: Relay, namespace: str) -> None:
    cache = AsyncClient(relay.url, api_key=API_KEY, namespace=namespace, local_cache=LocalCache())
    context = multiprocessing.get_context("fork")
    written = context.Event()

    async def child() -> None:
        async with cache:
            assert written.wait(PATIENCE) and await cache.get("k") == "new"

    async def read_until_local() -> None:
        requests = -1
        while requests != (requests := relay.count("/get/k")):
            await cache.get("k")

    async def parent() -> None:
        async with cache, asyncio.timeout(PATIENCE):
            await cache.set("k", "old")
            await read_until_local()
            process = context.Process(target=lambda: asyncio.run(child()), daemon=True)
            process.start()
            await cache.set("k", "new")
            written.set()
            await asyncio.to_thread(process.join, PATIENCE)
            assert (process.exitcode, await cache.get("k")) == (0, "new")

    asyncio.run(parent())
