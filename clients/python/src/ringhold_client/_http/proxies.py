"""Decides which routers are reached through a proxy from the environment."""

import ipaddress
import urllib.request
from collections.abc import Mapping, Sequence
from typing import Any

import httpx


def proxy_for(url: httpx.URL) -> str | None:
    """Knows the names, addresses and address ranges in `NO_PROXY`, and leaves its other forms to httpx."""
    proxies = urllib.request.getproxies()
    proxy = proxies.get(url.scheme) or proxies.get("all")
    if not proxy or any(_covers(entry, url) for entry in _exemptions()):
        return None
    return proxy if "://" in proxy else f"http://{proxy}"


def describe_proxy(url: httpx.URL, options: Mapping[str, Any]) -> str | None:
    """Names the proxy from the environment that requests to a router pass, without its password."""
    if options.get("proxy") or options.get("transport") or not options.get("trust_env", True) or not (proxy := proxy_for(url)):
        return None
    scheme = url.scheme if url.scheme in urllib.request.getproxies() else "all"
    return f"the proxy {proxy.partition('://')[2].rpartition('@')[2].rstrip('/')} of {scheme}_proxy (no_proxy exempts a router)"


def with_exempt_ranges(urls: Sequence[httpx.URL], options: Mapping[str, Any]) -> Mapping[str, Any]:
    """Completes the options of an httpx client, which takes an IPv4 range in `NO_PROXY` for one address, and fails on an IPv6 range."""
    ranges = [network for entry in _exemptions() if "/" in entry and (network := _network(entry))]
    if not ranges or options.get("proxy") or options.get("transport") or not options.get("trust_env", True):
        return options
    proxies = {proxy for url in urls if (proxy := proxy_for(url))}
    if not proxies:
        # Without `trust_env`, httpx would also ignore `SSL_CERT_FILE`.
        verify = options.get("verify", True)
        return {**options, "trust_env": False, "verify": httpx.create_ssl_context() if verify is True else verify}
    direct = {f"{url.scheme}://{url.netloc.decode()}": None for url in urls if not proxy_for(url)}
    # With an explicit proxy, httpx does not read `NO_PROXY`.
    is_explicit = len(proxies) == 1 and any(network.version == 6 for network in ranges)
    return {**options, "mounts": {**direct, **(options.get("mounts") or {})}, "proxy": proxies.pop() if is_explicit else None}


def _exemptions() -> list[str]:
    return [entry.strip().lower() for entry in urllib.request.getproxies().get("no", "").split(",") if entry.strip()]


def _covers(entry: str, url: httpx.URL) -> bool:
    if (network := _network(entry)) and (host := _network(url.host)):
        return host.network_address in network
    return entry in ("*", url.host, url.netloc.decode()) or url.host.endswith("." + entry.lstrip("."))


def _network(text: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network | None:
    try:
        return ipaddress.ip_network(text, strict=False)
    except ValueError:
        return None
