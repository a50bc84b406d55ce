"""The headers that identify a client: its namespace, and its API key or its current token."""

import asyncio
import inspect
from collections.abc import Awaitable, Callable, Mapping
from typing import TypeAlias

from ._encoding import given
from ._errors import RingholdError, api_error

ApiKey: TypeAlias = str | Callable[[], str] | Callable[[], Awaitable[str]]
Identity: TypeAlias = Mapping[str, str]
"""The headers of a credential at one moment."""

NO_TOKEN = "no_token"


class Credential:
    def __init__(self, api_key: ApiKey | None, namespace: str | None, timeout: float, *, is_async: bool) -> None:
        self.namespace, self._timeout, self._is_async = namespace, timeout, is_async
        self._function = api_key if callable(api_key) else None
        self._headers = given(**{"X-API-Key": None if self._function else api_key, "X-Cache-Namespace": namespace})
        if not all(map(_is_header, self._headers.values())):
            raise ValueError("the API key and the namespace must be printable ASCII, without spaces or line breaks around them")
        if inspect.iscoroutinefunction(api_key) and not is_async:
            raise TypeError("api_key may be an async function only with AsyncClient")
        self.fixed: Identity | None = None if self._function else self._headers
        """The headers, if they never change."""

    async def headers(self) -> Identity:
        """Raises `UnavailableError` if there is no token. That is an outage of its provider, so loaders stand in and streams keep trying."""
        if not self._function:
            return self._headers
        try:
            token = self._function()
            if self._is_async and inspect.isawaitable(token):
                async with asyncio.timeout(self._timeout):
                    token = await token
        except Exception as error:
            # Its message may quote a secret.
            raise _no_token(f"has raised {type(error).__name__}") from error
        # A token that is read from a file may end with a line break.
        if not isinstance(token, str) or not (token := token.strip()) or not _is_header(token):
            raise _no_token("must return the token as a string of printable ASCII")
        return {**self._headers, "X-API-Key": token}


def _is_header(value: str) -> bool:
    """The HTTP library would repeat an invalid value in its error, and so put the API key into logs."""
    return value.isascii() and value.isprintable() and value == value.strip()


def _no_token(problem: str) -> RingholdError:
    return api_error({"code": NO_TOKEN, "detail": f"The function in api_key {problem}", "outcome": "not_applied"})
