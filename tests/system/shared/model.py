"""Does the same random operations to two mounts and to a model of the file system (model_tree.py).

    model.py DIRECTORY_A DIRECTORY_B KEY_SHARD NSHARDS SEED N [ONLY]

The two directories are one empty directory of the cluster, seen through two mounts. NSHARDS is 0 if it is not the cluster's root.
Results and errnos must be equal. The first difference ends the run and prints the last operations; the seed repeats them.
ONLY stops after that many operations and leaves the tree as it is.

Files, directories and the working directory stay open while the other mount renames and links them. No two calls run at once,
so the model never allows ESTALE. The other mount never removes the last name of an open file: orders.py tests that.
The model has no clock, so the mounts' idle timer must be held (hold_timers in lib.sh)."""
import ctypes, errno, os, random, re, stat, subprocess, sys, time

sys.dont_write_bytecode = True
from model_tree import EXCHANGE, NOREPLACE, VALUE_MAX, Fails, Handle, Model

AT_FDCWD = -100
PATH_BYTES_MAX = 3000                            # Renames can make longer paths, which the kernel may refuse.
FOREIGN = ("box", ".rgkvfs-keys")                # model.sh keeps these names in the cluster's root.
libc = ctypes.CDLL(None, use_errno=True)

KINDS = {stat.S_IFREG: "f", stat.S_IFDIR: "d", stat.S_IFLNK: "l"}
def cut(text): return text if len(text) < 60 else f"{text[:40]}…({len(text)})"

class Real:
    """The operations of Model, on the mounts."""
    def __init__(self, mounts):
        self.mounts = mounts
        self.base = None                         # The open directory where paths start: (its path in the model, its prefix).
    def path(self, mount, path):
        if not self.base: return f"{self.mounts[mount]}/{path}"
        directory, prefix = self.base
        return prefix + (path[len(directory) + 1:] or ".")
    def with_file(self, mount, path, flags, mode, todo):
        fd = os.open(self.path(mount, path), flags, mode)
        try: result = todo(fd)
        except OSError:
            try: os.close(fd)
            except OSError: pass
            raise
        os.close(fd)
        return result

    def mkdir(self, m, path, mode): os.mkdir(self.path(m, path), mode)
    def symlink(self, m, path, target): os.symlink(target, self.path(m, path))
    def mkfifo(self, m, path):
        os.mkfifo(self.path(m, path), 0o640)
        mode = os.lstat(f"{self.mounts[1 - m]}/{path}").st_mode
        os.unlink(self.path(m, path))
        return stat.S_ISFIFO(mode), stat.S_IMODE(mode)
    def link(self, m, path, path2): os.link(self.path(m, path), self.path(m, path2), follow_symlinks=False)
    def readlink(self, m, path): return os.readlink(self.path(m, path))
    def unlink(self, m, path): os.unlink(self.path(m, path))
    def rmdir(self, m, path): os.rmdir(self.path(m, path))
    def rename(self, m, path, path2, flags):
        a, b = (os.fsencode(self.path(m, p)) for p in (path, path2))
        if libc.renameat2(AT_FDCWD, a, AT_FDCWD, b, flags): raise OSError(ctypes.get_errno(), "renameat2")
    def listdir(self, m, path):
        with os.scandir(self.path(m, path)) as entries:
            return sorted((e.name, "l" if e.is_symlink() else "d" if e.is_dir(follow_symlinks=False) else "f", e.inode())
                          for e in entries if e.name not in FOREIGN)
    def stat(self, m, path):
        s = os.lstat(self.path(m, path))
        return KINDS[stat.S_IFMT(s.st_mode)], stat.S_IMODE(s.st_mode), s.st_uid, s.st_gid, s.st_size, s.st_mtime_ns, s.st_nlink, s.st_ino
    def chmod(self, m, path, mode): os.chmod(self.path(m, path), mode)
    def chown(self, m, path, uid, gid): os.lchown(self.path(m, path), uid, gid)
    def utime(self, m, path, ns): os.utime(self.path(m, path), ns=(ns, ns))
    def setxattr(self, m, path, name, value, flags): os.setxattr(self.path(m, path), name, value, flags)
    def getxattr(self, m, path, name): return os.getxattr(self.path(m, path), name)
    def listxattr(self, m, path): return sorted(os.listxattr(self.path(m, path)))
    def removexattr(self, m, path, name): os.removexattr(self.path(m, path), name)

    def get(self, m, path):
        with open(self.path(m, path), "rb", buffering=0) as f: return f.readall()
    def put(self, m, path, data, mode, excl):
        flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC | (os.O_EXCL if excl else 0)
        self.with_file(m, path, flags, mode, lambda fd: self.write_all(fd, data))
    def copy(self, m, path, path2, mode):        # as cp does
        source = os.open(self.path(m, path), os.O_RDONLY)
        try:
            if stat.S_ISDIR(os.fstat(source).st_mode): raise OSError(errno.EISDIR, path)
            self.with_file(m, path2, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode, lambda fd: self.copy_all(source, fd))
        finally: os.close(source)
    def copy_all(self, source, fd):
        while os.copy_file_range(source, fd, 1 << 30): pass
    def append(self, m, path, data):
        self.with_file(m, path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644, lambda fd: self.write_all(fd, data))
    def patch(self, m, path, at, data): self.with_file(m, path, os.O_WRONLY, 0, lambda fd: os.pwrite(fd, data, at))
    def truncate(self, m, path, size): os.truncate(self.path(m, path), size)
    def write_all(self, fd, data):
        while data: data = data[os.write(fd, data):]

class Driver:
    def __init__(self, mounts, model, seed):
        self.random = random.Random(seed)
        self.real, self.model = Real(mounts), model
        self.blob = self.random.randbytes(4 << 20)
        self.open = []                           # (fd, handle, path when it was opened)
        self.directories = []                    # Open directories: (mount, node, fd). The working directory has no fd.
        self.trace, self.done, self.counts, self.errors = [], 0, {}, {}
        self.numbered = {}                       # number: the inode that was first seen with it

    # ---- choosing ----

    def name(self, depth): return self.random.choice(NAMES[:6 if depth else 8])
    def path(self):
        """Any name, or one in a directory that is there: else most of them would be below files."""
        if self.random.random() < 0.6:
            node, path = self.model.root, ""
            if self.directories and self.random.random() < 0.3:
                node = self.random.choice(self.directories)[1]
                path = self.model.path_of(node)
                if self.random.random() < 0.2: return path
            while True:
                name = self.random.choice(sorted(node.children)) if node.children and self.random.random() < 0.6 else self.name(path.count("/") + bool(path))
                path = f"{path}/{name}".lstrip("/")
                node = node.children.get(name)
                if not node or node.kind != "d" or path.count("/") >= 3 or self.random.random() < 0.2: return path
        depth = self.random.choices((1, 2, 3, 4), (30, 50, 15, 5))[0]
        if self.random.random() < 0.01: return "/".join(self.name(i) for i in range(depth - 1)) + ("/" if depth > 1 else "") + self.random.choice(ODD)
        return "/".join(self.name(i) for i in range(depth))
    def busy_path(self):
        """Often the path of something that is open, or of a directory above it."""
        nodes = [h.node for _, h, _ in self.open] + [node for _, node, _ in self.directories]
        path = nodes and self.random.random() < 0.5 and self.model.path_of(self.random.choice(nodes))
        if not path or len(os.fsencode(path)) > PATH_BYTES_MAX: return self.path()
        return path if self.random.random() < 0.7 else os.path.dirname(path) or path
    def path_near(self, path):
        """Often a name in the same directory: most other links are refused."""
        if self.random.random() < 0.4: return self.path()
        return os.path.join(os.path.dirname(path), self.name(path.count("/")))
    def size(self):
        return self.random.choice((0, 1, 5, 100, 511, 4095, 4096, 4097, 8192, 5000, 65535, 65536, 65537, 100000)
                                  if self.random.random() < 0.98 else ((1 << 20) - 1, 1 << 20, (1 << 20) + 1, 3 << 20))
    def data(self, size=None):
        size = self.size() if size is None else size
        at = self.random.randrange(len(self.blob) - size)
        return self.blob[at:at + size]
    def offset(self): return self.random.choice((0, 0, 1, 100, 4000, 4096, 65536, 70000, 131072, self.random.randrange(200000)))
    def mode(self): return self.random.choice((0o644, 0o600, 0o755, 0o000, 0o777, 0o4755, 0o2755, 0o2644, 0o6711))

    # ---- comparing ----

    def fail(self, what):
        names = set(re.findall("'[^'…]+['…]", self.trace[-1])) # and what was done to the same names before; long ones are cut
        print(*(t for t in self.trace[-3000:-25] if any(n in t for n in names)), "…", *self.trace[-25:], sep="\n")
        print(f"{what}\nafter {self.done} operations")
        sys.exit(1)

    def errno_of(self, todo):
        try: return todo(), "ok"
        except OSError as e: return None, errno.errorcode.get(e.errno, str(e.errno))
        except Fails as e: return None, e.name

    def start_in_open_directory(self, mount, op, paths):
        """Mostly makes the paths relative, if they lie in a directory that is open on the mount. Returns words for the trace."""
        for on, node, fd in self.random.sample(self.directories, len(self.directories)):
            directory = self.model.path_of(node)
            inside = all(path.startswith(directory + "/") or path == directory and op in ON_DOT for path in paths)
            if on == mount and inside and self.random.random() < 0.8:
                self.real.base = directory, "./" if fd is None else f"/proc/self/fd/{fd}/"
                self.counts["relative"] = self.counts.get("relative", 0) + 1
                return f" (from {'the working directory' if fd is None else f'fd {fd}'}, {cut(repr(directory))})"
        return ""

    def both(self, op, *args, mount=None):
        if mount is None: mount = self.random.randrange(2)
        start = self.start_in_open_directory(mount, op, args[:2 if op in ("copy", "link", "rename") else 1])
        words = (f"{len(a)} bytes" if isinstance(a, bytes) else cut(repr(a)) for a in args)
        wanted, wanted_errno = self.errno_of(lambda: getattr(self.model, op)(mount, *args))
        got, got_errno = self.errno_of(lambda: getattr(self.real, op)(mount, *args))
        self.real.base = None
        self.trace.append(f"{self.done} {'ab'[mount]} {op} {' '.join(words)}{start}: {got_errno}")
        self.compare(op, wanted, wanted_errno, got, got_errno)

    def compare(self, op, wanted, wanted_errno, got, got_errno):
        self.counts[op] = self.counts.get(op, 0) + 1
        self.errors[wanted_errno] = self.errors.get(wanted_errno, 0) + 1
        if wanted_errno != got_errno: self.fail(f"{op}: {got_errno}, the model says {wanted_errno}")
        if op == "listdir" and wanted and got:
            if [w[:2] for w in wanted] == [g[:2] for g in got]:
                for w, g in zip(wanted, got): self.same_inode(w[2], g[2])
            wanted, got = [w[:2] for w in wanted], [g[:2] for g in got]
        if op == "stat" and wanted and got:
            self.same_inode(wanted[-1], got[-1])
            wanted, got = wanted[:-1], got[:-1]
            if wanted[0] == "d": got = got[:4] + (0,) + got[5:]
            if wanted[5] is None: got = got[:5] + (None,) + got[6:]
        if wanted != got: self.fail(f"{op}: {cut(repr(got))}, the model says {cut(repr(wanted))}{self.where(wanted, got)}")

    def same_inode(self, node, number):
        """A node has one number on both mounts, whatever its name, and no other node ever has it."""
        if node.number is None: node.number = number
        if node.number != number: self.fail(f"inode {number}; it was {node.number}")
        if self.numbered.setdefault(number, node) is not node: self.fail(f"inode {number} was another file's")

    def where(self, wanted, got):
        if not isinstance(wanted, bytes) or not isinstance(got, bytes): return ""
        at = next((i for i, (x, y) in enumerate(zip(wanted, got)) if x != y), min(len(wanted), len(got)))
        return f"; {len(got)} and {len(wanted)} bytes, different from {at}"

    # ---- one operation ----

    def step(self):
        Model.operations = self.done = self.done + 1
        now = time.monotonic()
        for entry in list(self.open):            # The store forgets an old version after a minute.
            fd, h, path = entry
            if h.staged() and self.done - h.wrote_at > 20: self.fsync(entry)
            if self.done - h.opened_at > 1000 or now - h.opened > 20: self.close(entry)
        for entry in list(self.directories):
            path = self.model.path_of(entry[1])
            if not path or len(os.fsencode(path)) > PATH_BYTES_MAX: self.leave(entry)
        op = self.random.choices(OPS, WEIGHTS)[0]
        getattr(self, "do_" + op)()

    def do_put(self): self.both("put", self.path(), self.data(), self.mode(), self.random.random() < 0.3)
    def do_copy(self):
        path, path2 = self.path(), self.path()
        if self.model.maybe(path) is not self.model.maybe(path2): self.both("copy", path, path2, self.mode())
    def do_append(self): self.both("append", self.path(), self.data(min(self.size(), 70000)))
    def do_patch(self): self.both("patch", self.path(), self.offset() if self.random.random() < 0.98 else VALUE_MAX, self.data(min(self.size(), 100000) or 1))
    def do_truncate(self): self.both("truncate", self.path(), self.random.choice((0, 1, 4096, 5000, 65536, 100000, VALUE_MAX + 1)))
    def do_get(self): self.both("get", self.path())
    def do_stat(self): self.both("stat", self.path())
    def do_mkdir(self): self.both("mkdir", self.path(), self.random.choice((0o755, 0o700, 0o777)))
    def do_symlink(self): self.both("symlink", self.path(), "nowhere/" + "x" * self.random.choice((1, 50, 200)))
    def do_readlink(self): self.both("readlink", self.path())
    def do_mkfifo(self): self.both("mkfifo", self.path())
    def do_link(self):
        path = self.busy_path()
        self.both("link", path, self.path_near(path))
    def do_listdir(self): self.both("listdir", self.path() if self.random.random() < 0.9 else "")
    def do_chmod(self): self.both("chmod", self.path(), self.mode())
    def do_chown(self): self.both("chown", self.path(), self.random.choice((-1, 0, 1000)), self.random.choice((-1, 0, 1000)))
    def do_utime(self): self.both("utime", self.path(), self.random.randrange(1 << 60))
    def xattr(self): return self.random.choice(("user.a", "user.b", "user.long" + "n" * 200, "user.rgkv.mine", "trusted.x", "security.x"))
    def do_setxattr(self):
        size = self.random.choice((0, 1, 100, 3000))
        self.both("setxattr", self.path(), self.xattr(), self.data(size), self.random.choice((0, 0, os.XATTR_CREATE, os.XATTR_REPLACE)))
    def do_getxattr(self): self.both("getxattr", self.path(), self.xattr())
    def do_listxattr(self): self.both("listxattr", self.path())
    def do_removexattr(self): self.both("removexattr", self.path(), self.xattr())

    def remover(self, path):
        """The mount that may remove a name: the last name of an open file is left to the mount that has it open."""
        node = self.model.maybe(path)
        return next((h.mount for h in node.handles), None) if node and node.names == 1 else None
    def do_unlink(self):
        path = self.path()
        self.both("unlink", path, mount=self.remover(path))
    def do_rmdir(self): self.both("rmdir", self.path())
    def do_rename(self):
        path = self.busy_path()
        path2, flags = self.path_near(path) if self.random.random() < 0.4 else self.path(), self.random.choice((0, 0, 0, NOREPLACE, EXCHANGE))
        node = self.model.maybe(path)
        for entry in self.open:                  # The manual does not say whether a move to another shard sends the buffer.
            if entry[1].node is node and entry[1].staged() and self.model.home(path) != self.model.home(path2): self.fsync(entry)
        self.both("rename", path, path2, flags, mount=None if flags else self.remover(path2))

    # ---- open directories ----

    def do_enter(self):
        path, mount, how = self.path(), self.random.randrange(2), self.random.choice(("chdir", "opendir", "O_PATH"))
        node = self.model.maybe(path)
        if not node or node.kind != "d": return
        for entry in list(self.directories):
            if entry[2] is None and how == "chdir": self.leave(entry)
        if len(self.directories) >= 5: self.leave(self.directories[0])
        real = self.real.path(mount, path)
        fd, got = self.errno_of(lambda: os.chdir(real) if how == "chdir" else os.open(real, os.O_PATH if how == "O_PATH" else os.O_DIRECTORY))
        self.trace.append(f"{self.done} {'ab'[mount]} {how} {cut(repr(path))}: {got if fd is None else f'fd {fd}'}")
        self.compare("enter", None, "ok", None, got)
        self.directories.append((mount, node, fd))

    def leave(self, entry):
        self.directories.remove(entry)
        if entry[2] is None: os.chdir("/")
        else: os.close(entry[2])

    # ---- open files: at most one for each file ----

    def do_open(self):
        if len(self.open) >= 6: return
        path, mount = self.path(), self.random.randrange(2)
        node = self.model.maybe(path)
        if node and node.handles: return
        flags = self.random.choice((os.O_RDONLY, os.O_WRONLY, os.O_RDWR, os.O_RDWR)) | self.random.choice((0, 0, os.O_APPEND, os.O_TRUNC))
        if flags & os.O_ACCMODE == os.O_RDONLY: flags &= ~(os.O_TRUNC | os.O_APPEND)
        if node and node.kind == "d" and flags & os.O_ACCMODE == os.O_RDONLY: return
        start = self.start_in_open_directory(mount, "open", [path])
        h, wanted = self.errno_of(lambda: self.model.open(mount, path, flags))
        fd, got = self.errno_of(lambda: os.open(self.real.path(mount, path), flags))
        self.real.base = None
        self.trace.append(f"{self.done} {'ab'[mount]} open {cut(repr(path))} {flags:o}{start}: {got if fd is None else f'fd {fd}'}")
        self.compare("open", None, wanted, None, got)
        if h: self.open.append((fd, h, path))

    def pick(self, want):
        fits = [e for e in self.open if want(e[1])]
        return self.random.choice(fits) if fits else None
    def note(self, entry, text):
        fd, h, path = entry
        self.trace.append(f"{self.done} {'ab'[h.mount]} fd {fd} ({cut(repr(path))}, now {cut(repr(self.model.path_of(h.node)))}) {text}")

    def commits(self, h):
        with open(self.real.mounts[h.mount].removesuffix("/box") + "/.ctrl/mount/stats") as stats:
            return re.search(r"^commits (\d+)", stats.read(), re.M)[1]

    def do_write(self):
        entry = self.pick(Handle.writes)
        if not entry: return
        fd, h, _ = entry
        data, at = self.data(self.random.choice((1, 100, 4095, 4096, 8192, 65536, 100000))), self.offset()
        self.note(entry, f"pwrite {len(data)} at {at}")
        wanted, wanted_errno = self.errno_of(lambda: self.model.write(h, data, at))
        commits = self.commits(h)
        got, got_errno = self.errno_of(lambda: os.pwrite(fd, data, at))
        if not h.whole and self.commits(h) != commits: h.commit()  # Without a recent margin, a write in place is sent at once.
        self.compare("write", wanted, wanted_errno, got, got_errno)

    def do_read(self):
        entry = self.pick(Handle.reads)
        if not entry: return
        fd, h, _ = entry
        at = self.random.choice((h.next or 0, h.next or 0, 0, self.offset()))
        n = self.random.choice((1, 100, 4096, 65536, 200000))
        self.note(entry, f"pread {n} at {at}")
        answers = self.model.read(h, at, n)
        got, got_errno = self.errno_of(lambda: os.pread(fd, n, at))
        self.compare("read", got if got in answers else next(iter(answers)), "ok", got, got_errno)
        h.has_read(at, got, answers[got])

    def do_ftruncate(self):
        entry = self.pick(Handle.writes)
        if not entry: return
        fd, h, _ = entry
        size = self.random.choice((0, 1, 4096, 5000, 100000, VALUE_MAX + 1))
        self.note(entry, f"ftruncate {size}")
        wanted, wanted_errno = self.errno_of(lambda: self.model.ftruncate(h, size))
        got, got_errno = self.errno_of(lambda: os.ftruncate(fd, size))
        self.compare("ftruncate", wanted, wanted_errno, got, got_errno)

    def do_fstat(self):
        entry = self.pick(lambda h: True)
        if not entry: return
        fd, h, _ = entry
        self.note(entry, "fstat")
        status, got_errno = self.errno_of(lambda: os.fstat(fd))
        got, sizes = status and (status.st_size, status.st_nlink), self.model.sizes(h)
        self.compare("fstat", (got[0] if got and got[0] in sizes else min(sizes), h.node.names), "ok", got, got_errno)
        self.same_inode(h.node, status.st_ino)

    def fsync(self, entry):
        self.note(entry, "fsync")
        entry[1].commit()
        self.compare("fsync", None, "ok", *self.errno_of(lambda: os.fsync(entry[0])))
    def do_fsync(self):
        entry = self.pick(Handle.writes)
        if entry: self.fsync(entry)

    def close(self, entry):
        self.note(entry, "close")
        self.open.remove(entry)
        self.model.close(entry[1])
        self.compare("close", None, "ok", *self.errno_of(lambda: os.close(entry[0])))
    def do_close(self):
        entry = self.pick(lambda h: True)
        if entry: self.close(entry)

    # ---- everything ----

    def compare_all(self):
        def visit(path, node):
            if len(os.fsencode(path)) > PATH_BYTES_MAX: return
            for mount in (0, 1):
                self.trace = [f"at the end, mount {'ab'[mount]}: {path}"]
                for op in ["stat"] * bool(path) + {"f": ["get", "listxattr"], "d": ["listdir"], "l": ["readlink"]}[node.kind]:
                    wanted, wanted_errno = self.errno_of(lambda: getattr(self.model, op)(mount, path))
                    got, got_errno = self.errno_of(lambda: getattr(self.real, op)(mount, path))
                    self.compare(op, wanted, wanted_errno, got, got_errno)
            for name, child in node.children.items(): visit(f"{path}/{name}".lstrip("/"), child)
        for entry in list(self.open): self.close(entry)
        self.buffered_since = []
        visit("", self.model.root)

NAMES = ["a", "b", "dir", "L" * 255, "e f", "ü", "x7", "top8"]
ODD = ["M" * 256, "n" * 255, "-", "new\nline"]
ON_DOT = ("stat", "listdir", "chmod", "chown", "utime", "setxattr", "getxattr", "listxattr", "removexattr")
OPS, WEIGHTS = zip(*{
    "put": 8, "copy": 4, "append": 8, "patch": 6, "truncate": 4, "get": 8, "stat": 8, "mkdir": 10, "symlink": 2, "readlink": 2, "mkfifo": 1, "link": 6,
    "listdir": 4, "chmod": 3, "chown": 3, "utime": 3, "setxattr": 4, "getxattr": 3, "listxattr": 2, "removexattr": 2, "unlink": 5,
    "rmdir": 3, "rename": 12, "enter": 4, "open": 8, "write": 12, "read": 14, "ftruncate": 3, "fstat": 5, "fsync": 3, "close": 4}.items())

def shards(program, count):
    names = NAMES + ODD
    return {name: int(subprocess.run([program, count, name], check=True, stdout=subprocess.PIPE).stdout.split()[0]) for name in names}

def main():
    a, b, program, count, seed, n = sys.argv[1:7]
    os.umask(0)
    driver = Driver((a, b), Model(shards(program, count).get if int(count) else None), int(seed))
    stop = int(sys.argv[7]) if len(sys.argv) > 7 else int(n)
    while driver.done < stop: driver.step()
    if stop == int(n): driver.compare_all()
    for key in sorted(driver.counts): print(f"{key}={driver.counts[key]}", end=" ")
    print("|", *(f"{k}={v}" for k, v in sorted(driver.errors.items())))

main()
