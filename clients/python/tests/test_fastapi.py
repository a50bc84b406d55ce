"""Runs the FastAPI example of the manual."""

import asyncio
import runpy
from pathlib import Path

import httpx
from harness import URL

MANUAL = Path(__file__).parents[3] / "docs" / "reference" / "clients.md"


def test_the_example_of_the_manual_serves_cached_results(tmp_path: Path) -> None:
    source = MANUAL.read_text().split("### FastAPI")[1].split("```python")[1].split("```")[0]
    (tmp_path / "shop.py").write_text(source.replace("http://localhost:8000", URL))
    app = runpy.run_path(str(tmp_path / "shop.py"), run_name="shop")["app"]

    async def main() -> None:
        async with app.router.lifespan_context(app), httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url=URL) as http:
            responses = [await http.post("/search", json={"text": text}) for text in ("lamp", "desk", "lamp")]
        first, other, again = (response.raise_for_status().json() for response in responses)
        assert (first["articles"], other["articles"]) == (["lamp"], ["desk"])
        assert first == again and first["loaded_at"] != other["loaded_at"]

    asyncio.run(main())
