"""The classes of holdfast.aio: facades over the objects of the other three folders."""
