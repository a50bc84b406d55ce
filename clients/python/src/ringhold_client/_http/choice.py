"""Picks the HTTP library of a client."""

import ssl
import urllib.request
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import httpx

from .custom import AsyncHttpx, BlockingHttpx
from .messages import Http
from .standard import StandardHttp


def blocking_http(urls: Sequence[httpx.URL], options: Mapping[str, Any] | None) -> Http:
    return BlockingHttpx(options or {}) if _needs_httpx(urls, options) else StandardHttp(_tls(urls))


def asyncio_http(urls: Sequence[httpx.URL], options: Mapping[str, Any] | None) -> Callable[[], Http]:
    """Returns a function that creates the connection pool of the running event loop."""
    if _needs_httpx(urls, options):
        # The first one is created now, so that wrong options are refused by the client's constructor.
        unused = [AsyncHttpx(options or {})]
        return lambda: unused.pop() if unused else AsyncHttpx(options or {})
    # Programs that use only the blocking client do not pay for this import.
    from .aio import AioHttp

    tls = _tls(urls)
    return lambda: AioHttp(tls)


def _needs_httpx(urls: Sequence[httpx.URL], options: Mapping[str, Any] | None) -> bool:
    proxies = urllib.request.getproxies()
    return bool(options) or any(url.userinfo or _may_use_proxy(url, proxies) for url in urls)


def _may_use_proxy(url: httpx.URL, proxies: Mapping[str, str]) -> bool:
    """Knows only the plain forms of `NO_PROXY`, and leaves the others to httpx."""
    exempt = [name.strip().lower() for name in proxies.get("no", "").split(",")]
    is_exempt = any(name in ("*", url.host) or (name and url.host.endswith("." + name.lstrip("."))) for name in exempt)
    return (url.scheme in proxies or "all" in proxies) and not is_exempt


def _tls(urls: Sequence[httpx.URL]) -> ssl.SSLContext | None:
    """Every library trusts the same certificates: certifi's, or those of `SSL_CERT_FILE` or `SSL_CERT_DIR`."""
    return httpx.create_ssl_context() if any(url.scheme == "https" for url in urls) else None
