"""One program on one volume, or on ext4: the steps of which volume_troubles.py makes its troubles."""
import glob
import itertools
import os
import re

from eviction import Pages
from trouble_places import Ext4, LocalMachine, Volume, has_room
from trouble_programs import PROGRAMS
from volume_machine import MNT_DETACH, PATIENCE_S, WORK, libc, read_text, run, wait_until

COMMITS = 10
GROWTHS_MAX = 1000


class Cell:
    def __init__(self, name: str, options: str | None) -> None:
        """Without options it is on ext4."""
        self.name, self.machine = name, LocalMachine()
        self.place = Ext4(self.machine, name) if options is None else Volume(self.machine, name, options)
        self.program = PROGRAMS[name](self.machine, self.place.path)
        self.numbers = itertools.count(1)
        self.acknowledged: set[str] = set()
        self.errors: list[str] = []
        self.crashes = 0

    def attempt(self, command: str, wanted: str) -> bool:
        result = self.program.try_asking(command)
        if result.returncode == 0 and result.stdout.strip() == wanted:
            return True
        self.errors.append(" ".join((result.stdout + result.stderr).split())[-200:])
        return False

    def try_commit(self) -> bool:
        id = f"c{next(self.numbers)}"
        done = self.attempt(self.program.commit_command(id, False), id)
        if done:
            self.acknowledged.add(id)
        return done

    def commit(self) -> None:
        for _ in range(COMMITS):
            assert self.try_commit(), f"a commit fails: {self.errors[-1]}"

    def pages(self) -> Pages:
        return Pages(self.place.path, [self.program.server.pid] if self.program.server.poll() is None else [])

    def evict(self) -> None:
        self.program.visit()
        self.pages().evict()

    def audit(self) -> None:
        ids, count = self.program.contents()
        lost = self.acknowledged - set(ids)
        assert not lost, f"{len(lost)} of {len(self.acknowledged)} acknowledged commits are lost"
        assert count == len(ids), f"a commit is there in part: {len(ids)} rows, but the count is {count}"
        self.program.check()

    def installation(self) -> str:
        """All cells of a program copy one data directory."""
        program = PROGRAMS[self.name](self.machine, f"{WORK}/installed-{self.name}")
        if not os.path.exists(program.data):
            program.install()
            program.add_ballast()
            program.stop()
        return program.data

    # ---- the steps ----

    def begin(self) -> None:
        """It leaves changed pages behind, of which an older state is stored."""
        self.place.mount()
        run("cp", "-a", "--sparse=never", self.installation(), self.place.path)
        self.program.start()
        self.commit()
        self.evict()
        self.commit()

    def grow_until_refused(self) -> None:
        for n in range(1, GROWTHS_MAX):
            if not self.attempt(self.program.grow_command(), "") or not self.try_commit():
                return
            if n % 16 == 0:
                self.evict()
                self.program.checkpoint()
        raise AssertionError("nothing is refused")

    def keep_trying(self) -> None:
        for _ in range(3):
            self.evict()
            self.try_commit()

    def try_growing(self) -> None:
        self.evict()
        for _ in range(4):
            self.attempt(self.program.grow_command(), "")
        self.keep_trying()

    def behaves_as_on_a_full_disk(self) -> None:
        said = self.program.log() if self.program.ends_when_full else self.errors[0]
        assert re.search(self.program.refusal, said), f"it does not say that it has no room: {self.errors[0]}"
        assert self.program.ends_when_full or self.program.is_running(), f"it has ended: {self.errors[0]}"
        self.program.check_log()

    def restart_without_room(self) -> None:
        if self.program.drops_table:
            self.program.stop()
            self.program.start()

    def drop_table(self) -> None:
        if self.program.drops_table:
            self.program.drop_ballast()

    def remove_file(self) -> None:
        if not self.program.drops_table:
            self.program.drop_ballast()

    def await_no_room(self) -> None:
        """A mount learns of a new limit with its next renewal."""
        wait_until(lambda: not has_room(self.place.path), "there is no room")

    def await_room(self) -> None:
        """The nodes need a while to give space back."""
        wait_until(lambda: has_room(self.place.path), "there is room again")

    def restart_after_errors(self) -> None:
        if self.errors and self.program.distrusts_failed_reads and self.program.is_running():
            self.program.stop()
            self.program.start()

    def go_on(self) -> None:
        if not self.program.is_running():
            self.crashes += 1
            self.program.server.wait(PATIENCE_S)
            self.program.start()
        self.commit()
        self.evict()
        self.audit()

    def audit_on_a_new_mount(self) -> None:
        self.program.stop()
        self.place.unmount()
        self.place.mount()
        self.program.start()
        self.audit()
        self.program.stop()
        self.place.unmount()

    # ---- the end ----

    def switch_off(self) -> None:
        self.machine.switch_off()
        libc.umount2(self.place.path.encode(), MNT_DETACH)

    def with_last_errors(self, failure: object) -> str:
        """Returns one line, because a summary of many tests shows only the lines with FAIL."""
        parts = {"": str(failure), "the last error: ": "".join(self.errors[-1:]),
                 "the server's log: ": self.program.logged_error()}
        return "; ".join(label + " ".join(text.split()) for label, text in parts.items() if text)

    def print_logs(self) -> None:
        for log in glob.glob(f"{self.machine.home}/*.log"):
            for line in read_text(log).splitlines()[-8:]:
                print(f"    {os.path.basename(log)}: {line}")
