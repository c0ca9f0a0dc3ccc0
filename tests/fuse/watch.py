"""The cases of watch.sh: programs change files on the mount `a`, and watch them on `b`. cases.py runs them."""
import fcntl, json, select, signal, subprocess, threading

RGKVFS = os.environ["RGKVFS"]
RENAME_EXCHANGE, AT_FDCWD = 2, -100


def watch_path(path):
    return f"{top_b}/.ctrl/watch{path[len(top_b):]}"


class Lines:
    """Reads the lines of a watch. In `take` the paths are relative to the case's directory."""

    def __init__(self, fd):
        self.fd, self.text, self.revisions = fd, b"", []

    def next(self):
        while b"\n" not in self.text:
            assert select.select([self.fd], [], [], 30 * TIME_FACTOR)[0], "no line comes"
            block = os.read(self.fd, 1 << 16)
            if not block: return None
            self.text += block
        line, self.text = self.text.split(b"\n", 1)
        return line.decode()

    def take(self, *wanted):
        for expected in wanted:
            operation, revision, paths = self.next().split(" ", 2)
            self.revisions.append(int(revision))
            paths = paths.replace(f"case{os.getpid()}/", "").replace(f"case{os.getpid()}", ".")
            equal(f"{operation} {paths}", expected)


def watch(path, flags=0):
    return Lines(os.open(watch_path(path), os.O_RDONLY | flags))


def command(*arguments):
    process = subprocess.Popen([RGKVFS, "watch", *arguments], stdout=subprocess.PIPE)
    return process, Lines(process.stdout.fileno())


def refusal(*arguments):
    done = subprocess.run([RGKVFS, "watch", *arguments], capture_output=True, text=True, timeout=60)
    return done.returncode, done.stderr


def make(path):
    os.symlink("target", path)  # One change, however the mount buffers writes.


def become(uid, groups=()):
    os.setgroups(groups), os.setegid(uid), os.seteuid(uid)


@case
def each_kind_of_change_has_one_line(a, b):
    put(f"{a}/f", b"old")
    lines = watch(b)
    put(f"{a}/g", b"new")
    with open(f"{a}/f", "ab") as f: f.write(b"more")
    version = int(os.getxattr(f"{a}/f", "user.rgkv.version"))
    lines.take("create g", "write f")
    equal(lines.revisions[-1], version)
    os.chmod(f"{a}/f", 0o600)
    os.makedirs(f"{a}/d/e")
    os.rename(f"{a}/f", f"{a}/d/e/f")
    checked(libc.renameat2(AT_FDCWD, f"{a}/g".encode(), AT_FDCWD, f"{a}/d/e/f".encode(), RENAME_EXCHANGE))
    os.unlink(f"{a}/d/e/f")
    os.rmdir(f"{b}/d/e")
    os.link(f"{a}/g", f"{a}/h")
    lines.take("attr f", "mkdir d", "mkdir d/e", "rename f d/e/f", "exchange g d/e/f", "remove d/e/f", "rmdir d/e",
               "link h")
    equal(lines.revisions, sorted(set(lines.revisions)))


@case
def a_watch_shows_only_its_directory_and_ends_with_it(a, b):
    os.makedirs(f"{a}/d/in"), os.mkdir(f"{a}/d/inner")
    lines = watch(f"{b}/d/in")
    make(f"{a}/d/inner/f")
    os.rename(f"{a}/d/inner/f", f"{a}/d/in/f")
    os.rename(f"{a}/d", f"{a}/e")
    os.rename(f"{a}/e/in/f", f"{a}/f")
    os.rmdir(f"{a}/e/in")
    lines.take("moved-in d/in/f", "rename d/in e/in", "moved-out e/in/f", "rmdir e/in")
    equal(lines.next(), None)


@case
def the_watch_of_a_file_follows_its_name(a, b):
    put(f"{a}/f")
    lines = watch(f"{b}/f")
    replace(f"{a}/f", b"new")
    os.unlink(f"{a}/f")
    make(f"{a}/f")
    lines.take("moved-in f", "remove f", "create f")


@case
def a_watch_reports_that_a_directory_above_it_is_renamed(a, b):
    os.makedirs(f"{a}/app/conf/sub"), os.makedirs(f"{a}/app/con"), os.mkdir(f"{a}/other"), put(f"{a}/app/conf/sub/f")
    file, tree = watch(f"{b}/app/conf/sub/f"), watch(f"{b}/app/conf/sub")
    os.rename(f"{a}/app/con", f"{a}/app/c")
    os.rename(f"{a}/app/conf", f"{a}/app/old")
    os.rename(f"{a}/app/old/sub", f"{a}/app/old/dir")
    checked(libc.renameat2(AT_FDCWD, f"{a}/other".encode(), AT_FDCWD, f"{a}/app".encode(), RENAME_EXCHANGE))
    os.rename(f"{a}/app", f"{a}/unrelated")
    os.unlink(f"{a}/other/old/dir/f")
    file.take("moved-out app/conf/sub/f")
    equal(file.next(), None)
    tree.take("rename app/conf/sub app/old/sub", "rename app/old/sub app/old/dir", "rename app/old/dir other/old/dir",
              "remove other/old/dir/f")


@case
def a_watch_does_not_resume_in_a_directory_that_has_taken_its_path(a, b):
    for name in "conf", "new", "same": os.makedirs(f"{a}/{name}/sub"), put(f"{a}/{name}/sub/f")
    everything = watch(f"{b}@")
    make(f"{a}/new/g")
    os.rename(f"{a}/conf", f"{a}/old"), os.rename(f"{a}/new", f"{a}/conf")
    make(f"{a}/conf/h"), make(f"{a}/same/h")
    everything.take("ready .", "create new/g", "rename conf old", "rename new conf")
    before, after = everything.revisions[0], everything.revisions[-1]
    for path in "conf", "conf/sub", "conf/sub/f":
        equal((path, outcome(watch(f"{b}/{path}@{before}").next)), (path, "ERANGE"))
    watch(f"{b}/conf@{after}").take("create conf/h")
    watch(f"{b}/same@{before}").take("create same/h")


@case
def the_root_has_the_changes_of_all_shards(a, b):
    for lines in watch(top_b), watch(f"{top_b}/@"):
        names = {f"top{lines.fd}.{n}" for n in range(8)}
        for name in names: make(f"{top_a}/{name}")
        while names: names.discard(lines.next().split()[2])
    equal(outcome(watch, f"{top_b}/@1"), "ERANGE")


@case
def a_watch_resumes_after_a_revision_or_says_that_it_cannot(a, b):
    first = watch(f"{b}@")
    for name in "fgh": make(f"{a}/{name}")
    first.take("ready .", "create f", "create g")
    os.close(first.fd)
    watch(f"{b}@{first.revisions[0]}").take("create f", "create g", "create h")
    process, lines = command("--after", str(first.revisions[2]), b)
    lines.take("create h")
    process.stdout.close()
    equal(process.wait(60), 0)
    equal(outcome(watch, f"{b}@{1 << 60}"), "ERANGE")
    assert f"@{1 << 60} ERANGE".encode() in read(f"{top_b}/.ctrl/error")
    status, message = refusal("--after", str(1 << 60), b)
    assert status == 1 and "cannot resume" in message, message


@case
def any_name_can_be_watched_and_parsed(a, b):
    names = ["a b", "new\nline", '"', "\\", os.fsdecode(b"\xff"), "é", "user@1000", "x@", "@", "@7", "n" * 255]
    process, lines = command("--json", "--ready", b)
    equal(json.loads(lines.next())["op"], "ready")
    for name in names:
        os.mkdir(f"{a}/{name}")
        event = json.loads(lines.next())
        equal(event, {"op": "mkdir", "revision": event["revision"], "path": f"case{os.getpid()}/{name}"})
    process.kill()
    for name in names:
        lines = watch(f"{b}/{name}@")
        make(f"{a}/{name}/f")
        equal([lines.next().split()[0] for _ in range(2)], ["ready", "create"])
    plain = watch(b)
    os.rename(f"{a}/a b/f", f"{a}/new\nline/g")
    plain.take('rename "a b/f" "new\\nline/g"')


@case
def a_name_with_a_number_means_itself_unless_the_shorter_one_exists(a, b):
    os.makedirs(f"{a}/user@1000/d")
    whole, below = watch(f"{b}/user@1000"), watch(f"{b}/user@1000/d")
    make(f"{a}/user@1000/d/f")
    for lines in whole, below: lines.take("create user@1000/d/f")
    os.mkdir(f"{a}/user")
    revision = int(os.getxattr(f"{a}/user", "user.rgkv.version"))
    os.mkdir(f"{a}/user@{revision}")
    make(f"{a}/user/f")
    watch(f"{b}/user@{revision}").take("create user/f")


@case
def poll_and_nonblocking_reads_work(a, b):
    fd = watch(b, os.O_NONBLOCK).fd
    poller = select.epoll()
    poller.register(fd, select.EPOLLIN)
    equal((outcome(os.read, fd, 100), poller.poll(0)), ("EAGAIN", []))
    make(f"{a}/f")
    equal(poller.poll(30 * TIME_FACTOR), [(fd, select.EPOLLIN)])
    text = b""
    while not text.endswith(b"\n"): text += os.read(fd, 1)
    assert text.startswith(b"create ") and text.endswith(b"/f\n"), text
    equal((outcome(os.read, fd, 100), poller.poll(0)), ("EAGAIN", []))


@case
def programs_take_turns_on_one_descriptor(a, b):
    lines, last = watch(b), watch(b)
    for name in "fghij": make(f"{a}/{name}")
    last.take(*(f"create {name}" for name in "fghij"))
    script = 'head -n 1; grep -m 1 create; read -r line; echo "$line"; read -t 0 && sed q'
    done = subprocess.run(["bash", "-c", script], stdin=lines.fd, capture_output=True, text=True, timeout=60)
    equal(([line[-1] for line in done.stdout.splitlines()], done.stderr), (list("fghi"), ""))
    lines.take("create j")


@case
def a_signal_ends_a_read_and_the_watch_goes_on(a, b):
    def interrupt(*_): raise InterruptedError(errno.EINTR, "")
    lines = watch(b)
    signal.signal(signal.SIGALRM, interrupt)
    waits = lambda: b"op=watch-read " in read(f"{top_b}/.ctrl/mount/inflight")
    main = threading.get_ident()

    def send():
        wait_until(30, waits, "a read")
        signal.pthread_kill(main, signal.SIGALRM)
    threading.Thread(target=send).start()
    equal(outcome(os.read, lines.fd, 100), "EINTR")
    cat = subprocess.Popen(["cat", watch_path(b)])
    wait_until(30, waits, "cat waits")
    cat.terminate()
    equal(cat.wait(60), -signal.SIGTERM)
    make(f"{a}/f")
    lines.take("create f")


@case
def a_reader_that_pauses_gets_every_line_later(a, b):
    lines, names = watch(b), [f"{n:0200}" for n in range(150)]
    for name in names: make(f"{a}/{name}")
    assert len(first := os.read(lines.fd, 1 << 20)) < 150 * 200, "the mount keeps all lines"
    lines.text = first
    lines.take(*(f"create {name}" for name in names))


@case
def threads_open_directories_and_paths_through_them_at_once(a, b):
    os.makedirs(f"{a}/d/e")
    errors = []

    def open_often(path):
        for _ in range(200 if FULL else 25):
            try: os.close(watch(path).fd)
            except OSError as e: errors.append(e)
    threads = [threading.Thread(target=open_often, args=(p,)) for p in [top_b, b, f"{b}/d", f"{b}/d/e"] * 2]
    for thread in threads: thread.start()
    for thread in threads: thread.join()
    equal(errors, [])


@case
def wrong_uses_fail_at_once(a, b):
    put(f"{a}/f")
    equal(outcome(watch, f"{b}/none"), "ENOENT")
    equal(outcome(watch, f"{b}/"), "ENOTDIR")
    watch(f"{b}/f")  # The failed open has left nothing behind.
    for path in b, f"{b}/f": assert outcome(os.open, watch_path(path), os.O_WRONLY) in ("EISDIR", "EPERM")
    equal(outcome(os.mkdir, watch_path(f"{b}/new")), "EPERM")
    equal(outcome(os.rename, f"{b}/f", watch_path(f"{b}/g")), "EPERM")
    equal(outcome(os.link, watch_path(f"{b}/f"), f"{b}/g"), "EPERM")
    equal(outcome(os.pread, watch(b).fd, 100, 100), "ESPIPE")
    equal(os.listdir(watch_path(b)), [])
    assert "watch" not in os.listdir(f"{top_b}/.ctrl")
    for arguments in [], [b, b], ["--after", "x", b], ["--list", "--after", "1", b], ["--now", b], ["/proc/version"]:
        equal(refusal(*arguments)[0], 3)
    equal(refusal(f"{b}/none")[0], 1)


@case
def list_prints_the_present_and_then_the_changes(a, b):
    os.mkdir(f"{a}/d"), make(f"{a}/d/f")
    os.chdir(b)
    process, lines = command("--list", ".")
    lines.take("exists d", "exists d/f", "ready .")
    for remove, name in (os.unlink, "d/f"), (os.rmdir, "d"), (os.rmdir, ""): remove(f"{a}/{name}")
    lines.take("remove d/f", "rmdir d", "rmdir .")
    equal(process.wait(60), 0)


@case
def list_finds_the_files_that_a_rename_hides_from_it(a, b):
    os.mkdir(f"{a}/a"), os.mkdir(f"{a}/m"), os.makedirs(f"{a}/z/d"), make(f"{a}/z/d/f"), os.makedirs(f"{a}/a/e")
    make(f"{a}/a/e/g")
    for n in range(100): make(f"{a}/m/{n:0250}")  # These lines do not fit into the pipe.
    out, into = os.pipe()
    fcntl.fcntl(into, fcntl.F_SETPIPE_SZ, 4096)
    process, lines = subprocess.Popen([RGKVFS, "watch", "--list", b], stdout=into), Lines(out)
    seen = [lines.next()]
    os.rename(f"{a}/z/d", f"{a}/a/d"), os.rename(f"{a}/a/e", f"{a}/z/e"), make(f"{a}/last")
    while not (seen[-1].startswith("create") and seen[-1].endswith("/last")): seen.append(lines.next())
    process.kill()
    for path in "/a/d/f", "/z/e/g":
        assert any(line.startswith("exists") and line.endswith(path) for line in seen), f"{path} is missing"


@case
def list_leaves_out_the_names_that_the_watch_hides(a, b):
    os.mkdir(f"{a}/unsearched", 0o744), make(f"{a}/unsearched/f")
    program = os.open(RGKVFS, os.O_RDONLY)  # The user may be unable to reach it by its path.
    process = subprocess.Popen([f"/proc/self/fd/{program}", "watch", "--list", b], user=4444, group=4444,
                               extra_groups=[], pass_fds=[program], stdout=subprocess.PIPE)
    Lines(process.stdout.fileno()).take("exists unsearched", "ready .")
    process.kill()


@case
def the_command_refuses_the_old_path_of_a_renamed_working_directory(a, b):
    os.mkdir(f"{a}/d"), os.chdir(f"{b}/d")
    os.rename(f"{a}/d", f"{a}/e"), os.mkdir(f"{a}/d")
    status, message = refusal(".")
    assert status == 1, message


@case
def a_user_sees_only_the_names_that_he_could_list(a, b):
    for name, mode in ("private", 0o700), ("unlisted", 0o711), ("unsearched", 0o744), ("group", 0o750), ("own", 0o700):
        os.mkdir(f"{a}/{name}", mode)
    os.mkdir(f"{a}/private/open"), os.mkdir(f"{a}/unlisted/open"), put(f"{a}/secret")
    os.chown(f"{a}/group", 0, 5000), os.chown(f"{a}/own", 4444, 0), os.chmod(f"{a}/secret", 0o600)
    everything = watch(b)
    become(4444, [5000])
    for name in "private", "private/open", "private/none", "private@", "unlisted", "unsearched", "secret":
        equal((name, outcome(watch, f"{b}/{name}")), (name, "EACCES"))
    lines, below = watch(b), watch(f"{b}/unlisted/open")
    os.seteuid(0), os.setegid(0)
    for name in "private", "private/open", "unlisted", "unlisted/open", "unsearched", "group", "own":
        make(f"{a}/{name}/f")
    os.rename(f"{a}/private/f", f"{a}/f")
    os.rename(f"{a}/f", f"{a}/private/g")
    os.chmod(f"{a}/private", 0o755)
    os.unlink(f"{a}/private/g")
    lines.take("create group/f", "create own/f", "moved-in f", "moved-out f", "attr private", "remove private/g")
    below.take("create unlisted/open/f")
    everything.take("create private/f")


@case
def root_in_a_user_namespace_is_an_ordinary_user(a, b):
    os.mkdir(f"{a}/private", 0o700)
    cat = subprocess.Popen(["unshare", "-r", "cat", watch_path(f"{b}@")], user=4444, group=4444, extra_groups=[],
                           stdout=subprocess.PIPE)
    lines = Lines(cat.stdout.fileno())
    lines.take("ready .")
    make(f"{a}/private/f"), make(f"{a}/f")
    lines.take("create f")
    cat.kill()
