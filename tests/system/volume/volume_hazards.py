"""The cases of volume-hazards.sh:  volume_hazards.py CASE [NODE_PID…]"""
import concurrent.futures
import os
import signal
import sys
import time

from volume_machine import PATIENCE_S, SHARED, Machine, read_text, wait_until
from volume_programs import PostgreSQL, Redis

OUTAGE_S = 12  # It is longer than a volume's lease.
STATUS_OWNED = 32


def append(fd: int, data: bytes) -> None:
    os.write(fd, data)
    os.fsync(fd)


def postgres_cannot_run_twice() -> None:
    """PostgreSQL takes no lock, and its pid file proves nothing on another machine."""
    with Machine() as one, Machine() as two:
        mount = one.mount("twice", "private=false").wait()
        first = PostgreSQL(one, mount.path)
        first.install()
        first.ask(first.commit_command("before", False))

        refused = two.mount("twice", "wait=1")
        assert refused.daemon.wait(PATIENCE_S) == STATUS_OWNED, f"the second mount: {refused.daemon.returncode}"
        assert one.name in read_text(refused.log), "the second mount does not name the owner"
        assert not PostgreSQL(two, f"{SHARED}/twice").try_starting(), "a second server runs on a shared mount"
        assert "Read-only file system" in read_text(f"{two.home}/server.log")

        first.ask(first.commit_command("after", False))
        first.stop()
        mount.unmount()
        second = PostgreSQL(two, two.mount("twice").wait().path)
        second.start()
        ids, count = second.contents()
        assert (sorted(ids), count) == (["after", "before"], 2), (ids, count)
        second.check()


def a_lost_volume_spares_its_neighbour() -> None:
    """A machine with two volumes is silent, and another machine takes one of them."""
    for fault in "frozen", "cut":
        with Machine() as one, Machine() as two:
            names = f"lost-{fault}", f"kept-{fault}"
            lost, kept = (os.open(f"{one.mount(name).wait().path}/data", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
                          for name in names)
            append(lost, b"one\n")
            append(kept, b"one\n")
            waiting = two.mount(names[0])
            one.begin(fault)
            waiting.wait()
            one.recover()
            append(kept, b"two\n")
            try:
                append(lost, b"two\n")
                raise AssertionError("the former owner has synced a change")
            except OSError:
                pass
            assert [read_text(f"{SHARED}/{name}/data") for name in names] == ["one\n", "one\ntwo\n"]
            os.close(kept)


def a_steady_recording_is_stored() -> None:
    """The recorder never pauses, syncs or closes. It writes too slowly to fill a batch before the end of the test."""
    with Machine() as one, Machine() as two:
        recording = os.open(f"{one.mount('camera').wait().path}/today", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        stored, frames = f"{SHARED}/camera/today", []

        def record_and_look() -> bool:
            frames.append(f"{len(frames):9}\n")
            os.write(recording, frames[-1].encode())
            return os.path.exists(stored) and os.path.getsize(stored) >= 100 * len(frames[0])

        wait_until(record_and_look, "another mount sees 100 frames")
        one.begin("killed")
        found = read_text(f"{two.mount('camera').wait().path}/today")
        assert len(found) >= 100 * len(frames[0]) and "".join(frames).startswith(found), f"{len(found)} bytes"


def redis_counts_once_in_an_outage(*nodes: str) -> None:
    """Redis repeats a write that has failed. So a call must not time out and be stored all the same."""
    with Machine() as one, Machine() as two, concurrent.futures.ThreadPoolExecutor() as pool:
        mount = one.mount("counter").wait()
        first = Redis(one, mount.path)
        first.appendfsync = "everysec"
        first.install()
        assert first.ask("incr n") == "1"

        def signal_nodes(number: int) -> None:
            for node in nodes:
                os.kill(int(node), number)

        signal_nodes(signal.SIGSTOP)
        outage = pool.submit(lambda: (time.sleep(OUTAGE_S), signal_nodes(signal.SIGCONT)))
        count = 1
        while not outage.done():  # The mount queues the first writes, and makes the later ones wait.
            count += 1
            assert first.ask("incr n") == str(count)
            concurrent.futures.wait([outage], 0.5)
        assert "aof_last_write_status:ok" in first.ask("info persistence")
        first.stop()
        mount.unmount()
        assert "rror" not in read_text(f"{one.home}/server.log"), "a call of Redis has failed"

        second = Redis(two, two.mount("counter").wait().path)
        second.start()
        assert second.ask("get n") == str(count), f"{count} were acknowledged, and it is {second.ask('get n')}"


globals()[sys.argv[1]](*sys.argv[2:])
