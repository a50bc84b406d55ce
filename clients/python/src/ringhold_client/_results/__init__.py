"""How the result of a loader becomes an item, and an item a result again.

- `codecs` picks the format of an item.
- `annotations` says which types a return annotation names.
- `values` writes a result as JSON, and checks that it comes back unchanged.
- `converters` restores JSON from an annotation, and `dictionary_keys` restores only the keys.
- `unset_fields` restores which fields of a Pydantic model were set.
"""
