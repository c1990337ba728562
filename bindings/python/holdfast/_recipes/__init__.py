"""Barriers, latches, parties, counters and queues, built on keys. It uses only _runtime."""
