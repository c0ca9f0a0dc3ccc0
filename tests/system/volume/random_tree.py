"""Random trees for the tests of rollbacks and clones.

    random_tree.py change DIRECTORY SEED COUNT     makes COUNT random changes; an empty directory gets a tree
    random_tree.py describe DIRECTORY              prints all that a copy must keep, one line for each name
    random_tree.py fill DIRECTORY COUNT            makes COUNT small files
    random_tree.py churn DIRECTORY COUNT CHANGES   changes, removes and adds some of the files of `fill`
"""
import errno
import hashlib
import os
import random
import stat
import struct
import sys
from typing import Callable, Iterator

# Few names, so that one name gets files of several types.
NAMES = [b"a", b"b", b"c", b"d", b"e", b"f", b".hidden", b"-n", b"two words", b"line\nbreak", b"\xff\xfe", b"a@b",
         "größe".encode(), b"\x1b[31m", b"l" * 255]
SIZES = [0, 1, 100, 4096, 4097, 65535, 65536, 200000]
UNIT = 65536
ACCESS, DEFAULT = "system.posix_acl_access", "system.posix_acl_default"


def walk(path: bytes) -> Iterator[tuple[bytes, os.stat_result]]:
    status = os.lstat(path)
    yield path, status
    if stat.S_ISDIR(status.st_mode):
        for name in sorted(os.listdir(path)):
            if name != b".ctrl":
                yield from walk(os.path.join(path, name))


class Changes:
    def __init__(self, root: bytes, seed: int) -> None:
        self.root, self.random = root, random.Random(seed)

    def pick(self, *types: Callable[[int], bool], root: bool = False) -> bytes:
        paths = [p for p, s in walk(self.root) if (root or p != self.root) and any(t(s.st_mode) for t in types)]
        if not paths:
            raise FileNotFoundError(errno.ENOENT, "no such file yet")
        return self.random.choice(paths)

    def file(self) -> bytes:
        return self.pick(stat.S_ISREG)

    def file_or_directory(self) -> bytes:
        return self.pick(stat.S_ISREG, stat.S_ISDIR, root=True)

    def anything(self) -> bytes:
        return self.pick(bool)

    def place(self) -> bytes:
        return os.path.join(self.pick(stat.S_ISDIR, root=True), self.random.choice(NAMES))

    def write(self, path: bytes, flags: int, offset: int, size: int) -> None:
        descriptor = os.open(path, os.O_WRONLY | flags)
        os.pwrite(descriptor, self.random.randbytes(size), offset)
        os.close(descriptor)

    def create(self) -> None:
        self.write(self.place(), os.O_CREAT | os.O_EXCL, 0, self.random.choice(SIZES))

    def overwrite(self) -> None:
        self.write(self.file(), 0, self.random.choice(SIZES + [20 * UNIT]), self.random.choice(SIZES))

    def overwrite_unseen(self) -> None:
        """Overwrites a byte but keeps the size and the times, so rsync would miss the change."""
        path = self.file()
        before = os.stat(path)
        self.write(path, 0, before.st_size // 2, min(before.st_size, 1))
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    def truncate(self) -> None:
        os.truncate(self.file(), self.random.choice(SIZES + [30 * UNIT]))

    def mkdir(self) -> None:
        os.mkdir(self.place())

    def symlink(self) -> None:
        os.symlink(self.random.choice(NAMES), self.place())

    def pipe(self) -> None:
        os.mknod(self.place(), self.random.choice([stat.S_IFIFO, stat.S_IFSOCK]) | 0o640)

    def link(self) -> None:
        os.link(self.file(), self.place())

    def rename(self) -> None:
        os.rename(self.anything(), self.place())

    def remove(self) -> None:
        for path, status in reversed(list(walk(self.anything()))):
            (os.rmdir if stat.S_ISDIR(status.st_mode) else os.unlink)(path)

    def chmod(self) -> None:
        os.chmod(self.file_or_directory(), self.random.randrange(0o10000))

    def chown(self) -> None:
        os.lchown(self.pick(bool, root=True), self.random.choice([0, 7, 100000]), self.random.choice([0, 8]))

    def utime(self) -> None:
        times = self.random.randrange(2 * 10**18), self.random.randrange(2 * 10**18)
        os.utime(self.pick(bool, root=True), ns=times, follow_symlinks=False)

    def set_attribute(self) -> None:
        value = self.random.randbytes(self.random.choice([0, 5, 900]))
        os.setxattr(self.file_or_directory(), self.random.choice(["user.a", "user.b"]), value)

    def set_list(self) -> None:
        entries = [(1, 0xFFFFFFFF), (2, self.random.randrange(5, 9)), (4, 0xFFFFFFFF), (16, 0xFFFFFFFF),
                   (32, 0xFFFFFFFF)]
        value = b"".join(struct.pack("<HHI", tag, self.random.randrange(8), who) for tag, who in entries)
        path = self.file_or_directory()
        name = self.random.choice([ACCESS, DEFAULT]) if os.path.isdir(path) else ACCESS
        os.setxattr(path, name, struct.pack("<I", 2) + value)

    def remove_attributes(self) -> None:
        path = self.file_or_directory()
        for name in attributes(path):
            os.removexattr(path, name)

    def make(self, count: int) -> None:
        kinds = [self.create] * 4 + [self.mkdir] * 2 + [
            self.overwrite, self.overwrite_unseen, self.truncate, self.symlink, self.pipe, self.link, self.rename,
            self.remove, self.chmod, self.chown, self.utime, self.set_attribute, self.set_list, self.remove_attributes]
        while count:
            try:
                self.random.choice(kinds)()
                count -= 1
            except OSError as e:
                if e.errno not in (errno.EEXIST, errno.ENOENT, errno.EISDIR, errno.ENOTDIR, errno.ENOTEMPTY,
                                   errno.EINVAL):
                    raise


def attributes(path: bytes) -> list[str]:
    """Leaves out the volume's options, which are no part of its tree."""
    return sorted(n for n in os.listxattr(path, follow_symlinks=False) if ".rgkv." not in n)


def content(path: bytes, size: int) -> str:
    with open(path, "rb", buffering=0) as file:
        digest = hashlib.sha1(file.readall()).hexdigest()
        holes = [at // UNIT for at in range(0, size, UNIT) if file.seek(at, os.SEEK_HOLE) == at]
    return f"size={size} {digest} holes={holes}"


def describe(root: bytes) -> None:
    first_names: dict[int, bytes] = {}
    for path, s in walk(root):
        name = path[len(root):]
        fields = [repr(name), f"{s.st_mode:o} {s.st_uid}:{s.st_gid} mtime={s.st_mtime_ns}"]
        fields += [f"{n}={os.getxattr(path, n, follow_symlinks=False).hex()}" for n in attributes(path)]
        if stat.S_ISREG(s.st_mode):
            fields += [content(path, s.st_size), f"links={s.st_nlink} first={first_names.setdefault(s.st_ino, name)!r}"]
        elif stat.S_ISLNK(s.st_mode):
            fields.append(repr(os.readlink(path)))
        print(*fields)


def put_small(root: bytes, number: int, data: random.Random) -> bytes:
    path = b"%s/%d/%d" % (root, number // 100, number)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(data.randbytes(data.randrange(1000, 9000)))
    return path


def fill(root: bytes, count: int) -> None:
    data = random.Random(1)
    for number in range(count):
        put_small(root, number, data)


def churn(root: bytes, count: int, changes: int) -> None:
    data = random.Random(2)
    for i, number in enumerate(data.sample(range(count), changes)):
        path = put_small(root, number + (count if i % 3 == 0 else 0), data)
        if i % 3 == 1:
            os.unlink(path)


def main() -> None:
    verb, root, numbers = sys.argv[1], os.fsencode(sys.argv[2]), [int(n) for n in sys.argv[3:]]
    if verb == "change":
        Changes(root, numbers[0]).make(numbers[1])
    else:
        verbs: dict[str, Callable[..., None]] = {"describe": describe, "fill": fill, "churn": churn}
        verbs[verb](root, *numbers)


if __name__ == "__main__":
    main()
