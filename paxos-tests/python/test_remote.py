"""paxos.remote: its HTTP, its connections, and its forms for asyncio."""

import asyncio
import contextlib
import os
import random
import resource
import socket
import ssl
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import paxos
import pytest
from machines import LONG, until
from paxos.remote import _IN_FLIGHT, Refused, Remote, RemoteError, Unavailable, _Gateway, _Pool, _Response


class Board(paxos.Service):
    service_name = "board"
    count: int = 0

    @paxos.command
    def post(self, key: str, text: str = "") -> tuple[int, str]:
        if not key:
            raise paxos.Rejected("the key is empty")
        self.count += 1
        self.emit(key, self.count)
        return self.count, text

    @paxos.query
    def total(self) -> int:
        return self.count


def post(key="a", text=""):
    return {"post": {"key": key, "text": text}}


@pytest.fixture
def board(node):
    board = node.service(Board())
    board.replica.wait_ready(LONG)
    return board


@pytest.fixture(params=["http", "https"])
def url(request, board, monkeypatch):
    """The certificate is trusted as one of the system's."""
    files = None
    if request.param == "https":
        make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=test"
        make += " -addext subjectAltName=IP:127.0.0.1 -keyout tls.key -out tls.pem"
        subprocess.run(make.split(), check=True, capture_output=True)
        monkeypatch.setenv("SSL_CERT_FILE", os.path.abspath("tls.pem"))
        files = "tls.pem", "tls.key"
    with paxos.serve(board, "127.0.0.1:0", tls=files) as server:
        yield f"{request.param}://127.0.0.1:{server.url.rpartition(':')[2]}"


def descriptors(process="self"):
    return len(os.listdir(f"/proc/{process}/fd"))


def draw_response(chance):
    """Returns its bytes, its body, and how the body ends."""
    body = bytes(chance.choices(b"0a;\r\n", k=chance.choice([0, 1, 17, 300])))
    framing = chance.choice(["length", "chunks", "close"])
    head = b"HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n" * chance.randrange(2)
    head += b"HTTP/1.1 200 OK\r\nX-Content-Length: 9\r\nPAXOS-after:  Id \r\n"
    if framing == "length":
        return head + b"Content-Length:%d\r\n\r\n%s" % (len(body), body), body, framing
    if framing == "close":
        return head + b"\r\n" + body, body, framing
    data, rest = head + b"Transfer-Encoding: chunked\r\n\r\n", body
    while rest:
        size = chance.randint(1, len(rest))
        data += chance.choice([b"%x", b"%04X", b"%x;a=0"]) % size + b"\r\n" + rest[:size] + b"\r\n"
        rest = rest[size:]
    return data + chance.choice([b"0\r\n", b"000;a\r\nA: 1\r\nB: 2\r\n"]) + b"\r\n", body, framing


def test_a_response_is_complete_at_its_last_byte_however_it_is_split():
    for seed in range(300):
        chance = random.Random(seed)
        data, body, framing = draw_response(chance)
        response, at = _Response(), 0
        while at < len(data):
            assert not response.is_complete, seed
            if framing != "close" or not response.status:
                with pytest.raises(ConnectionError, match="before the response was complete"):
                    response.feed(b"")
            response.feed(data[at : (at := at + chance.choice([1, 2, 30, 1000]))])
        if framing == "close":
            response.feed(b"")
        assert (response.status, response.header("paxos-after"), response.body) == (200, "Id", body), seed
        assert (response.is_complete, response.is_reusable) == (True, framing != "close"), seed


def test_a_connection_is_not_reused_if_the_response_closes_it_or_has_further_bytes():
    for data in [
        b"HTTP/1.1 200 OK\r\nConnection: Close\r\nContent-Length: 1\r\n\r\n1",
        b"HTTP/1.0 200 OK\r\nContent-Length: 1\r\n\r\n1",
        b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n12",
    ]:
        (response := _Response()).feed(data)
        assert (response.body, response.is_complete, response.is_reusable) == (b"1", True, False)
    for data in b"SSH-2.0\r\n\r\n", b"HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n", bytes(1 << 17):
        with pytest.raises(ConnectionError, match="not HTTP"):
            _Response().feed(data)


def test_keys_that_a_header_would_change_stay_apart(board):
    keys = ["key", "key ", " key", '"key"', "key\t", "key\r\nA: 1", "k" * 256, "k" * 257]
    with paxos.serve(board, "127.0.0.1:0") as server:
        remote = Remote(server.url)
        for number, key in enumerate(keys, 1):
            assert remote.command(post(), key=key) == [number, ""]
            assert remote.service(Board).post.using(request_id=key)("a", "") == (number, "")


def test_threads_loops_and_rejections_share_one_connection(url, monkeypatch):
    monkeypatch.setattr(paxos.remote, "_REUSE", LONG)
    remote, text = Remote(url, timeout=LONG), "long" * 200_000
    with mock.patch.object(_Pool, "connect", autospec=True, side_effect=_Pool.connect) as connect:
        for number in 1, 3:
            with ThreadPoolExecutor(1) as thread:
                assert thread.submit(remote.command, post(text=text)).result() == [number, text]
            assert asyncio.run(remote.acommand(post(text=text))) == [number + 1, text]
            with pytest.raises(Refused, match="the key is empty"):
                remote.command(post(""))
        assert asyncio.run(remote.aquery_with_event_id("total")) == remote.query_with_event_id("total")
    assert connect.call_count == 1


@pytest.mark.parametrize("url", ["https"], indirect=True)
def test_the_certificates_are_loaded_once_and_checked_for_each_connection(url, monkeypatch):
    remote = Remote(url, timeout=LONG)
    monkeypatch.delenv("SSL_CERT_FILE")
    assert asyncio.run(remote.aquery("total")) == 0
    for stranger in Remote(url), Remote(url.replace("127.0.0.1", "localhost"), tls=remote._pool._tls):
        with pytest.raises(ssl.SSLCertVerificationError):
            stranger.query("total")
        with pytest.raises(ssl.SSLCertVerificationError):
            asyncio.run(stranger.aquery("total"))


@pytest.mark.parametrize("length", [0, 1_000_000])
def test_a_wrong_scheme_names_the_right_one_and_leaves_nothing_in_doubt(url, length):
    scheme, _, rest = url.partition(":")
    wrong = f"{'https' if scheme == 'http' else 'http'}:{rest}"
    with pytest.raises(Unavailable, match=f"{scheme}://"):
        Remote(wrong, timeout=LONG).command(post(text="x" * length))
    with pytest.raises(Unavailable, match=f"{scheme}://"):
        asyncio.run(Remote(wrong, timeout=LONG).acommand(post(text="x" * length)))
    assert Remote([wrong, url], timeout=LONG).command(post()) == [1, ""]


def test_only_the_name_of_a_host_is_encoded():
    hosts = {one: one for one in ("a" * 60 + ":7080", "[::1]:1", "db")}
    hosts["bücher:7080"] = "xn--bcher-kva:7080"
    assert {host: _Gateway(f"http://{host}").netloc for host in hosts} == hosts


def test_the_content_type_of_a_problem_may_have_a_parameter():
    response = _Response()
    head = b"HTTP/1.1 429 X\r\nContent-Type: application/problem+json; charset=utf-8\r\nContent-Length: 12"
    response.feed(head + b'\r\n\r\n{"code":"x"}')
    assert response.problem() == {"code": "x"}


def test_awaited_calls_leave_a_dead_gateway_without_a_thread(url, port):
    async def main():
        remote = Remote([f"http://127.0.0.1:{port}", url], timeout=LONG)
        with await remote.aevents() as events:
            replies = await asyncio.gather(*(remote.acommand(post()) for _ in range(100)))
            return [count for count, _ in replies], [(await events.areceive()).value for _ in replies]

    with mock.patch.object(threading.Thread, "start", side_effect=AssertionError):
        counts, heard = asyncio.run(main())
    assert sorted(counts) == heard == list(range(1, 101))


@pytest.mark.parametrize("seed", [1, 2])
def test_cancelled_calls_mix_up_no_reply_and_keep_no_turn(url, seed):
    chance, remote = random.Random(seed), Remote(url, timeout=LONG)

    async def main():
        calls = [asyncio.ensure_future(remote.acommand(post(text=str(n)))) for n in range(3 * _IN_FLIGHT)]
        for call in chance.sample(calls, 2 * _IN_FLIGHT):
            await asyncio.sleep(chance.choice([0, 0, 0.001]))
            call.cancel()
        await asyncio.wait(calls)
        return {str(n): call.result()[1] for n, call in enumerate(calls) if not call.cancelled()}

    replies = asyncio.run(main())
    assert len(replies) >= _IN_FLIGHT and list(replies) == list(replies.values())
    assert remote.command(post(text="last"))[1] == "last" and not remote._pool.turns


def test_cancelled_and_timed_out_waits_lose_no_event(board, url):
    async def main():
        chance, heard = random.Random(1), []
        with await Remote(url, timeout=LONG).aevents() as events:
            posts = asyncio.gather(*(board.post.acall("a") for _ in range(20)))
            while len(heard) < 100:
                wait = asyncio.ensure_future(events.areceive(chance.choice([0, None])))
                for _ in range(chance.randrange(5)):
                    await asyncio.sleep(0)
                wait.cancel()
                with contextlib.suppress(asyncio.CancelledError, TimeoutError):
                    heard.append((await wait).value)
                if posts.done() and board.total() < 100:
                    posts = asyncio.ensure_future(board.post.acall("a"))
            await posts
        return heard

    assert asyncio.run(main()) == list(range(1, 101))


def test_closing_a_subscription_ends_its_loop(board, url):
    async def follow(events):
        return [event.value async for event in events]

    async def main():
        events = await remote.aevents()
        loop = asyncio.ensure_future(follow(events))
        await asyncio.sleep(0)
        with pytest.raises(RuntimeError, match="another task"):
            await events.areceive()
        events.close()
        return await loop

    remote = Remote(url, timeout=LONG)
    assert asyncio.run(main()) == []
    with ThreadPoolExecutor(1) as thread, remote.events() as events:
        loop, subscribed = thread.submit(list, events), events.bookmark
        board.post("a")
        until(lambda: events.bookmark != subscribed)
    assert [event.value for event in loop.result()] == [1]
    with pytest.raises(RemoteError, match="closed"):
        events.receive()


def test_closing_a_subscription_also_ends_its_search_for_a_gateway(board):
    with socket.create_server(("127.0.0.1", 0)) as frozen, ThreadPoolExecutor(1) as thread:
        with paxos.serve(board, "127.0.0.1:0") as server:
            urls = [server.url, f"http://127.0.0.1:{frozen.getsockname()[1]}"]
            events = Remote(urls, timeout=float("inf")).events()
        loop = thread.submit(list, events)
        with frozen.accept()[0] as connection:
            assert connection.recv(1000).startswith(b"GET /v1/events")
            events.close()
            assert loop.result(LONG) == []


def test_a_signal_handler_can_close_a_subscription(board, program):
    with paxos.serve(board, "127.0.0.1:0") as server:
        worker = program(f"""
            import signal, paxos.remote
            events = paxos.remote.Remote("{server.url}").events()
            signal.signal(signal.SIGALRM, lambda *_: events.close())
            signal.setitimer(signal.ITIMER_REAL, 0.05)
            print(list(events))
        """)
        assert worker.communicate(timeout=LONG) == ("[]\n", "")


def test_a_forked_child_and_its_parent_both_get_every_event(url, program):
    worker = program(f"""
        import paxos.remote
        remote = paxos.remote.Remote("{url}")
        events = remote.events()
        remote.command({post()})
        if is_parent := os.fork():
            os.wait()
        with events:
            print(remote.command({post()})[0], [next(events).value for _ in range(3 if is_parent else 2)])
    """)
    assert worker.communicate(timeout=LONG) == ("2 [1, 2]\n3 [1, 2, 3]\n", "")


def test_a_subscription_without_a_gateway_ends_with_its_timeout(port):
    with pytest.raises(Unavailable, match="refused"):
        asyncio.run(Remote(f"http://127.0.0.1:{port}").aevents(timeout=0.05))


def test_one_worker_holds_a_thousand_pages_and_a_killed_gateway_costs_them_no_event(board, program, request):
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (4096, limits[1]))
    request.addfinalizer(lambda: resource.setrlimit(resource.RLIMIT_NOFILE, limits))
    source = """
        from test_remote import Board
        paxos.Replica(conf, {0}, "replica-{0}", board := Board()).wait_ready(LONG)
        print(paxos.serve(board, "127.0.0.1:0").url)
        board.replica.wait_failure()
    """
    first, second = gateways = [program(source.format(id)) for id in (2, 3)]
    worker = Remote([one.stdout.readline().strip() for one in gateways], timeout=LONG).service(Board)
    pages = [[] for _ in range(1000)]

    async def show(page, events):
        with events:
            async for event in events:
                page.append(event.value)

    async def post_until(count):
        while (await worker.post.acall("a"))[0] < count:
            pass
        while not all(count in page for page in pages):
            assert await worker.total.acall() == count
            await asyncio.sleep(0.05)

    async def main():
        idle, threads = (descriptors(), descriptors(second.pid)), threading.active_count()
        subscriptions = await asyncio.gather(*(worker.replica.aevents("a") for _ in pages))
        views = asyncio.gather(*map(show, pages, subscriptions))
        await post_until(3)
        posts = asyncio.ensure_future(post_until(9))
        while 4 not in pages[0]:
            await asyncio.sleep(0)
        first.kill()
        await posts
        assert descriptors(second.pid) >= idle[1] + len(pages) and threading.active_count() == threads
        views.cancel()
        with pytest.raises(asyncio.CancelledError):
            await views
        return idle

    idle = asyncio.run(main())
    assert all(page == list(range(1, 10)) for page in pages)
    until(lambda: descriptors() < idle[0] + 10 and descriptors(second.pid) < idle[1] + 10)
