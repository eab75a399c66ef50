"""The service of docs/examples/shop. guides/run_shop.sh runs the whole example."""

import importlib
from decimal import Decimal
from pathlib import Path

import paxos
import pytest
from paxos.testing import Fixture

pytestmark = pytest.mark.filterwarnings("error")


@pytest.fixture
def example(monkeypatch):
    monkeypatch.syspath_prepend(Path(__file__).parents[2] / "docs/examples/shop")
    return importlib.import_module("shop")


def payloads(shop, queue):
    return [job["payload"] for job in shop.list_jobs(queue)]


def test_an_order_is_charged_and_settled_once(example):
    fixture = Fixture(shop := example.Shop())
    with pytest.raises(paxos.Rejected, match="only tea or cake"):
        shop.checkout(7, b"secret", ["soup"])
    with pytest.raises(example.UnknownOrder):
        shop.settle(1, True)
    assert shop.checkout(7, b"secret", ["tea"]).total == Decimal("1.79")
    assert payloads(shop, "charges") == [{"order": 1, "total": "1.79"}]
    for is_paid in True, True, False:
        shop.settle(1, is_paid)
    assert shop.order(1).status is example.Status.PAID
    assert payloads(shop, "mails") == [{"kind": "receipt", "order": 1}]
    assert [event.value for event in fixture.take_events() if event.key == "order/1/status"] == ["paid"]


def test_reports_come_each_midnight_and_a_review_after_three_days(example):
    fixture = Fixture(shop := example.Shop())
    midnight = fixture.read(lambda shop: shop.timers.now())
    fixture.advance(3600)
    shop.settle(shop.checkout(7, b"secret", ["cake"]).id, True)
    fixture.advance(3 * example.DAY - 1)
    _, *reports = payloads(shop, "mails")
    assert [(one["until"] - midnight) / example.DAY for one in reports] == [1, 2, 3]
    assert [one["revenue"] for one in reports] == ["3.81", "0", "0"]
    fixture.advance(1)
    assert payloads(shop, "mails")[4:] == [{"kind": "review", "order": 1}]
