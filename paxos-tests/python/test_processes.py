"""Signals, forks and the end of the interpreter."""

import signal
import sys
import time

import paxos
import pytest
from machines import LONG, Counter

# A node rightly says this on a loaded host.
AFTER_A_PAUSE = ("this process was paused or starved", "this proposer reaches a majority")


def output(process):
    printed, errors = process.communicate(timeout=LONG)
    unexpected = [line for line in errors.splitlines() if not line.startswith(AFTER_A_PAUSE)]
    assert (process.returncode, unexpected) == (0, [])
    return printed.split()


def test_ctrl_c_ends_every_wait(program):
    process = program("""
        import asyncio, signal
        signal.signal(signal.SIGINT, signal.default_int_handler)
        client, learner = paxos.Client(conf, 2), paxos.Learner(conf, 2)
        replica = paxos.Replica(conf, 3, "replica", Counter())
        def fill():
            while True:
                client.submit(bytes(1 << 20))
        waits = [learner.receive, fill, client.resume_after, client.finish, lambda: replica.call(b"")]
        waits += [lambda: replica.read(value), lambda: asyncio.run(replica.acall(b""))]
        print(len(waits))
        for wait in waits:
            try:
                print("waiting")
                wait()
            except KeyboardInterrupt:
                print("interrupted")
    """)
    for _ in range(int(process.stdout.readline())):
        assert process.stdout.readline() == "waiting\n"
        time.sleep(0.2)
        process.send_signal(signal.SIGINT)
        assert process.stdout.readline() == "interrupted\n"
    assert process.wait(LONG) == 0


def test_a_job_of_a_pool_that_a_callback_has_started_can_be_stopped(program):
    process = program("""
        import concurrent.futures, logging, signal, subprocess
        def run():
            job = subprocess.Popen(["sleep", "5"])
            job.terminate()
            return job.wait()
        class Scheduler(Counter):
            def apply(self, command):
                return b"%d" % concurrent.futures.ThreadPoolExecutor(1).submit(run).result()
        masks = {}
        class Handler(logging.Handler):
            def emit(self, record):
                masks[threading.current_thread().name] = signal.pthread_sigmask(signal.SIG_BLOCK, [])
        logging.basicConfig(level=logging.INFO, handlers=[Handler()])
        with paxos.Node(conf, 1, "node") as node:
            print(node.replica(Scheduler()).call(b"", LONG).decode())
            until(lambda: "paxos log" in masks)
            print(signal.SIGTERM in masks["paxos log"])
    """)
    assert output(process) == [str(-signal.SIGTERM), "False"]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux shows the mask of another thread")
def test_a_signal_that_is_blocked_after_opening_reaches_the_program_under_load(program):
    process = program("""
        import signal
        def call_for(seconds):
            end = time.monotonic() + seconds
            while time.monotonic() < end:
                replica.call(b"", LONG)
        with paxos.Node(conf, 1, "node") as node:
            replica = node.replica(Counter())
            signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
            call_for(1)
            os.kill(os.getpid(), signal.SIGUSR1)
            call_for(0.2)
            print(signal.sigwait([signal.SIGUSR1]).name)
    """)
    assert output(process) == ["SIGUSR1"]


def test_exit_saves_a_busy_replica_while_daemon_threads_wait(config, program):
    code = """
        replica = paxos.Replica(conf, 2, "replica", Counter())
        client, learner = paxos.Client(conf, 3), paxos.Learner(conf, 3)
        def repeat(use):
            while True:
                try:
                    use()
                except paxos.Ended:
                    pass
        uses = [lambda: replica.call(b""), lambda: replica.read(value), learner.receive]
        for use in [*uses, lambda: client.wait(client.submit(b"")), lambda: paxos.Config.load(conf)]:
            threading.Thread(target=repeat, args=(use,), daemon=True).start()
        print(replica.call(b"").decode())
    """
    for _ in range(3):
        [count] = output(program(code))
    machine = Counter()
    machine.apply = lambda _: time.sleep(0.001)
    with paxos.Replica(config, 2, "replica", machine):
        assert machine.value >= int(count)


def test_exit_handlers_can_still_call_whenever_they_were_registered(silent, program):
    code = """
        import atexit, subprocess
        code = '''if True:
            import atexit
            atexit.register(lambda: print(replica.call(b"", 30).decode()))
            import paxos, machines
            replica = paxos.Node("paxos.conf", 1, "node").replica(machines.Counter())
        '''
        subprocess.run([sys.executable, "-c", code], check=True)
    """
    assert output(program(code)) == ["1"]


def test_a_child_refuses_inherited_handles_and_opens_its_own(silent, program):
    code = """
        import warnings
        warnings.simplefilter("ignore", DeprecationWarning)
        with paxos.Node(conf, 1, "node") as node, paxos.Client(conf, 2) as client:
            replica, learner = node.replica(Counter()), paxos.Learner(conf, 2)
            call = replica.start_call(b"parent")
            call.result(LONG)
            id = paxos.request_id()
            if os.fork() == 0:
                uses = [lambda: client.submit(b"child"), client.finish, learner.receive, node.client]
                uses += [call.result]
                uses += [lambda: replica.call(b"child"), lambda: replica.read_local(value), replica.save]
                for use in uses:
                    try:
                        use()
                    except paxos.Ended as error:
                        print(error.kind.name)
                assert paxos.request_id().client != id.client
                with paxos.Replica(conf, 3, "child", Counter()) as own:
                    print(own.call(b"own", LONG).decode())
                sys.exit()
            assert os.wait()[1] == 0
            client.submit(b"last")
            print(*(learner.receive(LONG).bytes.decode() for _ in range(3)), replica.read(value, LONG))
    """
    assert output(program(code)) == ["FORKED"] * 8 + ["2", "parent", "own", "last", "3"]


def test_a_child_that_is_forked_during_the_first_commands_opens_its_own_replica(config, program):
    code = """
        import warnings
        warnings.simplefilter("ignore", DeprecationWarning)
        sys.setswitchinterval(1000)
        def keep_the_gil():
            until = time.monotonic() + 0.1
            while time.monotonic() < until:
                pass
        has_applied = threading.Event()
        class Witness(Counter):
            def apply(self, command):
                has_applied.set()
                keep_the_gil()  # The main thread gets it when the module first lets go.
                return super().apply(command)
        replica = paxos.Replica(conf, 2, "parent", Witness())
        replica.start_call(b"")
        has_applied.wait(LONG)
        keep_the_gil()
        if os.fork() == 0:
            with paxos.Replica(conf, 3, "child", Counter()) as own:
                own.call(b"", LONG)
                print(own.call(b"", LONG).decode())
            sys.exit()
        assert os.wait()[1] == 0
    """
    assert output(program(code)) == ["3"]


def test_a_warning_is_printed_without_any_setup_of_logging(config, program):
    process = program("""
        class Forgetful(paxos.StateMachine):
            def apply(self, command):
                pass
        paxos.Replica(conf, 2, "replica", Forgetful()).call(b"", LONG)
    """)
    assert "cannot restart" in process.communicate(timeout=LONG)[1]
