"""The default cache keys of `@cached`.

A *key* has what all processes agree on, so that `invalidate` reaches them all. A *variant* has whatever else a result may depend on, such
as the function's code. It is stored with the result, and a call never gets the result of another variant.

- `default` derives the key of a call, and the variant of its arguments. `code` has the part that the function adds.
- `names` identifies the function, and `description` writes its arguments as text.
- `variant` adds what the key leaves out, and `identity` names the objects that have no comparable value.
"""
