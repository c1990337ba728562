"""Waiting for the cell in threads, greenlets and tasks; errors, values, keys and watches."""
