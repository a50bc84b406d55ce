"""The two public clients, which share all of their logic."""

import functools
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator, Hashable, Iterable, Mapping, Sequence
from typing import Any, Concatenate, ParamSpec, Protocol, Self, TypedDict, TypeVar, Unpack

import httpx

from ._arguments import check
from ._combiner import Combine, Combiner
from ._credential import ApiKey, Credential
from ._decorator import Cached, Tags, decorator
from ._encoding import Backend, Key, Metadata, Strategy, encode_key, tag_list
from ._http.choice import asyncio_http, blocking_http
from ._items import Connection
from ._load import Load, Settings
from ._loading import Loading
from ._local import LocalCache, LocalStore
from ._management import Management
from ._obstacles import Obstacle, in_key
from ._process import PerProcess
from ._raw import Raw
from ._reads import Reader
from ._results.codecs import PLAIN, Codec, Serializer, SerializerCodec
from ._runtime import AsyncioRuntime, BlockingRuntime, iterate, run
from ._structures import Structures
from ._transfer import Transfer
from ._transport import Transport
from ._variants import Variant, variant_of

P = ParamSpec("P")
T = TypeVar("T")

_DEFAULT_URL = "http://localhost:8000"
_ALTERING_OPTIONS = {"auth", "event_hooks", "transport", "mounts"}
"""With these `http_options`, the application's code sees each request, and might give each caller another credential."""


class Options(TypedDict, total=False):
    """The keyword arguments of both clients."""

    api_key: ApiKey | None
    """An API key, a JSON Web Token, or a function that returns the current one before each request. With `AsyncClient`, it may be async.

    The function should cache its token. After a 401, the request is sent once more if the function returns another token. If the
    function fails, the error is an `UnavailableError` with the code `no_token`, which counts as an outage.
    """
    namespace: str | None
    timeout: float
    """The seconds that one attempt may take, 10 by default. It is also the longest `Retry-After` that is waited for.

    Connecting may take at most 2 of them. For `invalidate`, `warm_from` and `export`, it limits only the time without progress.
    """
    retries: int
    """How often all routers are tried again, 2 by default."""
    local_cache: LocalCache | None
    combine: Combine
    """Which concurrent calls of an `AsyncClient` share a request. The default is `reads`, unless `http_options` can alter requests.

    Those are `auth`, `event_hooks`, `transport` and `mounts`. `all` also combines each `set` without a condition, so one slow node
    delays all writes of a batch. A batch counts once against a rate limit, and the access log does not name its keys.
    """
    http_options: Mapping[str, Any]
    """Arguments for an httpx client, such as `verify` or `limits`. With them, requests go through httpx, which costs more CPU time.

    httpx is also used if a URL has a user name, or if a variable such as `HTTPS_PROXY` applies to a router. `NO_PROXY` takes names,
    addresses and ranges such as `10.0.0.0/8`; a range applies only to a URL with an IP address.
    """


class _Core(Structures, Raw, Loading, Management, Transfer):
    def __init__(self, is_async: bool, urls: str | Sequence[str], options: Options) -> None:
        super().__init__()
        self._is_async = is_async
        if unknown := options.keys() - Options.__annotations__.keys():
            raise TypeError(f"unknown options: {', '.join(sorted(unknown))}")
        check("Client", options.items())
        urls = [url.strip() for url in urls.split(",")] if isinstance(urls, str) else urls
        if not urls or not all(url.startswith(("http://", "https://")) for url in urls):
            raise ValueError("give the URL of at least one router, starting with http:// or https://")
        timeout = options.get("timeout", 10)
        credential = Credential(options.get("api_key"), options.get("namespace"), timeout, is_async=is_async)
        parsed, http_options = [httpx.URL(url) for url in urls], options.get("http_options")
        combine = options.get("combine", "reads" if _ALTERING_OPTIONS.isdisjoint(http_options or ()) else "none")

        def connect() -> Connection:
            runtime = (
                AsyncioRuntime(asyncio_http(parsed, http_options)) if is_async else BlockingRuntime(blocking_http(parsed, http_options))
            )
            transport = Transport(runtime, parsed, credential, timeout, options.get("retries", 2), http_options or {})
            settings = options.get("local_cache")
            local, combiner = LocalStore(settings, transport) if settings else None, Combiner(transport, combine if is_async else "none")
            return Connection(transport, local, combiner, Reader(transport, combiner, local))

        self._connection = PerProcess(connect)

    def _load(
        self, key: Key | Obstacle, loader: Callable[[], Any], settings: Settings, tags: list[str], variant: Variant | None = None
    ) -> Coroutine[Any, Any, Any]:
        obstacle = key if isinstance(key, Obstacle) else in_key(key)
        name = "" if obstacle or isinstance(key, Obstacle) else encode_key(key)
        variant = variant or variant_of(key) or (Variant(mark, False) if (mark := settings.codec.fingerprint) else None)
        return self._get_or_load(Load(self._transport.keyspace, name, loader, self._is_async, settings, tags, variant, obstacle))

    def _warn(self, topic: Hashable, message: str) -> None:
        self._transport.warn(topic, message)

    async def _close(self) -> None:
        if self._local:
            self._local.close()
        await self._transport.runtime.close(self._transport.timeout)


def _codec(serializer: Serializer | None) -> Codec:
    return PLAIN if serializer is None else SerializerCodec(serializer)


class _Decorator(Protocol):
    def __call__(self, function: Callable[P, T], /) -> Cached[P, T, bool]: ...


class _AsyncDecorator(Protocol):
    def __call__(self, function: Callable[P, Awaitable[T]], /) -> Cached[P, Coroutine[Any, Any, T], Coroutine[Any, Any, bool]]: ...


class AsyncClient(_Core):
    """A client for asyncio, which event loops may share. `urls` names one router, or several as a list or separated by commas."""

    def __init__(self, urls: str | Sequence[str] = _DEFAULT_URL, **options: Unpack[Options]) -> None:
        super().__init__(True, urls, options)

    async def get_or_load(
        self,
        key: Key,
        loader: Callable[[], Awaitable[T]],
        *,
        ttl: int,
        stale_ttl: int = 0,
        tags: Iterable[str] = (),
        lease: int = 30,
        serializer: Serializer | None = None,
        backend: Backend | None = None,
        strategy: Strategy | None = None,
        metadata: Metadata | None = None,
    ) -> T:
        """Works like `Client.get_or_load`. A stale value is refreshed in a background task."""
        check("get_or_load", locals().items())
        value: T = await self._load(
            key, loader, Settings(ttl, stale_ttl, lease, _codec(serializer), backend, strategy, metadata), tag_list(tags)
        )
        return value

    def cached(
        self,
        *,
        ttl: int,
        stale_ttl: int = 0,
        tags: Tags = (),
        key: Callable[..., Key] | None = None,
        lease: int = 30,
        serializer: Serializer | None = None,
        backend: Backend | None = None,
        strategy: Strategy | None = None,
        metadata: Metadata | None = None,
    ) -> _AsyncDecorator:
        """Works like `Client.cached`, for async functions."""
        storage = {"backend": backend, "strategy": strategy, "metadata": metadata}
        return decorator(self, True, key, tags, serializer, ttl=ttl, stale_ttl=stale_ttl, lease=lease, **storage)

    async def aclose(self) -> None:
        """Waits up to `timeout` for background refreshes, releases their leases, and closes the connections."""
        await self._close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()


def _blocking(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate["Client", P], T]:
    def call(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run(method(self._core, *args, **kwargs))

    functools.update_wrapper(call, method)
    return call


def _iterating(
    method: Callable[Concatenate[Any, P], AsyncGenerator[T, None]],
) -> Callable[Concatenate["Client", P], Generator[T, None, None]]:
    def call(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> Generator[T, None, None]:
        return iterate(method(self._core, *args, **kwargs))

    functools.update_wrapper(call, method)
    return call


class Client:
    """A blocking client, which threads may share. `urls` names one router, or several as a list or separated by commas."""

    def __init__(self, urls: str | Sequence[str] = _DEFAULT_URL, **options: Unpack[Options]) -> None:
        self._core = _Core(False, urls, options)

    def get_or_load(
        self,
        key: Key,
        loader: Callable[[], T],
        *,
        ttl: int,
        stale_ttl: int = 0,
        tags: Iterable[str] = (),
        lease: int = 30,
        serializer: Serializer | None = None,
        backend: Backend | None = None,
        strategy: Strategy | None = None,
        metadata: Metadata | None = None,
    ) -> T:
        """Returns the cached value. On a miss, one caller in all processes runs `loader` while the others wait for up to `lease` seconds.

        For `stale_ttl` seconds after the value has expired, callers still get it while a background thread refreshes it. If the cache is
        down, the loader's result is returned. Bytes and JSON values are cached, also with dates, tuples and integer keys in them. Other
        results need a `serializer`. A result whose type, size, key or tags cannot be stored is returned uncached, with one warning.

        A time zone must be a fixed offset or a `ZoneInfo`. A loader that asks for its own key runs the inner call without the cache.
        Calls with different serializers keep their results side by side.
        """
        check("get_or_load", locals().items())
        value: T = self._load(key, loader, Settings(ttl, stale_ttl, lease, _codec(serializer), backend, strategy, metadata), tag_list(tags))
        return value

    def _load(
        self, key: Key | Obstacle, loader: Callable[[], Any], settings: Settings, tags: list[str], variant: Variant | None = None
    ) -> Any:
        return run(self._core._load(key, loader, settings, tags, variant))

    def _delete_results(self, keys: list[Key], backend: Backend | None) -> bool:
        return run(self._core._delete_results(keys, backend))

    def _warn(self, topic: Hashable, message: str) -> None:
        self._core._warn(topic, message)

    def cached(
        self,
        *,
        ttl: int,
        stale_ttl: int = 0,
        tags: Tags = (),
        key: Callable[..., Key] | None = None,
        lease: int = 30,
        serializer: Serializer | None = None,
        backend: Backend | None = None,
        strategy: Strategy | None = None,
        metadata: Metadata | None = None,
    ) -> _Decorator:
        """Caches the results of a function with `get_or_load`.

        The default key is the function's full name and a hash of its object and arguments. `key`, and `tags` if it is a function, are
        called with the function's arguments. Dataclasses and Pydantic models are restored from the return annotation. Releases
        that differ in the function's code, result type or serializer keep their results side by side.

        The function's code includes the definitions in its file that it uses. The first variant is stored under the key, and is what a
        plain `get` returns. The others cost a second read, and are served only while the first exists. Default keys stay the same in
        later releases of this package.

        A return annotation may also name named tuples, enums, sets, `Counter`, `OrderedDict`, nested bytes, decimals, paths and UUIDs.
        Instances of subclasses of the named types are not cached.

        For a method, `key` and `tags` get the object first. Without `key`, a result is not shared with other processes if it depends on
        an identity: that of an object without a key, as in `cached(ttl=60)(repository.find)`, or of a function that shares its name.
        """
        storage = {"backend": backend, "strategy": strategy, "metadata": metadata}
        return decorator(self, False, key, tags, serializer, ttl=ttl, stale_ttl=stale_ttl, lease=lease, **storage)

    def close(self) -> None:
        """Waits up to `timeout` for background refreshes, and closes the connections."""
        run(self._core._close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    get = _blocking(_Core.get)
    get_item = _blocking(_Core.get_item)
    set = _blocking(_Core.set)
    get_raw = _blocking(_Core.get_raw)
    set_raw = _blocking(_Core.set_raw)
    delete = _blocking(_Core.delete)
    touch = _blocking(_Core.touch)
    incr = _blocking(_Core.incr)
    get_many = _blocking(_Core.get_many)
    set_many = _blocking(_Core.set_many)
    delete_many = _blocking(_Core.delete_many)
    transact = _blocking(_Core.transact)
    invalidate = _blocking(_Core.invalidate)
    clear = _blocking(_Core.clear)
    keys = _iterating(_Core.keys)
    events = _iterating(_Core.events)
    stats = _blocking(_Core.stats)
    get_config = _blocking(_Core.get_config)
    update_config = _blocking(_Core.update_config)
    warm = _blocking(_Core.warm)
    warm_from = _blocking(_Core.warm_from)
    export = _iterating(_Core.export)
    hset = _blocking(_Core.hset)
    hget = _blocking(_Core.hget)
    hgetall = _blocking(_Core.hgetall)
    hdel = _blocking(_Core.hdel)
    hincr = _blocking(_Core.hincr)
    sadd = _blocking(_Core.sadd)
    srem = _blocking(_Core.srem)
    sismember = _blocking(_Core.sismember)
    smembers = _blocking(_Core.smembers)
    zadd = _blocking(_Core.zadd)
    zincr = _blocking(_Core.zincr)
    zrem = _blocking(_Core.zrem)
    zscore = _blocking(_Core.zscore)
    zrange = _blocking(_Core.zrange)
    push = _blocking(_Core.push)
    pop = _blocking(_Core.pop)
    lrange = _blocking(_Core.lrange)
    size = _blocking(_Core.size)
