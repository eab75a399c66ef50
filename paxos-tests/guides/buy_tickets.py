"""buy_tickets.py FILE: buys tickets from the application of docs/program/web.md while FILE exists.

It prints each seat. At the end, every order must have a seat of its own, and no other seat may be sold.
"""

import http.client
import itertools
import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.error import HTTPError, URLError
from urllib.request import Request, urlopen

SEATS, BUYERS = 50_000, 8


def send(method: str, path: str, key: str = "") -> Any:
    """Repeats a request only if its worker has ended. The workers must hide the loss of a node."""
    request = Request(f"http://127.0.0.1:8000{path}", method=method, headers={"Idempotency-Key": key})
    while True:
        try:
            with urlopen(request, timeout=60) as response:
                return json.load(response)
        except HTTPError:
            raise
        except (URLError, ConnectionError, http.client.IncompleteRead):
            time.sleep(0.1)


def buy(buyer: int) -> list[int]:
    seats = []
    for order in itertools.takewhile(lambda _: Path(sys.argv[1]).exists(), range(SEATS // BUYERS - 1)):
        ticket = send("POST", f"/tickets/{buyer}-{order}", f"{buyer}-{order}")
        assert ticket["buyer"] == f"{buyer}-{order}", ticket
        seats.append(ticket["seat"])
        print(f"{ticket['seat']}\n", end="", flush=True)
        time.sleep(0.05)
    return seats


def main() -> None:
    sold_before = SEATS - send("GET", "/seats")["free"]
    with ThreadPoolExecutor(BUYERS) as pool:
        seats = sorted(itertools.chain(*pool.map(buy, range(BUYERS))))
    sold = SEATS - send("GET", "/seats")["free"]
    expected = list(range(sold_before + 1, sold + 1))
    assert seats == expected, f"{len(seats)} orders got {len(expected)} seats"


if __name__ == "__main__":
    main()
