"""Runs every order of the system calls of two or three processes on two mounts, and compares each result with orders_rules.py.

    orders.py MOUNT_A MOUNT_B MOUNT_C short|long [PART/PARTS]
    orders.py MOUNT_A MOUNT_B MOUNT_C small|large CALL...      one order, with each result printed

A case gives each process a mount and one of PROGRAMS. Each interleaving of the programs runs on new files, one call at a time.
Afterwards the readers read to the end and beyond, all descriptors are closed, and both mounts read every name.
The call 2B.rename.a.c means that process 2 renames a to c on mount B. A process locks the file `common` or `other`, or its
`own` descriptor. An order in which a lock would wait is not run.

The rules have no clock, so no timer may send a buffer. orders.sh holds the idle timer. A mount also sends its buffers when it
returns a lock that has been unused for a minute, so mount C takes the locks away a few orders later. A call that
waits for another process's new value could only wait out that writer's second, so the mounts' clocks skip the second."""
import errno, fcntl, itertools, mmap, multiprocessing, os, sys

sys.dont_write_bytecode = True
import orders_rules as rules
from orders_rules import Call

# Bytes per letter of the model. Small writes are sent at once. Large ones are buffered, and large files exceed 128 KiB.
UNIT_BYTES = {"small": 1, "large": 20000}
FLAGS = {"read": os.O_RDONLY, "write": os.O_WRONLY, "update": os.O_RDWR, "append": os.O_WRONLY | os.O_APPEND,
         "trunc": os.O_WRONLY | os.O_TRUNC, "create": os.O_WRONLY | os.O_TRUNC | os.O_CREAT}
FAILURES_PER_CASE = 2
LOCK_KEPT_ORDERS = 5  # A mount delays the recall of a lock that it has just used.
DIED = "the process has died"
DRIVER = 0  # The number of the process that prepares and checks the files.

WITH_DESCRIPTOR = {
    "read": "open.a.read read.all read.all",
    "read-part": "open.a.read read.some",
    "append": "open.a.append write",
    "patch": "open.a.write write",
    "update": "open.a.update read.some write",
    "overwrite": "open.a.trunc write",
    "create": "open.a.create write",
    "empty": "open.a.trunc close",
}
BY_NAME = {
    "rotate": "rename.a.c",
    "move-far": "rename.a.x",
    "replace": "rename.b.a",
    "remove": "unlink.a",
    "link": "link.a.c",
    "replace-link": "rename.b.c",
    "remove-link": "unlink.c",
    "relink": "link.a.c unlink.a",
    "rotate-replace": "rename.a.c rename.b.a",
    "stat": "stat.a",
}
PROGRAMS = WITH_DESCRIPTOR | BY_NAME | {"patch-far": "open.x.write write", "patch-link": "open.c.write write"}
LOCKED_READERS = {
    "locked-read": "open.a.read read.some lock.common size read.all unlock",
    "locked-map": "open.a.read mmap lock.common mmap size unlock",
    "locked-update": "open.a.update read.some lock.common read.all mmap unlock",
}
LOCKED_WRITERS = {
    "locked-overwrite": "lock.common open.a.trunc write unlock",
    "locked-append": "lock.common open.a.append write unlock",
    "locked-patch": "lock.common open.a.write write unlock",
}
ALL_PROGRAMS = PROGRAMS | LOCKED_READERS | LOCKED_WRITERS | {
    "map-own": "open.a.read mmap lock.own mmap",
    "map": "open.a.read mmap mmap",
    "update-part": "open.a.update read.some read.some",
    "lock-other": "lock.other",
    "read-lock-other": "open.a.read lock.other read.some",
}
# The programs of processes 1 and 2 on mount A, and of process 3 on mount B.
SHORT_TRIPLES = [
    ("read", "append", "overwrite"),
    ("read-part", "patch", "overwrite"),
    ("read-part", "append", "patch"),
    ("read-part", "link", "replace-link"),
    ("overwrite", "link", "replace-link"),
    ("overwrite", "link", "remove-link"),
    ("update", "link", "replace-link"),
    ("patch", "stat", "rotate-replace"),
    ("append", "replace", "rotate"),
    ("read-part", "create", "remove"),
    ("create", "stat", "remove"),
    ("update-part", "empty", "patch"),
    ("read-part", "remove", "append"),
    ("read-part", "move-far", "patch-far"),
    ("read-part", "link", "patch-link"),
    ("read-part", "lock-other", "overwrite"),
    ("update-part", "lock-other", "overwrite"),
    ("map", "lock-other", "overwrite"),
]


# ---- the real calls ----

class Files:
    """The files of one order, and the descriptor that one process has on them."""

    def __init__(self, directories):
        self.directories = directories  # By mount: the near and the far directory.
        self.fd = self.mode = self.lock_fd = None

    def run(self, serial, unit, call):
        self.serial, self.unit, self.call = serial, unit, call
        try:
            return getattr(self, call.verb)(*call.args) or "ok"
        except OSError as error:
            return errno.errorcode[error.errno]

    def path(self, name):
        return f"{self.directories[self.call.mount][name == rules.FAR_NAME]}/{self.serial}{name}"

    def encode(self, letters):
        return b"".join(bytes([letter]) * self.unit for letter in letters.encode())

    def decode(self, data):
        letters = data[::self.unit].decode("latin-1")
        return repr(letters) if self.encode(letters) == data else f"{len(data)} bytes with broken units, about {letters!r}"

    def open(self, name, mode):
        self.fd, self.mode = os.open(self.path(name), FLAGS[mode], 0o644), mode

    def read(self, amount):
        if amount == "again":
            os.lseek(self.fd, 0, os.SEEK_SET)
        return self.decode(os.read(self.fd, rules.READ_UNITS[amount] * self.unit))

    def write(self):
        data = self.encode(str(self.call.process) * rules.WRITE_UNITS[self.mode])
        is_split = self.unit > 1 and self.mode in rules.IN_PLACE  # The first write in place is never buffered.
        count = os.write(self.fd, data[:self.unit]) if is_split else 0
        count += os.write(self.fd, data[count:])
        return None if count == len(data) else f"{count} of {len(data)} bytes"

    def close(self):
        os.close(self.fd)

    def lock(self, name: str) -> None:
        self.lock_fd = os.dup(self.fd) if name == "own" else os.open(self.path(name), os.O_RDONLY | os.O_CREAT)
        fcntl.flock(self.lock_fd, fcntl.LOCK_EX)

    def unlock(self) -> None:
        fcntl.flock(self.lock_fd, fcntl.LOCK_UN)
        os.close(self.lock_fd)

    def take_lock(self, name: str) -> None:
        fd = os.open(self.path("a" if name == "own" else name), os.O_RDONLY | os.O_CREAT)
        fcntl.flock(fd, fcntl.LOCK_EX)
        os.close(fd)

    def mmap(self) -> str:
        if not os.fstat(self.fd).st_size:
            return self.decode(b"")  # An empty file cannot be mapped.
        with mmap.mmap(self.fd, 0, mmap.MAP_PRIVATE, mmap.PROT_READ) as pages:
            return self.decode(pages[:])

    def size(self) -> str:
        offset = os.lseek(self.fd, 0, os.SEEK_CUR)
        size = os.lseek(self.fd, 0, os.SEEK_END)
        os.lseek(self.fd, offset, os.SEEK_SET)
        return f"size {size / self.unit:g}"

    def rename(self, name, new_name):
        os.rename(self.path(name), self.path(new_name))

    def link(self, name, new_name):
        os.link(self.path(name), self.path(new_name))

    def unlink(self, name):
        os.unlink(self.path(name))

    def stat(self, name):
        status = os.stat(self.path(name))
        return f"size {status.st_size / self.unit:g}, {status.st_nlink} links"

    def cat(self, name):
        self.open(name, "read")
        try:
            return f"{self.read('all')}, {os.fstat(self.fd).st_nlink} links"
        finally:
            self.close()

    def put(self, name):
        self.open(name, "create")
        os.write(self.fd, self.encode(rules.START[name]))
        self.close()


def serve(directories, pipe):
    files = Files(directories)
    while True:
        pipe.send(files.run(*pipe.recv()))


def make_directories(mounts):
    """Makes two top-level directories in different shards. Returns their paths by mount."""
    by_shard = {}
    for number in itertools.count():
        name = f"orders.{os.getpid()}.{number}"
        os.mkdir(f"{mounts['A']}/{name}")
        by_shard[os.getxattr(f"{mounts['A']}/{name}", "user.rgkv.shard")] = name
        if len(by_shard) == 2:
            return {mount: [f"{root}/{name}" for name in by_shard.values()] for mount, root in mounts.items()}


class Processes:
    def __init__(self, mounts):
        directories = make_directories(mounts)
        self.mounts = mounts
        self.own = Files(directories)
        self.pipes = {}
        self.serial = 0
        self.used_locks: dict[int, set[tuple[str, ...]]] = {}  # By the serial number of the order.
        for number in (1, 2, 3):
            self.pipes[number], other_end = multiprocessing.Pipe()
            multiprocessing.get_context("fork").Process(target=serve, args=(directories, other_end), daemon=True).start()

    def run(self, size, call):
        request = self.serial, UNIT_BYTES[size], call
        if call.process == DRIVER:
            return self.own.run(*request)
        self.pipes[call.process].send(request)
        try:
            return self.pipes[call.process].recv()
        except EOFError:
            return DIED

    def skip_second(self, mounts: set[str]) -> None:
        """Advances the clocks, and wakes the mounts so that they notice."""
        with open(os.environ["RGKV_PAUSES"], "ab") as pauses:
            pauses.write(b".")
        for mount in mounts:
            os.close(os.open(f"{self.mounts[mount]}/.ctrl/mount/inflight", os.O_RDONLY))

    def take_old_locks(self) -> None:
        serial = self.serial - LOCK_KEPT_ORDERS
        for args in self.used_locks.pop(serial, ()):
            result = self.own.run(serial, 1, Call(DRIVER, "C", "take_lock", args))
            if result != "ok":
                sys.exit(f"Mount C cannot take the lock {args[0]}: {result}")


# ---- one order ----

def parse(text):
    who, verb, *args = text.split(".")
    return Call(int(who[0]), who[1], verb, tuple(args))


def spell(call):
    return ".".join((f"{call.process}{call.mount}", call.verb, *call.args))


def names_in(order):
    return sorted({"a"} | {arg for call in order for arg in call.args if len(arg) == 1})


def with_ending(order):
    closes = [Call(call.process, call.mount, "close", ()) for call in sorted(order) if call.verb == "open"]
    unlocks = [Call(call.process, call.mount, "unlock", ()) for call in order if call.verb == "lock"]
    return [*order, *unlocks, *closes, *(Call(DRIVER, mount, "cat", (name,)) for name in names_in(order) for mount in "AB")]


def would_wait(order: list[Call]) -> bool:
    held: dict[int, tuple[str, ...]] = {}
    for call in order:
        if call.verb == "lock" and call.args in held.values():
            return True
        if call.verb in ("lock", "unlock"):
            held[call.process] = call.args
    return False


def run_order(processes, size, order):
    """Returns the calls that were made with their results, and the allowed results if the last one was wrong."""
    processes.serial += 1
    for name in rules.START.keys() & names_in(order):
        result = processes.run(size, Call(DRIVER, "B", "put", (name,)))
        if result != "ok":
            sys.exit(f"The file {name} cannot be made: {result}")
    states, trace, wanted, descriptors = [rules.State(size == "small")], [], None, {}
    locks: dict[int, str] = {}
    writers: dict[int, str] = {}  # The mounts of those whose last call was less than a second ago.
    for call in with_ending(order):
        uses_descriptor = call.verb in ("read", "write", "close", "mmap", "size") or call.args == ("own",)
        if uses_descriptor and call.process not in descriptors or call.verb == "unlock" and call.process not in locks:
            continue
        if writers.keys() - {call.process}:
            processes.skip_second(set(writers.values()))
            writers.clear()
        result = processes.run(size, call)
        if call.verb in ("open", "write") and call.args != ("a", "read"):
            writers[call.process] = call.mount
        elif call.verb == "close":
            writers.pop(call.process, None)
        trace.append((call, result))
        if result == DIED:
            show(trace, None)
            sys.exit(f"To repeat it: tests/system/shared/orders.sh {size} {' '.join(map(spell, order))}")
        if call.verb == "lock":
            locks[call.process] = call.mount
        elif call.verb == "unlock":
            del locks[call.process]
        if call.verb == "open" and result == "ok":
            descriptors[call.process] = call.mount
        elif call.verb == "close":
            del descriptors[call.process]
        results = rules.allowed(states, call)
        if result not in results:
            wanted = sorted(results)
            break
        states = results[result]
    for process, mount in locks.items():
        processes.run(size, Call(process, mount, "unlock", ()))
    for process, mount in descriptors.items():
        processes.run(size, Call(process, mount, "close", ()))
    processes.used_locks[processes.serial] = {call.args for call in order if call.verb == "lock"}
    processes.take_old_locks()
    if size == "large":
        for name in names_in(order):
            processes.run(size, Call(DRIVER, "B", "unlink", (name,)))
    return trace, wanted


def shorten(processes, size, trace, wanted):
    """Removes calls from a failed order until each one that is left is needed for a failure."""
    def calls_of(trace):
        return [call for call, _ in trace if call.process != DRIVER]

    order, at = calls_of(trace), 0
    while at < len(order):
        shorter = order[:at] + order[at + 1:]
        new_trace, new_wanted = (None, None) if would_wait(shorter) else run_order(processes, size, shorter)
        if new_wanted:
            order, trace, wanted, at = shorter, new_trace, new_wanted, 0
        else:
            at += 1
    return order, trace, wanted


def show(trace, wanted):
    for call, result in trace:
        who = "a check" if call.process == DRIVER else f"process {call.process}"
        print(f"    {who:9} on {call.mount}: {' '.join((call.verb, *call.args)):16} -> {result}")
    if wanted:
        print(f"    The manual allows: {' or '.join(wanted)}")


# ---- every order ----

def interleavings(programs):
    if not any(programs):
        yield []
    for i, program in enumerate(programs):
        if program:
            for rest in interleavings([*programs[:i], program[1:], *programs[i + 1:]]):
                yield [program[0], *rest]


def orders_of(size, roles):
    """Yields every order of the programs, each followed by the readers' last reads. A role is a mount and a program's name."""
    programs, last_reads = [], []
    for process, (mount, name) in enumerate(roles, 1):
        program = [parse(f"{process}{mount}.{text}") for text in ALL_PROGRAMS[name].split()]
        if size == "large" and program[-1].verb == "write" and name != "append":
            program.append(Call(process, mount, "close", ()))  # A buffered write takes effect here.
        elif program[0].verb == "open" and program[0].args[1] in rules.READING:
            last_reads += [Call(process, mount, "read", (amount,)) for amount in ("all", "all", "all", "again")]
        programs.append(program)
    for order in interleavings(programs):
        if not would_wait(order):
            yield order + last_reads


def cases(form):
    """Returns the cases of the short or the long form, as (size, roles)."""
    def pairs(size, mount, firsts, seconds):
        return [(size, (("A", first), (mount, second))) for first in firsts for second in seconds]

    def triples(size, names):
        return [(size, tuple(zip("AAB", triple))) for triple in names]

    found = pairs("small", "B", WITH_DESCRIPTOR, PROGRAMS) + pairs("small", "A", WITH_DESCRIPTOR, PROGRAMS)
    found += triples("small", SHORT_TRIPLES)
    for mount in "AB":
        found += pairs("small", mount, LOCKED_READERS, LOCKED_WRITERS) + pairs("small", mount, ["map-own"], ["overwrite", "append"])
        found += pairs("large", mount, ["locked-map"] if form == "short" else LOCKED_READERS, LOCKED_WRITERS)
    if form == "short":
        return found + pairs("large", "B", ("read-part", "patch", "overwrite"), ("overwrite", "rotate", "move-far", "replace"))
    found += pairs("large", "B", WITH_DESCRIPTOR, PROGRAMS) + pairs("large", "A", WITH_DESCRIPTOR, PROGRAMS)
    found += triples("large", SHORT_TRIPLES) + triples("small", [("read-part", "read-lock-other", "overwrite")])
    found += triples("small", itertools.product(LOCKED_READERS, ["lock-other"], LOCKED_WRITERS))
    on_a = [pair for pair in itertools.combinations_with_replacement(PROGRAMS, 2) if pair[0] in WITH_DESCRIPTOR]
    on_b = [name for name in PROGRAMS if name not in ("read", "read-part", "stat")]
    return list(dict.fromkeys(found + triples("small", [(*pair, third) for pair in on_a for third in on_b])))


def contains(order, part):
    rest = iter(order)
    return all(call in rest for call in part)


def run_cases(processes, chosen):
    """Returns the number of failures. An order that contains the calls of a reported failure is skipped."""
    failures, ran, skipped = [], 0, 0
    for size, roles in chosen:
        limit = len(failures) + FAILURES_PER_CASE
        for order in orders_of(size, roles):
            if len(failures) == limit or any(contains(with_ending(order), failure) for failure in failures):
                skipped += 1
                continue
            ran += 1
            trace, wanted = run_order(processes, size, order)
            if not wanted:
                continue
            order, trace, wanted = shorten(processes, size, trace, wanted)
            failures.append(order)
            print(f"FAIL: {', '.join(f'{name} on {mount}' for mount, name in roles)}, with {size} files:")
            show(trace, wanted)
            print(f"    To repeat it: tests/system/shared/orders.sh {size} {' '.join(map(spell, order))}", flush=True)
    print(f"{len(chosen)} cases, {ran} orders, {len(failures)} failures, {skipped} orders skipped because of them")
    return len(failures)


def main():
    mount_a, mount_b, mount_c, form, *rest = sys.argv[1:]
    processes = Processes({"A": mount_a, "B": mount_b, "C": mount_c})
    if form in UNIT_BYTES:
        trace, wanted = run_order(processes, form, [parse(text) for text in rest])
        show(trace, wanted)
        return bool(wanted)
    part, parts = map(int, rest[0].split("/")) if rest else (1, 1)
    return bool(run_cases(processes, cases(form)[part - 1::parts]))


if __name__ == "__main__":
    sys.exit(main())
