"""Runs the cases of a test that compares two mounts. A script gives them on its standard input (see `cases` in cases-lib.sh):

    @case
    def a_file_is_seen_on_the_other_mount(a, b):
        put(f"{a}/f", b"x")
        equal(read(f"{b}/f"), b"x")

`a` and `b` are one new directory, seen through two mounts. Each case has a process of its own, so it may leave descriptors open and change its directory.
ONLY='pattern*' selects cases by name, for a run by hand. A script selects with CASES='pattern*', which must match a case."""
import ctypes, errno, fnmatch, os, sys, time, traceback

import strict_threads

libc = ctypes.CDLL(None, use_errno=True)
TIME_FACTOR = int(os.environ.get("RGKVFS_TIME_FACTOR", 1))
FULL = bool(os.environ.get("RGKVFS_FULL"))
KERNEL = tuple(map(int, os.uname().release.split(".")[:2]))
top_a, top_b = sys.argv[1:3]
matched, failed = [], []


def put(path, value=b""):
    with open(path, "wb") as f: f.write(value)


def read(path):
    with open(path, "rb") as f: return f.read()


def replace(path, value):
    """Puts another file at the name, as editors do."""
    put(path + ".new", value)
    os.rename(path + ".new", path)


def equal(got, wanted):
    assert got == wanted, f"is {got!r:.200}, wanted {wanted!r:.200}"


def outcome(call, *args):
    """The result of the call, or the name of its errno."""
    try: return call(*args)
    except OSError as e: return errno.errorcode[e.errno]


def checked(result):
    """The result of a call of libc; -1 raises its errno."""
    if result == -1: raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def wait_until(seconds, condition, what):
    end = time.monotonic() + seconds * TIME_FACTOR
    while not condition():
        assert time.monotonic() < end, f"not within {seconds} s: {what}"
        time.sleep(0.02)


class Process:
    """Another process, which runs a generator: at once up to its first yield, and one step further at each call of step()."""

    def __init__(self, steps):
        (go, self.go), (self.done, done) = os.pipe(), os.pipe()
        self.pid = os.fork()
        if not self.pid:
            os.close(self.go)
            try:
                for _ in steps():
                    os.write(done, b".")
                    if not os.read(go, 1): os._exit(0)
                os.write(done, b".")
            except BaseException: traceback.print_exc()
            os._exit(0)
        os.close(go), os.close(done)
        self.wait()

    def wait(self):
        assert os.read(self.done, 1), "the other process failed"

    def step(self):
        os.write(self.go, b".")
        self.wait()


def case(function):
    name = function.__name__
    if not fnmatch.fnmatch(name, os.environ.get("CASES", "*")): return
    matched.append(name)
    if not fnmatch.fnmatch(name, os.environ.get("ONLY", "*")): return
    sys.stdout.flush()
    pid = os.fork()
    if not pid:
        status = 0
        try:
            directory = f"case{os.getpid()}"
            os.mkdir(f"{top_a}/{directory}")
            function(f"{top_a}/{directory}", f"{top_b}/{directory}")
        except BaseException as e:
            lines = [str(frame.lineno) for frame in traceback.extract_tb(e.__traceback__) if frame.filename == "<stdin>"]
            print(f"  {name}, line {', '.join(lines)}: {e if isinstance(e, AssertionError) else repr(e)}")
            status = 1
        sys.stdout.flush()
        os._exit(status)
    status = os.waitpid(pid, 0)[1]
    if os.WIFSIGNALED(status): print(f"  {name}: signal {os.WTERMSIG(status)}")
    if status: failed.append(name)


if __name__ == "__main__":
    sys.modules["cases"] = sys.modules[__name__]  # An import would make a second module, whose failures nobody reads.
    exec(compile(sys.stdin.read(), "<stdin>", "exec"))
    if "CASES" in os.environ and not matched: sys.exit(f"no case matches {os.environ['CASES']}")
    sys.exit(bool(failed))
