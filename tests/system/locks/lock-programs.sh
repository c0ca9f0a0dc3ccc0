#!/bin/bash
# Programs that rely on locks run on two mounts at once, and lose nothing: Subversion (fcntl around each commit), LMDB
# (fcntl on a mapped lock file) and Certbot (fcntl on a file that its holder removes). The test has its own network
# namespace, so no program can reach another host. With LOCKS=local the mounts get that option, and the test fails.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
command -v svnmucc >/dev/null || skip "Subversion is not installed"
python3 -c 'import certbot, lmdb' 2>/dev/null || skip "python3-certbot or python3-lmdb is not installed"
if [ -n "${RGKVFS_FULL:-}" ]; then rounds=200; else rounds=10; fi
limit $((100 + 4 * rounds))
ip link set lo up

options=timeout=60${LOCKS:+,locks=$LOCKS}
kernel_is_at_least 6.6 || options+=,cache=1 # LMDB needs shared mappings.

cluster_start 1
for name in a b; do mount_start $name "$options" || exit 1; done
join_all 101 || exit 1

# on_both FUNCTION: runs it with each mount's name, at the same time.
on_both() {
    local status=0
    "$1" a &
    local first=$!
    "$1" b || status=1
    wait "$first" && return "$status"
}

# ---- Subversion ----

svn_commits() {
    local i
    for ((i = 0; i < rounds; i++)); do
        svnmucc --config-dir "$work/svn.$1" -m "$1 $i" put "$0" "file://$work/$1/svn/$1$i" || return 1
    done >"$work/svn.$1.acks"
}
check "a repository is created" svnadmin create --config-dir "$work/svn.a" --fs-type fsfs "$work/a/svn"
# The first commit creates rep-cache.db. Subversion warns if two programs do that at once, also on one machine.
check "and gets its first commit" svnmucc --config-dir "$work/svn.a" -m first put "$0" "file://$work/a/svn/first"
check "Subversion commits on both mounts" on_both svn_commits
check_same "each commit has its own revision, and no warning" \
    "$(sed 's/^r\([0-9]*\) committed .*/\1/' "$work"/svn.?.acks | sort -n)" "$(seq 2 $((2 * rounds + 1)))"
check_same "the newest revision has all files" "$(svnlook tree "$work/b/svn" | grep -c '^ [ab]')" $((2 * rounds))
check "the repository is sound" svnadmin verify -q "$work/b/svn"

# ---- LMDB: two mounts never share a mapping, so an open waits until the other mount has closed the environment ----

lmdb_commits() {
    python3 - "$work/$1/lmdb" "$1" "$rounds" <<'PY'
import lmdb, sys
path, name, rounds = sys.argv[1:]
for i in range(int(rounds)):
    with lmdb.open(path, map_size=1 << 26) as env:
        for k in range(5):
            with env.begin(write=True) as txn:
                txn.put(f"{name} {i} {k}".encode(), bytes(500))
                txn.put(b"total", b"%d" % (int(txn.get(b"total", 0)) + 1))
PY
}
lmdb_totals() {
    python3 - "$work/$1/lmdb" <<'PY'
import lmdb, sys
with lmdb.open(sys.argv[1]) as env, env.begin() as txn:
    print(int(txn.get(b"total")), sum(value == bytes(500) for _, value in txn.cursor()))
PY
}
mkdir "$work/a/lmdb"
check "LMDB commits on both mounts" on_both lmdb_commits
for name in a b; do
    check_same "mount $name has all commits" "$(lmdb_totals $name)" "$((10 * rounds)) $((10 * rounds))"
done

# ---- Certbot ----

# Each holder of Certbot's lock makes a local directory, which fails while another holder has it.
certbot_turns() {
    python3 - "$work/$1/certbot" "$work/inside" "$((5 * rounds))" <<'PY'
import os, sys
from certbot import errors
from certbot._internal import lock
directory, inside, left = *sys.argv[1:3], int(sys.argv[3])
while left:
    try: held = lock.lock_dir(directory)
    except errors.LockError: continue
    os.mkdir(inside)
    with open(f"{directory}/count") as f: count = int(f.read())
    with open(f"{directory}/count", "w") as f: f.write(str(count + 1))
    os.rmdir(inside)
    held.release()
    left -= 1
PY
}
# Prints what `certbot certificates` says on the mount b while a holder on the mount a runs, and after its end.
certbot_beside_a_holder() {
    python3 - "$work" 2>&1 <<'PY'
import subprocess, sys
from certbot._internal import lock
work = sys.argv[1]
command = [sys.executable, "-c", "import sys, certbot.main; sys.exit(certbot.main.main())", "certificates",
           "--config-dir", f"{work}/b/certbot", "--work-dir", f"{work}/certbot", "--logs-dir", f"{work}/certbot-logs"]
held = lock.lock_dir(f"{work}/a/certbot")
subprocess.run(command)
held.release()
subprocess.run(command)
PY
}
mkdir "$work/a/certbot"
echo 0 >"$work/a/certbot/count"
check "Certbot's lock has one holder at a time" on_both certbot_turns
check_same "each holder has seen the count of the last one" "$(cat "$work/b/certbot/count")" $((10 * rounds))
check_same "Certbot refuses to run beside another instance, and runs after it" \
    "$(certbot_beside_a_holder | grep -oE 'Another instance of Certbot|No certificates found' | paste -sd ,)" \
    "Another instance of Certbot,No certificates found"
done_testing
