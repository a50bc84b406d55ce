"""The interactive API reference at `/docs`."""

from __future__ import annotations

from api import Api
from browser import Page


def a_response_is_shown_without_a_duration(page: Page, api: Api) -> None:
    page.open(f"{api.url}/docs")
    for selector in ('[data-path="/livez"]', ".try-out__btn", "button.execute"):
        page.click_on(selector)
    page.wait_text("healthy", ".live-responses-table")
    (response,) = page.texts(".live-responses-table")
    assert "Request duration" not in response, response
