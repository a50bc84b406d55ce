"""Picks the HTTP library of a client."""

import ssl
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import httpx

from .aio import AsyncioHttp
from .blocking import BlockingHttp
from .custom import AsyncHttpx, BlockingHttpx
from .messages import Http
from .proxies import proxy_for, with_exempt_ranges


def blocking_http(urls: Sequence[httpx.URL], options: Mapping[str, Any] | None) -> Http:
    return BlockingHttpx(with_exempt_ranges(urls, options or {})) if _needs_httpx(urls, options) else BlockingHttp(_tls(urls))


def asyncio_http(urls: Sequence[httpx.URL], options: Mapping[str, Any] | None) -> Callable[[], Http]:
    """Returns a function that creates the connection pool of the running event loop."""
    if _needs_httpx(urls, options):
        complete = with_exempt_ranges(urls, options or {})
        # The first one is created now, so that wrong options are refused by the client's constructor.
        unused = [AsyncHttpx(complete)]
        return lambda: unused.pop() if unused else AsyncHttpx(complete)
    tls = _tls(urls)
    return lambda: AsyncioHttp(tls)


def _needs_httpx(urls: Sequence[httpx.URL], options: Mapping[str, Any] | None) -> bool:
    return bool(options) or any(url.userinfo or proxy_for(url) for url in urls)


def _tls(urls: Sequence[httpx.URL]) -> ssl.SSLContext | None:
    """Every library trusts the same certificates: certifi's, or those of `SSL_CERT_FILE` or `SSL_CERT_DIR`."""
    return httpx.create_ssl_context() if any(url.scheme == "https" for url in urls) else None
