"""One client of the training load. It has a connection for each protocol, and checks every response."""

import asyncio
import ssl
from collections import Counter
from collections.abc import Iterable
from contextlib import ExitStack, closing
from dataclasses import dataclass
from http.client import HTTPSConnection

from resp import encode
from training_mix import Commands, Rest

PHASE_SECONDS_MAX = 900


@dataclass(frozen=True)
class Address:
    """The ports of a local router, and what it demands of its clients."""

    rest: int
    redis: int
    tls: ssl.SSLContext | None = None
    api_key: str = ""

    def is_ready(self) -> bool:
        """Whether a router with TLS serves requests."""
        with closing(HTTPSConnection("127.0.0.1", self.rest, timeout=30, context=self.tls)) as connection:
            connection.request("GET", "/readyz")
            return connection.getresponse().status == 200


@dataclass
class Connection:
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    api_key: str

    def send(self, request: Rest) -> None:
        head = f"{request.method} /api/cache/{request.path} HTTP/1.1\r\nHost: localhost\r\nAccept: */*\r\nUser-Agent: training\r\n"
        head += f"Authorization: Bearer {self.api_key}\r\n" if self.api_key else ""
        head += f"Content-Type: application/json\r\nContent-Length: {len(request.body)}\r\n" if request.body else ""
        self.writer.write(f"{head}\r\n".encode() + request.body)

    async def call(self, request: Rest) -> bool:
        """Returns false if the cluster was unavailable, and raises an error if it refused the request."""
        self.send(request)
        head = (await self.reader.readuntil(b"\r\n\r\n")).lower()
        body = await self.reader.readexactly(int(head.partition(b"content-length:")[2].partition(b"\r")[0] or 0))
        if b"connection: close" in head:
            self.writer.close()
        status = int(head.split()[1])
        if status >= 300 and status not in (503, 504) and not (status == 404 and request.may_miss):
            raise RuntimeError(f"{request.method} {request.path} got {status}: {body[:300]!r}")
        return status < 500

    async def run(self, commands: Commands) -> bool:
        """Like `call`, for a pipeline."""
        self.writer.write(b"".join(encode(*command) for command in commands))
        missing, is_served = len(commands), True
        while missing:
            line = await self.reader.readuntil(b"\r\n")
            missing += max(0, int(line[1:])) - 1 if line.startswith(b"*") else -1
            if line.startswith(b"$") and (size := int(line[1:])) >= 0:
                await self.reader.readexactly(size + 2)
            elif line.startswith(b"-LOADING") or b"it is unknown whether" in line:
                is_served = False
            elif line.startswith(b"-"):
                raise RuntimeError(f"{[command[0] for command in commands]} got {line!r}")
        return is_served

    async def discard(self) -> None:
        while await self.reader.read(1 << 16):
            pass


async def run_client(address: Address, requests: Iterable[Rest | Commands], is_listener: bool) -> Counter[str]:
    """Sends the requests, and counts their outcomes. A listener also receives the change events and messages."""
    with ExitStack() as stack:

        async def connect(port: int) -> Connection:
            connection = Connection(*await asyncio.open_connection("127.0.0.1", port, ssl=address.tls), address.api_key)
            stack.callback(connection.writer.transport.abort)
            if address.api_key and port == address.redis:
                await connection.run([("AUTH", address.api_key)])
            return connection

        async with asyncio.timeout(PHASE_SECONDS_MAX):
            if is_listener:
                events, messages = await connect(address.rest), await connect(address.redis)
                events.send(Rest("GET", "events"))
                await messages.run([("SUBSCRIBE", "news")])
                for listener in (events, messages):
                    stack.callback(asyncio.create_task(listener.discard()).cancel)
            rest, redis, counts = await connect(address.rest), await connect(address.redis), Counter[str]()
            for request in requests:
                if rest.writer.is_closing():
                    rest = await connect(address.rest)
                is_served = await (rest.call(request) if isinstance(request, Rest) else redis.run(request))
                counts["served" if is_served else "unavailable"] += 1
            return counts
