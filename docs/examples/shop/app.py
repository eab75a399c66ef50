"""The web application. It leaves out logins, so anybody may act as any customer."""

import asyncio
import logging
import os
from collections.abc import AsyncIterator
from typing import Annotated

import paxos
import vault
from fastapi import FastAPI, Header, Path, Request
from fastapi.responses import HTMLResponse, JSONResponse, StreamingResponse
from paxos.remote import Remote
from pydantic import BaseModel, Field
from shop import Order, Shop, UnknownOrder

cluster = Remote(os.environ.get("GATEWAYS", "http://127.0.0.1:7081").split(","), timeout=15)
shop = cluster.service(Shop)
app = FastAPI()

Id = Annotated[int, Path(gt=0, lt=2**63)]
LIVE_PAGE = """<!doctype html><title>Your order</title><p>Your order is <output>loading</output>.
<script>
new EventSource("status").onmessage = event => document.querySelector("output").value = event.data
</script>"""


class Cart(BaseModel):
    address: str = Field(min_length=1, max_length=500)
    items: list[str] = Field(max_length=100)


@app.post("/customers/{customer}/orders")
async def checkout(customer: Id, cart: Cart, idempotency_key: str | None = Header(None)) -> dict[str, object]:
    address = await asyncio.to_thread(vault.encrypt, customer, cart.address)
    key = f"{customer}/{idempotency_key}" if idempotency_key else None
    return await describe(await shop.checkout.using(request_id=key).acall(customer, address, cart.items))


@app.delete("/customers/{customer}", status_code=204)
def erase(customer: Id) -> None:
    vault.erase(customer)


@app.get("/orders/{id}")
async def order(id: Id) -> dict[str, object]:
    return await describe(await shop.order.acall(id))


@app.get("/orders/{id}/live")
async def live_page(id: Id) -> HTMLResponse:
    return HTMLResponse(LIVE_PAGE)


@app.get("/orders/{id}/status")
async def follow_status(id: Id) -> StreamingResponse:
    """Sends the present status, and then each change. A browser that reconnects begins afresh."""

    async def statuses() -> AsyncIterator[str]:
        order, last_event = await cluster.aquery_with_event_id({"order": {"id": id}})
        yield f"data: {order['status']}\n\n"
        with await cluster.aevents(f"order/{id}/", after=last_event) as events:
            async for event in events:
                yield f"data: {event.value}\n\n"

    await shop.order.acall(id)  # An unknown order gets its 404 before the stream begins.
    return StreamingResponse(statuses(), media_type="text/event-stream")


async def describe(order: Order) -> dict[str, object]:
    address = await asyncio.to_thread(vault.decrypt, order.customer, order.address)
    return {"id": order.id, "status": order.status.value, "total": str(order.total), "address": address}


@app.exception_handler(paxos.Rejected)
async def rejected(request: Request, error: paxos.Rejected) -> JSONResponse:
    return JSONResponse({"detail": str(error)}, 404 if isinstance(error, UnknownOrder) else 409)


@app.exception_handler(paxos.IdReused)
@app.exception_handler(paxos.TooOld)
async def used_key(request: Request, error: paxos.Error) -> JSONResponse:
    return JSONResponse({"detail": "an earlier request has used this Idempotency-Key"}, 409)


@app.exception_handler(paxos.TimedOut)
async def timed_out(request: Request, error: paxos.TimedOut) -> JSONResponse:
    logging.warning("%s", error)
    return JSONResponse({"detail": "try again with the same Idempotency-Key"}, 503)
