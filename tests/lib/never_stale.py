"""One round of never-stale.sh:  never_stale.py ORACLE WRITER READER… [--victim READER]      (all are mount points)

A round makes every kind of change once, each in a scene of its own. The scenes are new, because a file that has just
been recalled is not cached. The same changes on ORACLE, which has no cache, give the right answers in each state.

A scene's state is the number of its changes. Shared memory has the newest state that was begun, that was acknowledged,
and that any reader has seen. No read may show an older state than was acknowledged or seen before the read began.

The round prints "warm" when all readers have read everything, and "changed" after the changes. Each time it then waits
for a line of input. In between the victim may be frozen, cut off or killed. SCENES=N picks N scenes at random,
PART=I/N the Ith of N parts, and READ=NAME the scenes that have that kind of read."""
import argparse, ctypes, errno, mmap, os, pickle, random, signal, stat, sys, threading, traceback

libc = ctypes.CDLL(None, use_errno=True)
AT_FDCWD, RENAME_EXCHANGE, PR_SET_PDEATHSIG = -100, 2, 1
LONG_AGO = 1000
LARGE = bytes(range(256)) * 300  # More than one row of the store, and many pages of the cache.


# ---- changes ----

def put(path, data, flags=os.O_CREAT | os.O_TRUNC, offset=0):
    fd = os.open(path, os.O_WRONLY | flags, 0o644)
    os.pwrite(fd, data, offset)
    os.close(fd)


def append(path): put(path, b"more", os.O_APPEND)
def patch(path): put(path, b"XY", 0, 2)
def patch_far(path): put(path, b"XY", 0, 70000)
def overwrite(path): put(path, b"other")
def create(path): put(path, b"new", os.O_CREAT)
def create_exclusive(path): os.close(os.open(path, os.O_CREAT | os.O_EXCL, 0o644))
def truncate(path): os.truncate(path, 2)
def chmod(path): os.chmod(path, 0o700)
def chown(path): os.chown(path, 7, 8)
def utime(path): os.utime(path, (5, 5))
def set_xattr(path): os.setxattr(path, "user.x", b"new")
def remove_xattr(path): os.removexattr(path, "user.x")
def symlink(path): os.symlink("new target", path)


def mkdir_on_another_mount(path):
    os.mkdir(f"{args.oracle}/{os.path.basename(path)}")


def move(source, target):
    """A file goes to another shard. Its new name appears a moment before the old one disappears (rgkvfs(8))."""
    os.rename(source, target)


def exchange(a, b):
    if libc.renameat2(AT_FDCWD, a.encode(), AT_FDCWD, b.encode(), RENAME_EXCHANGE):
        raise OSError(ctypes.get_errno(), f"exchange {a}")


# The writer's own mount shows these before the cluster has them, in a way that the close-to-open rule allows.
BUFFERED = append, patch, patch_far, overwrite, create, truncate
# After these, a file that is open for reading keeps the size and times of its version (rgkv-calls(7)).
REPLACING = overwrite, truncate, patch_far

# A scene is: the files that exist, the names that are read besides, and its changes. "d/" is a directory, "f=g" a hard
# link and "s@" a symlink; a file named "large" is large, and "huge" exceeds a quarter of the cache. Top-level names get
# a prefix; most are in different shards. A name with "*" is read only through descriptors that stay open, because a walk
# of its path would refresh its attributes.
SCENES = [
    ("t/f", "", (overwrite, "t/f"), (append, "t/f")),
    ("t/f", "", (append, "t/f"), (patch, "t/f")),
    ("t/f", "", (patch, "t/f"), (truncate, "t/f")),
    ("t/large", "", (patch_far, "t/large"), (append, "t/large")),
    ("t/large", "", (truncate, "t/large")),
    ("t/huge", "", (patch_far, "t/huge"), (truncate, "t/huge")),
    ("t/f", "", (chmod, "t/f"), (utime, "t/f")),
    ("t/f", "", (chown, "t/f")),
    ("t/d/", "", (utime, "t/d"), (chmod, "t")),
    ("t/f", "", (set_xattr, "t/f"), (remove_xattr, "t/f")),
    ("t/f", "", (remove_xattr, "t/f")),
    ("t/d/", "", (set_xattr, "t/d")),
    ("t/", "t/f", (create, "t/f"), (os.unlink, "t/f")),
    ("t/g", "t/f", (create_exclusive, "t/f")),
    ("t/f", "", (os.unlink, "t/f"), (create, "t/f")),
    ("t/", "t/d t/d/f", (os.mkdir, "t/d"), (create, "t/d/f")),
    ("t/d/", "", (os.rmdir, "t/d")),
    ("t/", "t/s", (symlink, "t/s")),
    ("t/s@", "", (os.unlink, "t/s"), (symlink, "t/s")),
    ("t/f", "t/g", (os.rename, "t/f", "t/g")),
    ("t/f t/g", "", (os.rename, "t/f", "t/g")),
    ("t/d/f t/e/", "t/e/f", (os.rename, "t/d/f", "t/e/f")),
    ("t/d/f t/e/", "t/e/d/f", (os.rename, "t/d", "t/e/d"), (append, "t/e/d/f")),
    ("t/f u/", "u/f", (move, "t/f", "u/f"), (append, "u/f")),
    ("t/f u/g", "", (move, "t/f", "u/g")),
    ("t/f t/d/g", "", (exchange, "t/f", "t/d/g")),
    ("t/d/f t/e/g", "t/e/f", (exchange, "t/d", "t/e")),
    ("t/f t/d/", "t/d/g", (os.link, "t/f", "t/d/g"), (append, "t/d/g")),
    ("t/f t/d/g=t/f", "", (patch, "t/d/g")),
    ("t/f t/d/g=t/f", "", (os.unlink, "t/d/g"), (chmod, "t/f")),
    ("t/f t/g=t/f t/h", "", (os.rename, "t/h", "t/g")),
    ("", "f", (create, "f"), (os.unlink, "f")),
    ("f", "", (overwrite, "f")),
    ("f", "g", (move, "f", "g")),
    ("f t/", "t/f", (move, "f", "t/f")),
    ("", "t t/f", (os.mkdir, "t"), (create, "t/f")),
    ("t/", "", (os.rmdir, "t")),
    ("t/f", "u u/f", (os.rename, "t", "u"), (append, "u/f")),
    ("t/", "u", (os.rename, "t", "u"), (os.rmdir, "u"), (mkdir_on_another_mount, "u")),
    ("t/", "u v", (os.rename, "t", "u"), (os.rename, "u", "v"), (mkdir_on_another_mount, "u")),
    ("t/f", "*t/f", (append, "t/f"), (chmod, "t/f")),
    ("t/f", "*t/f", (utime, "t/f"), (append, "t/f")),
    ("t/f", "*t/f", (overwrite, "t/f"), (utime, "t/f")),
    ("t/large", "*t/large", (truncate, "t/large"), (patch_far, "t/large")),
    ("t/large", "*t/large", (utime, "t/large"), (patch_far, "t/large")),
    ("t/f", "*t/f", (chown, "t/f"), (os.link, "t/f", "t/g")),
    ("t/f t/g=t/f", "*t/f", (os.unlink, "t/g"), (append, "t/f")),
    ("t/f", "*t/f", (os.rename, "t/f", "t/g"), (append, "t/g")),
    ("t/d/", "*t/d", (chmod, "t/d"), (create, "t/d/f")),
    ("t/d/f", "*t/d", (os.unlink, "t/d/f"), (chown, "t/d")),
    ("t/d/ t/e/", "*t/d", (os.rename, "t/d", "t/e/d"), (utime, "t/e/d")),
]


# ---- reads ----

def summary(s):
    """Times count only as far as they are the same in every copy of a scene."""
    size = 0 if stat.S_ISDIR(s.st_mode) else s.st_size
    return oct(s.st_mode), s.st_nlink, s.st_uid, s.st_gid, size, min(int(s.st_mtime), LONG_AGO + 1)


def attributes(path): return summary(os.lstat(path))


def contents(path):
    """A directory's are its names, and a symlink's its target."""
    try: fd = os.open(path, os.O_RDONLY | os.O_NOFOLLOW)
    except OSError as e:
        if e.errno == errno.ELOOP: return os.readlink(path)
        raise
    try:
        if stat.S_ISDIR(os.fstat(fd).st_mode): return sorted(os.listdir(fd))
        data = os.read(fd, 1 << 17)
        return len(data), data[:20], data[70000:70010], data[-10:]
    finally: os.close(fd)


def xattr(path): return os.getxattr(path, "user.x", follow_symlinks=False)
def has_xattr(path): return "user.x" in os.listxattr(path, follow_symlinks=False)


# These read through a descriptor, which is opened with the flags in HELD.
def fstat(fd): return summary(os.fstat(fd))
def fstat_of_o_path(fd): return summary(os.fstat(fd))
def stat_of_dot(fd): return summary(os.stat(".", dir_fd=fd))
def seek_end(fd): return os.lseek(fd, 0, os.SEEK_END)
def far_bytes(fd): return os.pread(fd, len(LARGE), 0)[70000:70002]  # A local read if the file exceeds the cache.


HELD = {fstat: os.O_RDONLY, fstat_of_o_path: os.O_PATH, stat_of_dot: os.O_PATH, seek_end: os.O_RDONLY,
        far_bytes: os.O_RDWR}


def answer_of(read, target):
    try: return read(target)
    except OSError as e: return errno.errorcode[e.errno]


class Scene:
    def __init__(self, number, prefix):
        existing, absent, *self.changes = SCENES[number]
        self.number, self.prefix, self.existing = number, f"{prefix}.{number}.", existing.split()
        names = {word.split("=")[0].rstrip("/@").lstrip("*") for word in self.existing + absent.split()}
        self.names = sorted({"/".join(name.split("/")[:depth]) for name in names for depth in (1, 2, 3, 4)})
        self.reads = [(read, name) for name in self.names for read in (attributes, contents, xattr, has_xattr)]
        if absent.startswith("*"):
            name = absent[1:]
            reads = fstat, fstat_of_o_path, stat_of_dot if name.endswith("/d") else seek_end
            replaces = any(action in REPLACING for action, *_ in self.changes)
            self.reads = [(read, name) for read in reads if HELD[read] == os.O_PATH or not replaces]
            if [action for action, *_ in self.changes] == [utime, patch_far]: self.reads.append((far_bytes, name))
        self.descriptors = {}
        self.states = mmap.mmap(-1, 3)

    BEGUN, ACKNOWLEDGED, SEEN = range(3)

    def path(self, mount, name):
        return f"{mount}/{self.prefix}{name}"

    def hold(self, mount):
        self.descriptors |= {(mount, read): os.open(self.path(mount, name), HELD[read])
                             for read, name in self.reads if read in HELD}

    def answer(self, mount, read, name):
        return answer_of(read, self.descriptors[mount, read] if read in HELD else self.path(mount, name))

    def build(self, mount):
        for word in self.existing:
            name, _, original = word.partition("=")
            path = self.path(mount, name.rstrip("@"))
            os.makedirs(os.path.dirname(path), exist_ok=True)
            if original: os.link(self.path(mount, original), path)
            elif name.endswith("@"): os.symlink("target", path)
            elif not name.endswith("/"):
                put(path, LARGE if name.endswith(("large", "huge")) else name.encode() + b" at first")
                if name.endswith("huge"): os.truncate(path, 40 << 20)
                os.setxattr(path, "user.x", name.encode())
        for path in (self.path(mount, name) for name in self.names):
            if os.path.lexists(path): os.utime(path, (LONG_AGO, LONG_AGO), follow_symlinks=False)

    def change(self, mount, index):
        action, *names = self.changes[index]
        self.states[self.BEGUN] = index + 1
        action(*(self.path(mount, name) for name in names))
        self.states[self.ACKNOWLEDGED] = index + 1

    def right_answers(self, mount):
        """For each state, the answer of each read."""
        self.build(mount)
        self.hold(mount)
        answers = []
        for state in range(len(self.changes) + 1):
            if state: self.change(mount, state - 1)
            answers.append([self.answer(mount, read, name) for read, name in self.reads])
            may_be_same = not state or (self.descriptors and self.changes[state - 1][0] == os.rename)
            assert may_be_same or answers[-1] != answers[-2], f"no read notices a change of scene {self.number}"
        return answers

    def check(self, mount, index):
        read, name = self.reads[index]
        acknowledged, seen = self.states[self.ACKNOWLEDGED], self.states[self.SEEN]
        answer = self.answer(mount, read, name)
        begun = self.states[self.BEGUN]
        if mount == args.victim and answer in ("ENOTCONN", "ECONNABORTED"): raise ConnectionError
        overlapping = self.changes[acknowledged:begun]
        buffered = mount == args.writer and any(action in BUFFERED for action, *_ in overlapping)
        leaving = any(action == move and source.startswith(name) for action, source, *_ in overlapping)
        oldest = acknowledged if buffered or leaving else max(acknowledged, seen)
        fitting = [state for state in range(begun + 1) if RIGHT[self.number][state][index] == answer]
        if not fitting and overlapping: return  # A read of several system calls has met the change half-way.
        if not fitting or fitting[-1] < oldest:
            changes = [(action.__name__, *names) for action, *names in self.changes]
            report(f"STALE: {read.__name__} of {self.path(mount, name)} is {answer}, "
                   f"not {RIGHT[self.number][oldest][index]}; acknowledged {acknowledged}, seen {seen} of {changes}")
        elif fitting[0] > oldest and not buffered:
            self.states[self.SEEN] = fitting[0]  # A race may lower it, which only weakens a later check.

    def check_all(self, mount):
        for index in range(len(self.reads)): self.check(mount, index)


# ---- the round ----

shared = mmap.mmap(-1, 2)
FAILED, CURRENT, NONE_LEFT = 0, 1, 255


def report(text):
    shared[FAILED] = 1
    os.write(2, f"{text}\n".encode())


def guarded(function, *arguments):
    try: function(*arguments)
    except ConnectionError: pass  # The victim was killed.
    except BaseException: report(traceback.format_exc())


def race(mount):
    while (current := shared[CURRENT]) != NONE_LEFT:
        scenes[current].check(mount, random.randrange(len(scenes[current].reads)))


def start_racer(mount):
    if pid := os.fork(): return pid
    libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    guarded(race, mount)
    os._exit(0)


def load_right_answers():
    """The first round leaves them beside the mount point."""
    path = f"{args.oracle}.answers"
    if not os.path.exists(path):
        answers = [Scene(number, "oracle").right_answers(args.oracle) for number in range(len(SCENES))]
        with open(path, "wb") as out: pickle.dump(answers, out)
    with open(path, "rb") as answers: return pickle.load(answers)


def pause(word):
    print(word, flush=True)
    if not sys.stdin.readline(): sys.exit(1)


def start_checks_of_victim(scene):
    """A frozen mount blocks each thread, unless its kernel still answers."""
    threads = [threading.Thread(target=guarded, args=(scene.check, args.victim, index), daemon=True)
               for index, (read, _) in enumerate(scene.reads) if read in (attributes, contents, *HELD)]
    for thread in threads: thread.start()
    return threads


def change_all():
    threads = []
    for shared[CURRENT], scene in enumerate(scenes):
        for index in range(len(scene.changes)):
            for mount in args.readers: scene.check_all(mount)  # Kernel timeouts are short.
            scene.change(args.writer, index)
            if args.victim: threads += start_checks_of_victim(scene)
            for mount in random.sample(args.readers, len(args.readers)): scene.check_all(mount)
    shared[CURRENT] = NONE_LEFT
    return threads


parser = argparse.ArgumentParser()
parser.add_argument("oracle")
parser.add_argument("writer")
parser.add_argument("readers", nargs="+")
parser.add_argument("--victim")
args = parser.parse_args()
everyone = args.readers + [args.victim] * bool(args.victim)

RIGHT = load_right_answers()
part, parts = map(int, os.environ.get("PART", "1/1").split("/"))
scenes = [Scene(number, f"r{os.getpid()}") for number in range(part - 1, len(SCENES), parts)]
if name := os.environ.get("READ"): scenes = [s for s in scenes if any(read.__name__ == name for read, _ in s.reads)]
scenes = random.sample(scenes, int(os.environ.get("SCENES") or len(scenes)))
for scene in scenes: scene.build(args.writer)
for scene in reversed(scenes):
    for mount in everyone:
        scene.hold(mount)
        scene.check_all(mount)
racers = [start_racer(mount) for mount in everyone]
pause("warm")
threads = change_all()
pause("changed")
for thread in threads: thread.join()
for pid in racers: os.waitpid(pid, 0)
for scene in scenes:
    for mount in everyone: guarded(scene.check_all, mount)
sys.exit(shared[FAILED])
