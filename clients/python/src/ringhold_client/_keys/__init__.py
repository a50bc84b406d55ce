"""The default cache keys of `@cached`.

A *key* has what all processes agree on, so that `invalidate` reaches them all. A *variant* has whatever else a result may depend on, such
as a script's folder. It is stored with the result, and a call never gets the result of another variant.

- `default` derives both for a call.
- `names` identifies the function, and `description` writes its arguments as text.
- `variant` adds what the key leaves out, and `identity` names the objects that have no comparable value.
"""
