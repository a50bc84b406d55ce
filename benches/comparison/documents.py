"""Keys and JSON documents of the kind that applications cache, the same in every run."""

import random
from typing import Any

WORDS = ["linen", "shirt", "kettle", "größe", "oak", "table", "naïve", "lamp", "wool", "rug", "steel", "茶碗", "cotton", "blue", '12"']


def products(count: int) -> dict[str, dict[str, Any]]:
    """Returns documents of about 150 to 450 bytes, with nested parts, floats, escapes and text beyond ASCII. `id` is their position."""
    chance = random.Random(7)

    def product(number: int) -> dict[str, Any]:
        return {
            "id": number,
            "title": " ".join(chance.choices(WORDS, k=chance.randint(2, 12))),
            "price": {"amount": chance.randrange(100, 90_000) / 100, "currency": "EUR"},
            "updated_at": f"2026-{chance.randint(1, 12):02}-{chance.randint(1, 28):02}T08:30:00Z",
            "stock": [chance.randrange(500) for _ in range(chance.randint(0, 12))],
            "image": None if number % 3 else f"https://images.example.com/{chance.randbytes(20).hex()}.webp",
        }

    return {f"shop/{chance.choice(WORDS[:3])}:product:{number}": product(number) for number in range(count)}
