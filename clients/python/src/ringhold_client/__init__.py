"""A client for Ringhold, the distributed cache. `Client` blocks, and `AsyncClient` has the same methods for asyncio."""

from ._client import AsyncClient, Client
from ._decorator import Cached
from ._encoding import Item, Key
from ._errors import BatchError, ConflictError, RingholdError, UnavailableError
from ._events import Event
from ._local import LocalCache
from ._raw import RawItem
from ._results.codecs import Serializer
from ._transaction import Transaction

__all__ = [
    "AsyncClient",
    "BatchError",
    "Cached",
    "Client",
    "ConflictError",
    "Event",
    "Item",
    "Key",
    "LocalCache",
    "RawItem",
    "RingholdError",
    "Serializer",
    "Transaction",
    "UnavailableError",
]
