"""The History screen, and inheritance on the Namespaces screen."""

from __future__ import annotations

from api import Api
from browser import Page


def a_rollback_is_previewed_and_overwrites_nothing_unseen(page: Page, api: Api) -> None:
    rolled = Api(api.url, namespace="rolled")

    def apply(ttl: int) -> int:
        document = f"namespaces: {{rolled: {{backends: {{memory: {{default_ttl: {ttl}}}}}}}}}"
        return int(api.post("config/apply", {"document": document, "message": "<b>why</b>"})["revision"])

    first = apply(60)
    apply(120)
    api.open(page, "history")
    page.wait_text("<b>why</b>", "main")
    page.click(f"Roll back to {first}")
    page.wait_text("2m → 1m", "dialog")
    apply(180)
    page.click("Roll back", "dialog")
    page.wait_text("someone has changed", "dialog")
    page.complaints.clear()
    page.click("Cancel", "dialog")
    page.wait("!document.querySelector('dialog')")
    page.click(f"Roll back to {first}")
    page.wait_text("3m → 1m", "dialog")
    page.click("Roll back", "dialog")
    page.wait_text(f"config.rollback to {first}", "main")
    assert rolled.get("cache/config")["config"]["default_ttl"] == 60
    api.open(page, "spaces?namespace=rolled")
    page.wait_text("Item limit (inherited)", "#config")
    page.click("Inherit again")
    page.click_on("dialog input[name=default_ttl]")
    page.click("Inherit", "dialog")
    page.wait_text("Default TTL (inherited)", "#config")
    api.text("DELETE", "namespaces/rolled")
