"""One attempt at one request, through an HTTP library. Nothing here retries, or knows the API.

- `messages` has the request, the response and the failure, which all libraries share.
- `choice` picks the library.
- `standard` uses `http.client`, for the blocking client.
- `aio` uses aiohttp, for the asyncio client.
- `custom` uses httpx, which costs several times the CPU time, for the connections that the other two are not set up to make.
- `waiting` has the time limits of the asyncio client.
"""
