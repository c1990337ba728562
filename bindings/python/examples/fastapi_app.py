"""A FastAPI service: one request at a time, on any number of machines, adds to the ledger.

    uvicorn fastapi_app:app
    gunicorn --workers 4 --preload --worker-class uvicorn.workers.UvicornWorker fastapi_app:app
    curl -X POST localhost:8000/entries

The lock object is created once, at import. It works in forked workers, and after any outage.
"""

import os
from collections.abc import AsyncIterator

from fastapi import Depends, FastAPI, Request
from fastapi.responses import PlainTextResponse

import holdfast
from holdfast import aio

app = FastAPI()
cell = aio.connect()
ledger = cell.lock("ledger", timeout=60, ttl=float(os.environ.get("LEDGER_TTL", 10)))


async def locked() -> AsyncIterator[aio.Grant]:
    async with ledger as grant:
        yield grant


@app.post("/entries")
async def add_entry(grant: aio.Grant = Depends(locked)) -> int:
    last = await cell.get("ledger/entries")
    number = int(last.value) + 1 if last else 1
    await cell.put("ledger/entries", str(number), guard=grant)  # refused if the lock was lost
    return number


@app.exception_handler(holdfast.Error)
async def try_later(request: Request, error: Exception) -> PlainTextResponse:
    return PlainTextResponse(f"{error}\n", status_code=503)
