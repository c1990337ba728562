"""The classes of holdfast.aio: wrappers for the objects of _locks, _recipes and _runtime."""
