"""The rules of rgkv-calls(7) and rgkv-locks-spec(7), and the errors of rgkvfs(8), for the calls of orders.py.
Nothing here touches a file.

The manual leaves room in places, so a call has a list of outcomes: each is a result and the state that follows from it.
Contents are strings with one letter per unit. Each process has at most one descriptor, and writes its own digit."""
import collections, copy

Call = collections.namedtuple("Call", "process mount verb args")
# One state of a file's contents. `in_place` is false if the change replaced the contents as a whole.
Value = collections.namedtuple("Value", "data mount in_place")

START = {"a": "oooooooo", "b": "bbbbbbbbbb"}
FAR_NAME = "x"  # This name is in a top-level directory of another shard. All others share one directory.
READ_UNITS = {"some": 3, "all": 64, "again": 64}  # "again" reads at offset 0.
WRITE_UNITS = {"append": 2, "write": 5, "update": 5, "trunc": 12, "create": 12}
READING, TRUNCATING, IN_PLACE = ("read", "update"), ("trunc", "create"), ("write", "update")


def overlay(data, offset, new):
    return data[:offset].ljust(offset, "\0") + new + data[offset + len(new):]


class File:
    def __init__(self, data):
        self.values = (Value(data, None, False),)

    def newest(self):
        return len(self.values) - 1

    def change(self, data, mount, in_place):
        self.values += (Value(data, mount, in_place),)

    def grew(self, index):
        return self.values[index].data.startswith(self.values[index - 1].data)

    def same_version(self, index):
        """The values that a reader of value `index` may show. It must see growth and changes in place, unless the file
        was replaced since. A replacement that only adds bytes cannot be told from growth."""
        first = last = index
        while last < self.newest():
            value = self.values[last + 1]
            if value.in_place:
                first = last + 1
            elif not self.grew(last + 1):
                break
            last += 1
        superseded = last < self.newest()
        return range(index if superseded else first, last + 1)


class Descriptor:
    def __init__(self, mount, mode, file, index):
        self.mount, self.mode, self.file = mount, mode, file
        self.offset = 0
        self.index = index  # The value that it reads.
        self.has_read = False
        self.wants_newest = False  # True after a read that found the end, and after its own write.
        self.is_mapped = False
        self.unlocked = False  # Its process has given up a lock since it wrote.
        self.truncated = index if mode in TRUNCATING else None  # The value that an unsent O_TRUNC removes.
        self.buffer = ()  # Unsent writes: (offset, data).
        self.hidden_name = None  # The name of a new file that is not stored yet.

    def has_unsent(self):
        return self.truncated is not None or bool(self.buffer)


class State:
    def __init__(self, short_writes):
        self.short_writes = short_writes
        self.files = [File(data) for data in START.values()]
        self.names = {name: number for number, name in enumerate(START)}
        self.open = {}  # Descriptors by process.

    def clone(self):
        new = copy.copy(self)
        new.files = [copy.copy(file) for file in self.files]
        new.names = dict(self.names)
        new.open = {process: copy.copy(fd) for process, fd in self.open.items()}
        return new

    def key(self):
        return (tuple(tuple(vars(file).values()) for file in self.files), tuple(sorted(self.names.items())),
                tuple((process, *vars(fd).values()) for process, fd in sorted(self.open.items())))

    def links(self, number):
        return list(self.names.values()).count(number)

    def creator(self, mount: str, name: str) -> Descriptor | None:
        """The descriptor of the new, unstored file that the mount shows under the name."""
        found = [fd for fd in self.open.values() if (fd.mount, fd.hidden_name) == (mount, name)]
        return found[0] if found and name not in self.names else None


# ---- sending what a descriptor has buffered ----

def publish(state, process):
    """The states after a new file got its name. If the name was taken meanwhile, the descriptor refers to that file."""
    state = state.clone()
    fd = state.open[process]
    name, fd.hidden_name = fd.hidden_name, None
    if name is None:
        return [state]
    if name not in state.names:
        state.names[name] = fd.file
        return [state]
    fd.file = state.names[name]
    fd.truncated = 0 if fd.buffer else None  # A bare truncation is older than all contents of that file.
    return [state]


def contents_after(file, fd):
    """The contents that the file may have once the descriptor's changes are stored."""
    def written(data):
        for offset, new in fd.buffer:
            data = overlay(data, offset, new)
        return data

    now = file.values[-1].data
    if fd.truncated is None:
        return {written(now)}
    if all(file.grew(i) or file.values[i].in_place for i in range(fd.truncated + 1, len(file.values))):
        appended = now[len(file.values[fd.truncated].data):]  # "Data that others append meanwhile stays."
        return {written(appended), written("") + appended}
    # "The last one to finish wins", but a bare truncation may count from the time of its open.
    return {written("")} if fd.buffer else {"", now}


def send(state, process):
    """The outcomes of sending the unsent changes of a descriptor."""
    if not state.open[process].has_unsent():
        return [("ok", state.clone())]
    outcomes = []
    for named in publish(state, process):
        fd = named.open[process]
        file = named.files[fd.file]
        for data in contents_after(file, fd):
            new = named.clone()
            sent = new.open[process]
            new.files[fd.file].change(data, fd.mount, fd.truncated is None)
            sent.truncated, sent.buffer = None, ()
            outcomes.append(("ok", new))
    return outcomes


def send_early(state, process):
    """The states after another process's call made the mount send."""
    return [new for _, new in send(state, process)]


def store_new_file(state: State, process: int) -> list[State]:
    """The states after another process has opened a new file. If it is empty, buffered writes will replace it as a whole."""
    states = send_early(state, process)
    if not state.short_writes and not state.open[process].buffer:
        for new in states:
            fd = new.open[process]
            fd.truncated = new.files[fd.file].newest()
    return states


def before_lock(state: State, call: Call) -> list[State]:
    """The last holder's changes are sent. Its own mount may wait with those in place until somebody reads them."""
    states = [state]
    for process, fd in state.open.items():
        if process == call.process or not fd.has_unsent() or fd.truncated is not None and not fd.unlocked:
            continue
        must = fd.unlocked and call.args == ("common",) and (fd.mount != call.mount or fd.truncated is not None)
        states = [new for old in states for new in send_early(old, process)] + ([] if must else states)
    return states


def before(state, call):
    """The states in which the call may begin: it can make its mount send the changes of other processes."""
    if call.verb == "lock":
        return before_lock(state, call)
    states = [state]
    by_name = call.verb in ("open", "stat")
    own = state.open.get(call.process)
    number = state.names.get(call.args[0]) if by_name else own and own.file
    only_looks = call.verb in ("read", "stat", "mmap", "size") or call.verb == "open" and call.args[1] == "read"
    opens_to_read = call.verb == "open" and call.args[1] in READING
    reads = opens_to_read or call.verb == "read" or call.verb == "mmap" and shares_size(state, own)
    for process, fd in state.open.items():
        if process == call.process or fd.mount != call.mount or not fd.has_unsent():
            continue
        if call.verb == "open" and call.args[0] == fd.hidden_name:
            states = [new for old in states for new in store_new_file(old, process)]
            continue
        if fd.truncated is not None and only_looks and not fd.unlocked and not (reads and fd.file == number):
            continue  # Only a reader of the file gets the new value of a writer that pauses.
        must = fd.file == number and (opens_to_read if fd.truncated is not None else by_name or only_looks)
        states = [new for old in states for new in send_early(old, process)] + ([] if must else states)
    return states


# ---- the calls: each gets a state of its own ----

def do_open(state, call, name, mode):
    if name in state.names:
        number = state.names[name]
        state.open[call.process] = Descriptor(call.mount, mode, number, state.files[number].newest())
    elif mode == "create":
        state.files.append(File(""))
        state.open[call.process] = Descriptor(call.mount, mode, len(state.files) - 1, 0)
        state.open[call.process].hidden_name = name
    else:
        return [("ENOENT", state)]
    return [("ok", state)]


def read_value(state, process, index, amount):
    state = state.clone()
    fd = state.open[process]
    offset = 0 if amount == "again" else fd.offset
    data = state.files[fd.file].values[index].data[offset:offset + READ_UNITS[amount]]
    fd.offset, fd.index, fd.has_read, fd.wants_newest = offset + len(data), index, True, not data
    return repr(data), state


def do_read(state, call, amount):
    outcomes = []
    for sent in send_early(state, call.process):
        fd = sent.open[call.process]
        file = sent.files[fd.file]
        newest = file.newest()
        indexes = file.same_version(fd.index)
        replaced_here = [i for i in range(fd.index + 1, newest + 1) if file.values[i].mount == fd.mount and not file.values[i].in_place]
        if fd.mode == "update" and replaced_here:
            indexes = range(replaced_here[-1], newest + 1)
        moves = fd.wants_newest or fd.has_read and (amount == "again" or fd.offset == 0)
        if moves:
            indexes = [*indexes, newest] if fd.is_mapped else [newest]
        elif not fd.has_read:
            indexes = range(indexes[0], newest + 1)
        outcomes += [read_value(sent, call.process, index, amount) for index in indexes]
    return outcomes


def do_lock(state: State, call: Call, name: str) -> list[tuple[str, State]]:
    """The process's own descriptor shows nothing older from now on. All others stay as they are."""
    fd = state.open.get(call.process)
    if fd:
        fd.index, fd.has_read, fd.wants_newest = state.files[fd.file].newest(), False, False
    return [("ok", state)]


def do_unlock(state: State, call: Call) -> list[tuple[str, State]]:
    if call.process in state.open:
        state.open[call.process].unlocked = True
    return [("ok", state)]


def shown_without_read(state: State, fd: Descriptor) -> range:
    """The values that a mapping or a size may be of. The pages of a file with O_RDWR have no version of their own."""
    file = state.files[fd.file]
    same = file.same_version(fd.index)
    return same if fd.has_read and fd.mode == "read" else range(same[0], file.newest() + 1)


def progress(state: State, mount: str, number: int) -> list[int]:
    """The sizes of the new values that are being written to a file on the mount: "its size shows the progress"."""
    return [fd.offset for fd in state.open.values() if (fd.mount, fd.file) == (mount, number) and fd.truncated is not None]


def shares_size(state: State, fd: Descriptor) -> bool:
    """True if the descriptor has no old value to keep apart from that of a writer on its mount."""
    return fd.mode == "update" or not state.files[fd.file].values[fd.index].data


def progress_through(state: State, fd: Descriptor) -> list[int]:
    return progress(state, fd.mount, fd.file) if shares_size(state, fd) else []


def do_mmap(state: State, call: Call) -> list[tuple[str, State]]:
    outcomes = [(repr(""), state)] if 0 in progress_through(state, state.open[call.process]) else []
    for index in shown_without_read(state, state.open[call.process]):
        new = state.clone()
        fd = new.open[call.process]
        if fd.mode == "read":
            fd.index, fd.has_read, fd.is_mapped = index, True, True
        else:
            fd.has_read = False
        outcomes.append((repr(new.files[fd.file].values[index].data), new))
    return outcomes


def do_size(state: State, call: Call) -> list[tuple[str, State]]:
    fd = state.open[call.process]
    sizes = [len(state.files[fd.file].values[index].data) for index in shown_without_read(state, fd)]
    return [(f"size {size}", state) for size in sizes + progress_through(state, fd)]


def do_write(state, call):
    fd = state.open[call.process]
    file = state.files[fd.file]
    data = str(call.process) * WRITE_UNITS[fd.mode]
    if fd.mode == "append":
        file.change(file.values[-1].data + data, fd.mount, True)
        return [("ok", state)]
    if state.short_writes or fd.mode not in IN_PLACE:
        return write_part(state, call, data)
    return [outcome for _, begun in write_part(state, call, data[:1]) for outcome in write_part(begun, call, data[1:])]


def write_part(state: State, call: Call, data: str) -> list[tuple[str, State]]:
    fd = state.open[call.process]
    fd.buffer += ((fd.offset, data),)
    fd.offset += len(data)
    fd.wants_newest = True
    outcomes = send(state, call.process)
    shared = any(other is not fd and (other.mount, other.file) == (fd.mount, fd.file) and other.mode != "read"
                 for other in state.open.values())
    if state.short_writes or shared:
        return outcomes
    return [("ok", state)] + (outcomes if fd.truncated is None else [])  # A write in place may lack a margin.


def do_close(state, call):
    outcomes = send(state, call.process)
    for _, new in outcomes:
        del new.open[call.process]
    return outcomes


def do_stat(state, call, name):
    if creator := state.creator(call.mount, name):
        return [(f"size {creator.offset}, 1 links", state)]
    if name not in state.names:
        return [("ENOENT", state)]
    number = state.names[name]
    sizes = progress(state, call.mount, number)
    if not sizes or any((fd.mount, fd.file) == (call.mount, number) and fd.mode in READING for fd in state.open.values()):
        sizes.append(len(state.files[number].values[-1].data))
    return [(f"size {size}, {state.links(number)} links", state) for size in sizes]


def do_cat(state, call, name):
    if name not in state.names:
        return [("ENOENT", state)]
    number = state.names[name]
    return [(f"{state.files[number].values[-1].data!r}, {state.links(number)} links", state)]


def do_unlink(state, call, name):
    if name not in state.names:
        return [("ENOENT", state)]
    del state.names[name]
    return [("ok", state)]


def do_link(state, call, name, new_name):
    if state.creator(call.mount, name):  # The link succeeds only in the states in which the file was sent.
        return [("EEXIST", state)] if new_name in state.names else []
    if name not in state.names:
        return [("ENOENT", state)]
    if new_name in state.names:
        return [("EEXIST", state)]
    if FAR_NAME in (name, new_name):
        return [("EXDEV", state)]
    state.names[new_name] = state.names[name]
    return [("ok", state)]


def do_rename(state, call, name, new_name):
    if name not in state.names:
        return [("ENOENT", state)]
    number = state.names[name]
    if state.names.get(new_name) == number:
        return [("ok", state)]
    if FAR_NAME in (name, new_name) and state.links(number) > 1:
        return [("EXDEV", state)]
    state.names[new_name] = state.names.pop(name)
    return [("ok", state)]


VERBS = {"open": do_open, "read": do_read, "write": do_write, "close": do_close, "stat": do_stat, "cat": do_cat,
         "unlink": do_unlink, "link": do_link, "rename": do_rename, "lock": do_lock, "unlock": do_unlock,
         "mmap": do_mmap, "size": do_size}


def allowed(states, call):
    """Maps each result that the call may give in one of the states to the states that follow."""
    results = {}
    for state in states:
        for start in before(state, call):
            for result, new in VERBS[call.verb](start.clone(), call, *call.args):
                results.setdefault(result, {})[new.key()] = new
    return {result: list(by_key.values()) for result, by_key in results.items()}
