"""A client for Ringhold, the distributed cache. `Client` blocks, and `AsyncClient` has the same methods for asyncio."""

from ._client import AsyncClient, Client
from ._combiner import Combine
from ._decorator import Cached
from ._encoding import Backend, Item, Key, Metadata, Strategy
from ._errors import BatchError, ConflictError, RingholdError, UnavailableError
from ._events import Event
from ._local import LocalCache
from ._management import Config, ConfigChanges
from ._raw import RawItem
from ._results.codecs import Serializer
from ._stats import BackendConfig, NodeStats, RawStats, Statistics, Stats
from ._transaction import Transaction
from ._transfer import ExportedItem, WarmResult

__all__ = [
    "AsyncClient",
    "Backend",
    "BackendConfig",
    "BatchError",
    "Cached",
    "Client",
    "Combine",
    "Config",
    "ConfigChanges",
    "ConflictError",
    "Event",
    "ExportedItem",
    "Item",
    "Key",
    "LocalCache",
    "Metadata",
    "NodeStats",
    "RawItem",
    "RawStats",
    "RingholdError",
    "Serializer",
    "Statistics",
    "Stats",
    "Strategy",
    "Transaction",
    "UnavailableError",
    "WarmResult",
]
