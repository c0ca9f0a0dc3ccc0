"""The rows of wide.sh. Each is a line of shell that runs in a directory with a tree of small files, `t`.

The rows run in order, and a row may use what an earlier one has made.
"""
import json
import os
import random
import re
import subprocess
import sys
import time
from typing import NamedTuple

FILES_PER_DIRECTORY = 20
CHANGES_DIVISOR = 10  # The large size is divided by this for a row that needs a commit for each file.
STRANGER = "setpriv --reuid 1000 --regid 1000 --clear-groups"


class Row(NamedTuple):
    title: str
    command: str  # $N is the number of files, $M the mount, and $D the top-level directory.
    rival: str | None = None  # The command on other file systems. None: the same. Empty: they have none.
    changes: bool = False
    before: str = ""  # Runs untimed, and on another mount.


def each(command: str) -> str:
    return f"for ((i = 0; i < N; i++)); do {command}; done"


def transactions(prefix: str) -> str:
    return f"seq -f \"put {prefix}%g = x\" $N | sed -e '0~100{{$!a commit' -e '}}' -e '$a commit' >$M/.ctrl/txn"


def python(code: str) -> str:
    return f"python3 -c 'import fcntl, mmap, os; N = int(os.environ[\"N\"])\n{code}'"


BIG = "head -c $((N * 4096)) /dev/urandom >big"
LINES = "seq $((N * 10)) >lines"
FLAT = "mkdir -p flat && " + each("echo x >flat/$i")  # For the rivals. Our mount gets keys in the root instead.
ACL = "setfacl -m u:1000:rwx,d:u:1000:rwx . t t/*"
ROWS = [
    Row("find", "find t"),
    Row("du", "du -s t"),
    Row("ls -lR", "ls -lR t"),
    Row("stat of known names", "xargs stat <names"),
    Row("grep -r", "grep -rc x t || true"),
    Row("tar c", "tar c t | cat"),
    Row("getfacl -R", "getfacl -R t"),
    Row("rsync without changes", "rsync -an t/ t/"),
    Row("ls -lR through an ACL", f"{STRANGER} ls -lR t", before=ACL),
    Row("cat through an ACL", f"{STRANGER} xargs cat <names", before=ACL),
    Row("creation through an ACL", f"{STRANGER} bash -c '{each('echo x >open/$i')}'", changes=True,
        before="mkdir open && setfacl -m u:1000:rwx,d:u:1000:rwx open"),
    Row("ls -l of files with ACLs", "ls -l open", changes=True),
    Row("sha256sum", "sha256sum big", before=BIG),
    Row("tac", "tac big", before=BIG),
    Row("a mapping, at random", python("m = mmap.mmap(os.open(\"big\", 0), 0, prot=1)\n"
                                       "for i in range(N): m[i * 7919 % N * 4096]"), before=BIG),
    Row("read of a shell, by lines", "while read -r line; do :; done <lines", changes=True, before=LINES),
    Row("dd bs=512", "dd if=big bs=512 count=$N status=none", before=BIG),
    Row("cp of a large file", "cp big big2", before=BIG),
    Row("df", python("for _ in range(N): os.statvfs(\".\")"), changes=True),
    Row("flock of one file", python("fd = os.open(\"names\", 0)\n"
                                    "for _ in range(N): fcntl.flock(fd, 2); fcntl.flock(fd, 8)")),
    Row("flock of each file", python("for n in open(\"names\"): fd = os.open(n[:-1], 0); fcntl.flock(fd, 2); "
                                     "os.close(fd)"), changes=True),
    Row("chmod -R", "chmod -R o-w,g+w t", changes=True),
    Row("touch", "xargs touch <names", changes=True),
    Row("cp -r", "cp -r t copy", changes=True),
    Row("cp -al", "cp -al t links", changes=True),
    Row("sed -i", "xargs sed -i s/x/y/ <names", changes=True),
    Row("mkdir", "mkdir dirs && cd dirs && seq $N | xargs mkdir", changes=True),
    Row("mv of a tree", "mv t u && mv u t"),
    Row("rm -r", "rm -r gone", changes=True, before="mkdir gone && cd gone && seq $N | xargs touch"),
    Row("ls -l of the root", "ls -l $M", "ls -l flat", changes=True, before=FLAT),
    Row("cat in the root", "echo $M/$D-* | xargs cat", "cat flat/*", changes=True, before=FLAT),
    Row(".ctrl/txn", transactions("$D/txn"), each("echo x >txn$i"), changes=True),
    Row(".ctrl/status", "cat $M/.ctrl/{status,health,metrics,locks}", ""),
    Row("a snapshot", "mkdir $M/.snapshots/$D", ""),
    Row("ls -lR in a snapshot", "ls -lR $M/.snapshots/$D/$D/t", "ls -lR t"),
    Row("tar c of a snapshot", "tar c -C $M/.snapshots/$D/$D t | cat", "tar c t | cat"),
    Row("rgkvfs get", "head -n $((N / 20)) names | xargs -n 1 rgkvfs get", "head -n $((N / 20)) names | xargs -n 1 cat",
        changes=True),
    Row("rgkvfs put", "seq $((N / 20)) | xargs -I@ rgkvfs put put@ x", "seq $((N / 20)) | xargs -I@ cp names put@",
        changes=True),
    Row("rgkvfs export", "rgkvfs export t", "tar c t | cat"),
    Row("rgkvfs watch --list", "exec 3< <(exec rgkvfs watch --list t); head -n $N <&3; kill $!; wait $! || true",
        "find t"),
    Row("rgkvfs volume snapshot, clone", "rgkvfs volume snapshot $D@s && rgkvfs volume clone $D@s $D.clone",
        "cp -a . ../$D.clone", changes=True),
    Row("rgkvfs volume rollback", "rgkvfs volume rollback --force $D@s", "rsync -a ../$D.clone/ .", changes=True),
    Row("rgkvfs volume list", "rgkvfs volume list", ""),
    Row("rgkvfs del --prefix", "rgkvfs del --prefix t", "rm -r t"),
]


def shell(command: str, mount: str, top: str, count: int, stdin: bytes = b"") -> float:
    began = time.monotonic()
    subprocess.run(["bash", "-ec", command], cwd=f"{mount}/{top}", input=stdin, stdout=subprocess.DEVNULL, check=True,
                   env=os.environ | {"M": mount, "D": top, "N": str(count)})
    return time.monotonic() - began


def fill(mount: str, top: str, count: int, is_ours: bool) -> None:
    """Makes the tree, and the list of its names."""
    source = random.Random(count)
    files = {f"t/{i // FILES_PER_DIRECTORY // 50}/{i // FILES_PER_DIRECTORY}/{source.randbytes(6).hex()}":
             source.randbytes(source.randrange(50, 1500)).hex() for i in range(count)}
    files["names"] = "".join(f"{name}\n" for name in sorted(files))
    os.mkdir(f"{mount}/{top}")
    if is_ours:
        lines = "".join(json.dumps({"key": key, "value": value}) + "\n" for key, value in files.items())
        shell("rgkvfs import .", mount, top, count, lines.encode())
        return
    for name, value in files.items():
        os.makedirs(os.path.dirname(f"{mount}/{top}/{name}"), exist_ok=True)
        with open(f"{mount}/{top}/{name}", "w") as file:
            file.write(value)


def run_ours(work: str, controllers: str, row: Row, top: str, count: int) -> tuple[float, int]:
    """Returns the seconds and the round trips, on a new mount."""
    mount = f"{work}/reader"
    if "the root" in row.title:
        shell(transactions("$D-"), f"{work}/writer", top, count)
    elif row.before:
        shell(row.before, f"{work}/writer", top, count)
    subprocess.run(["rgkvfs", controllers, mount, "-o", "allow_other"], check=True)
    try:
        seconds = shell(row.command, mount, top, count)
        with open(f"{mount}/.ctrl/mount/stats") as stats:
            return seconds, int(dict(map(str.split, stats))["round_trips"])
    finally:
        subprocess.run(["rgkvfs", "umount", mount], check=True)


def run_rival(mount: str, row: Row, top: str, count: int) -> float:
    command = row.command if row.rival is None else row.rival
    if not command or not os.path.isdir(mount) or ("ACL" in row.title and mount.endswith("moose")):
        return 0
    shell(row.before or ":", mount, top, count)
    shell("sync -f . && echo 2 >/proc/sys/vm/drop_caches", mount, top, count)
    return shell(command, mount, top, count)


def main(work: str, controllers: str, small: str = "200", large: str = "20000", pattern: str = "") -> None:
    sizes = int(small), int(large), int(large) // CHANGES_DIVISOR
    for mount in (f"{work}/{name}" for name in ("writer", "ext4", "moose")):
        for i, count in enumerate(sizes if os.path.isdir(mount) else ()):
            fill(mount, f"top{i}", count, mount.endswith("writer"))
    table = []
    for row in (row for row in ROWS if re.search(pattern, row.title)):
        i = 2 if row.changes else 1
        first, _ = run_ours(work, controllers, row, "top0", sizes[0])
        seconds, trips = run_ours(work, controllers, row, f"top{i}", sizes[i])
        ext4, moose = (run_rival(f"{work}/{name}", row, f"top{i}", sizes[i]) for name in ("ext4", "moose"))
        ratio = seconds / (moose or ext4) if ext4 else 0
        line = f"| {row.title} | {first:.2f} | {sizes[i]} | {seconds:.2f} | {trips} | {moose:.2f} | {ext4:.2f} |"
        table.append((ratio, f"{line} {ratio:.1f} |"))
        print(table[-1][1], file=sys.stderr)
    print(f"| | seconds for {small} files | files | seconds | round trips | MooseFS | ext4 | ratio |\n{'| --- ' * 8}|")
    print("\n".join(line for _, line in sorted(table, reverse=True)))


main(*sys.argv[1:])
