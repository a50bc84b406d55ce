"""The calls for statistics and configuration."""

from collections.abc import Iterable
from typing import Any, Literal, NotRequired, TypedDict, Unpack

from ._arguments import checked
from ._encoding import Backend, Strategy, given, tag_list
from ._items import Items
from ._stats import BackendConfig, Stats


class Config(BackendConfig):
    """The configuration of one backend, with that of its namespace and the cluster's default backend."""

    default_backend: Backend
    read_from: Literal["primary", "nearest"]
    write_behind_ack: NotRequired[Literal["disk", "memory"]]
    compression_method: NotRequired[Literal["lz4", "dictionary"]]


class ConfigChanges(TypedDict, total=False):
    """The fields that `update_config` can set. Sizes are in bytes, and times in seconds."""

    strategy: Strategy
    max_memory: int
    max_items: int
    default_ttl: int
    cleanup_interval: int
    compression_enabled: bool
    encryption_enabled: bool
    lfu_aging: Literal["none", "dynamic"]
    default_backend: Backend
    read_from: Literal["primary", "nearest"]
    write_behind_ack: Literal["disk", "memory"]
    compression_method: Literal["lz4", "dictionary"]


@checked
class Management(Items):
    async def stats(self, *, backend: Backend | None = None) -> Stats:
        """Returns the statistics of the namespace in one backend. They leave out the hits of in-process caches."""
        stats: Stats = await self._transport.call("GET", "stats", params=given(backend=backend))
        return stats

    async def get_config(self, *, backend: Backend | None = None) -> Config:
        """Returns the configuration of the namespace in one backend."""
        return _config(await self._transport.call("GET", "config", params=given(backend=backend)))

    async def update_config(self, *, backend: Backend | None = None, unset: Iterable[str] = (), **changes: Unpack[ConfigChanges]) -> Config:
        """Sets the given fields, resets those in `unset`, and keeps the others. Returns the new configuration."""
        body = given(**changes, unset=tag_list(unset) or None)
        try:
            return _config(await self._transport.call("PATCH", "config", body, params=given(backend=backend)))
        finally:
            # No event reports a new default backend.
            if self._local:
                self._local.clear()


def _config(response: Any) -> Config:
    config: Config = response["config"] | {name: response[name] for name in Config.__annotations__ if name in response}
    return config
