"""How the result of a loader becomes an item, and an item a result again.

- `codecs` picks the format of an item.
- `annotations` says which types a return annotation names.
- `values` writes a result as JSON, and `converters` restores JSON from an annotation.
- `plans` records and repairs what has changed even so.
"""
