#!/bin/bash
# Snapshots as a tree: what programs see in one, restoring from it, and what prefix and invited mounts get.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 400
ip link set lo up
ext4_start
nodes_as_another_user
cluster_start 2 1
mount_start a allow_other && mount_start b || exit 1
join_group 101 1 && join_group 102 2 || exit 1
m=$work/a s=$work/a/.snapshots
chmod 755 "$work"

py() { python3 -Sc "import os, sys
$1" "${@:2}"; }
stat_of() { sed -n "s/^$2 //p" "$work/$1/.ctrl/mount/stats"; }
as_nobody() { setpriv --reuid 65534 --regid 65534 --clear-groups "$@"; }
writes() { echo "$2" >"$1"; }
# describe DIR: all that a tree has except inode numbers and the times of its top.
describe() {
    (cd "$1" && find . -mindepth 1 -printf '%p %y %m %U:%G %s %n %T@ %C@ %l\n' | sort &&
        find . -type f -print0 | sort -z | xargs -0 cksum &&
        py '
for top, dirs, files in sorted(os.walk(".")):
    for path in sorted(os.path.join(top, name) for name in dirs + files):
        for name in os.listxattr(path, follow_symlinks=False):
            print(path, name, os.getxattr(path, name))')
}

# ---- a tree with something of everything ----

mkdir -p "$m/app/conf" "$m/app/many" "$m/app/empty" "$m/was/inner"
head -c 3000000 /dev/urandom >"$work/large"
for name in large replaced patched; do cp "$work/large" "$m/app/$name"; done
head -c 10000 /dev/urandom >"$m/app/medium"
echo one >"$m/app/conf/a"
echo top >"$m/top"
echo ordinary | tee "$m/app/.ctrl" >"$m/app/.snapshots"
echo inner >"$m/was/inner/f"
ln "$m/app/conf/a" "$m/app/hard"
ln -s conf/a "$m/app/soft"
mkfifo "$m/app/pipe"
cp /bin/echo "$m/app/echo"
(umask 077 && echo private >"$m/app/secret")
chown 1234:5678 "$m/app/medium"
touch -d '2001-02-03 04:05:06.789' "$m/app/medium"
py 'for path in sys.argv[1:]: os.setxattr(path, "user.colour", b"red")' "$m/app/conf/a" "$m/app/conf"
py 'for i in range(1100): os.symlink("x", "%s/%d" % (sys.argv[1], i))' "$m/app/many"
for i in 1 2 3 4; do mkdir "$m/old$i" && echo $i >"$m/old$i/f" && mv "$m/old$i" "$m/renamed$i"; done
# The exchange with a renamed directory brings a hard link into the root, while it stays in the shard of "links".
mkdir "$m/links"
for i in 1 2 3 4; do
    mkdir "$m/links/dir$i" && mv "$m/links/dir$i" "$m/exchanged$i" && touch "$m/links/$i.0"
    for name in 1 2 3 4; do ln "$m/links/$i.0" "$m/links/$i.$name"; done
    py 'import ctypes
sys.exit(ctypes.CDLL(None).renameat2(-100, os.fsencode(sys.argv[1]), -100, os.fsencode(sys.argv[2]), 2))' \
        "$m/links/$i.4" "$m/exchanged$i" || exit 1
done
describe "$m" >"$work/then"
rsync -aHX "$m/" "$ext4/copy/"

check "mkdir takes a snapshot" mkdir "$s/one"
check_errno EEXIST "its name is taken" mkdir "$work/b/.snapshots/one"

echo two >"$m/app/conf/a"
echo new >"$m/app/replaced"
printf changed | dd of="$m/app/patched" bs=1 seek=100000 conv=notrunc status=none
py 'os.setxattr(sys.argv[1], "user.colour", b"blue")' "$m/app/conf"
rm -r "$m/app/many" "$m/top" "$m/renamed1"
mv "$m/was" "$m/is"
chmod 700 "$m/app/empty"
echo later >"$m/later"
mkdir "$s/two"

# ---- it is an ordinary tree ----

check_same "a top-level name in another shard shows how many links its file has" \
    "$(stat -c %h "$work/b/.snapshots/one"/exchanged{1..4} | xargs)" "5 5 5 5"
check "it has all contents, links, attributes, owners and times" diff "$work/then" <(describe "$s/one")
check "another mount sees the same, also below .ctrl" diff "$work/then" <(describe "$work/b/.ctrl/snapshots/one")
check_same "the snapshots are listed" "$(ls -m "$s")" "one, two"
check "their directory is not" prints_nothing find "$m" "$m/.ctrl" -maxdepth 1 -name '*snapshots'
check_errno ENOENT "a snapshot has no control files" stat "$s/one/.ctrl"
check "diff -r finds no change" diff -r --no-dereference -x pipe "$ext4/copy" "$s/one"
check_same "diff -r finds the changes between snapshots" \
    "$(diff -rq --no-dereference -x pipe "$s/one/app" "$s/two/app" | wc -l)" 5
check "rsync finds nothing to do" prints_nothing rsync -aHXni --omit-dir-times "$s/one/" "$ext4/copy/"
mkdir "$ext4/untarred"
check "tar reads it without a warning" tar -C "$s/one" --xattrs -cf "$work/one.tar" .
tar -C "$ext4/untarred" --xattrs -xf "$work/one.tar"
check "its archive is complete" diff -r --no-dereference -x pipe "$ext4/copy" "$ext4/untarred"
check "with the hard link" test "$ext4/untarred/app/hard" -ef "$ext4/untarred/app/conf/a"
check_same "du counts each file once" "$(du -sb "$s/one" | cut -f 1)" \
    "$(find "$ext4/copy" ! -type d ! -name hard -printf '%s\n' | awk '{ n += $1 } END { print n }')"
check_same "a program runs from it" "$("$s/one/app/echo" runs)" runs
check "a file can be mapped" py 'import mmap
f = open(sys.argv[1], "rb")
assert mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ)[:] == open(sys.argv[2], "rb").read()' \
    "$s/one/app/patched" "$work/large"
check_same "the working directory has its path" "$(cd "$s/one/renamed1" && pwd -P)" "$s/one/renamed1"
check "a shared lock is granted" flock -s "$s/one/top" true
check "modes let others read" as_nobody grep -q one "$s/one/app/hard"
check_errno EACCES "and keep them out" as_nobody cat "$s/one/app/secret"
check_errno EACCES "only the administrator takes snapshots" as_nobody mkdir "$s/mine"
check_errno EACCES "and drops them" as_nobody rmdir "$s/one"

deep=$(py 'print("/".join(["d" * 200] * 8))')
mkdir -p "$m/is/$deep" && echo deep >"$m/is/$deep/f" && mkdir "$s/deep"
check_same "a path may be longer than a key" "$(cat "$s/deep/is/$deep/f")" deep

ino() { stat -c %i "$1"; }
check_same "an unchanged file keeps its number" "$(ino "$s/one/app/large")" "$(ino "$work/b/.snapshots/two/app/large")"
check "a changed one does not" test "$(ino "$s/one/app/patched")" != "$(ino "$s/two/app/patched")"
check "nor does a directory" test "$(ino "$s/one/renamed2")" != "$(ino "$s/two/renamed2")"
check "the live file has another" test "$(ino "$s/one/app/large")" != "$(ino "$m/app/large")"
check "listings have the numbers that stat has, all below 2^53" py '
for top in sys.argv[1:]:
    for e in os.scandir(top): assert e.inode() == os.lstat(e.path).st_ino < 2**53, e.path' "$s" "$s/one" "$s/one/app"

for change in 'open("top", "w")' 'open("new", "w")' 'os.truncate("top", 0)' 'os.chmod("top", 0)' 'os.unlink("top")' \
    'os.mkdir("new")' 'os.rmdir("app/empty")' 'os.rename("top", "new")' 'os.symlink("x", "new")' 'os.mkfifo("new")' \
    'os.link("top", "new")' 'os.setxattr("top", "user.a", b"")' 'os.removexattr("app/conf", "user.colour")' \
    'os.rename("../../later", "new")' 'open("../new", "w")'; do
    check_errno EROFS "$change" py "os.chdir(sys.argv[1]); $change" "$s/one"
done
check_errno EXDEV "a file cannot be linked into the live tree" ln "$s/one/app/large" "$m/app/linked"

# ---- restoring ----

rm -r "$m/app"
read_before=$(stat_of a read_bytes) written_before=$(stat_of a write_bytes)
check "cp -a restores a directory" cp -a "$s/one/app" "$m/"
check "only the patched file is copied" test $(($(stat_of a write_bytes) - written_before)) -lt 3001000
check "and read" test $(($(stat_of a read_bytes) - read_before)) -lt 3001000
check "all is as it was" prints_nothing rsync -aHXnic "$ext4/copy/app/" "$work/b/app/"
written_before=$(stat_of a write_bytes)
check "cp -a restores over a file" cp -a "$s/one/app/large" "$m/app/large"
check_same "by a clone" "$(stat_of a write_bytes)" "$written_before"
check "cp copies the bytes to another shard" cp "$s/one/app/large" "$m/renamed2/"
check "that copy is equal" cmp "$work/large" "$work/b/renamed2/large"

mkdir "$m/data"
git() { command git -c user.name=x -c user.email=x@x -C "$m/data/git" "$@"; }
mkdir "$m/data/git" && git init -q && cp "$work/large" "$m/data/git/" && git add -A && git commit -qm first
head=$(git rev-parse HEAD)
# The snapshot falls into a transaction that has already written pages of the database.
check "a snapshot is taken during a transaction" py 'import sqlite3
db = sqlite3.connect(sys.argv[1], isolation_level=None)
for statement in "pragma cache_size = 5", "create table t (n, pad)", "begin": db.execute(statement)
db.executemany("insert into t values (1, zeroblob(1000))", [()] * 300)
for statement in "commit", "begin", "update t set n = 2": db.execute(statement)
os.mkdir(sys.argv[2])
db.execute("commit")' "$m/data/db" "$s/programs"
rm -r "$m/data"
cp -a "$s/programs/data" "$m/"
check "it has the journal" test -s "$m/data/db-journal"
check_same "SQLite rolls back" "$(sqlite3 "$m/data/db" 'pragma integrity_check; select sum(n) from t' | xargs)" "ok 300"
check "git finds its repository whole" git fsck --full --strict --no-progress
check_same "and clean" "$(git rev-parse HEAD) $(git status --porcelain)" "$head "

# ---- dropping ----

is_stale() { LC_ALL=C "$@" 2>&1 | grep -q "Stale file handle"; }
exec 3<"$s/two/app/large" 4<"$work/b/.snapshots/two/app/large"
check "rmdir drops a snapshot" rmdir "$s/two"
check_errno ESTALE "an open file of it is stale" py 'os.pread(3, 1, 2000000)'
check "soon on the other mount, too" wait_until 20 is_stale py 'os.posix_fadvise(4, 0, 0, 4); os.pread(4, 1, 2000000)'
exec 3<&- 4<&-
check_errno ENOENT "its name is gone at once" stat "$work/b/.snapshots/two/later"
cat "$work/b/.snapshots/deep/later" >/dev/null
echo latest >"$m/later" && rmdir "$s/deep" && mkdir "$s/deep"
check_same "a name that is used again has the new files" "$(cat "$work/b/.snapshots/deep/later")" latest
check "the older snapshot is untouched" diff "$work/then" <(describe "$s/one")
check_errno EINVAL "a bad name is refused" mkdir "$s/a"$'\n'"b"
check "with its cause" grep -q "mkdir.*EINVAL" "$m/.ctrl/error"

# ---- the name .snapshots ----

mount_start named snapdir=.history && mount_start plain snapdir=none,ctrl=ro || exit 1
check "snapdir= gives another name" test -d "$work/named/.history/one" -a ! -e "$work/named/.snapshots"
check "or none" test ! -e "$work/plain/.snapshots" -a ! -e "$work/plain/none"
check "a file can have the name" writes "$work/plain/.snapshots" mine
check_same "and wins" "$(cat "$s")" mine
check_same "the snapshots are still below .ctrl" "$(cat "$m/.ctrl/snapshots/one/top")" top
rm "$s"
check_same "they are back when the file is removed" "$(cat "$s/one/top")" top
check_errno EROFS "ctrl=ro forbids taking" mkdir "$work/plain/.ctrl/snapshots/x"
check_errno EROFS "and dropping" rmdir "$work/plain/.ctrl/snapshots/one"

# ---- mounts of one directory ----

mount_with() {
    echo "$*" >"$m/.ctrl/invite" && (umask 077 && cat "$m/.ctrl/invite" >"$work/keys/$1") || die "no invite for $1"
    mount_start "$1" "key=$work/keys/$1" || exit 1
}
tenant=$m/renamed3/tenant
mkdir "$tenant" && echo earlier >"$tenant/f" && mkdir "$s/earlier" && rm -r "$tenant"
mkdir -p "$tenant/$deep" && cp "$work/large" "$tenant/f" && echo deep >"$tenant/$deep/f" && mkdir "$s/now"
mount_with writer write renamed3/tenant max=10M
mount_with reader read renamed3/tenant
mount_with everywhere read /
mount_start prefix prefix=renamed3/tenant,ctrl=none || exit 1
for name in writer reader prefix; do
    own=$work/$name/.snapshots
    check "$name sees its directory" diff -r "$tenant" "$own/now"
    check "$name does not see an earlier directory of that name" prints_nothing find "$own"/{earlier,one} -mindepth 1
    check_errno ENOENT "nor a file in it" cat "$own/earlier/f"
    check_fails "$name takes no snapshot" mkdir "$own/x"
    check_fails "$name drops none" rmdir "$own/now"
done
check_same "no snapshot shows the list of credentials" "$(ls -A "$work/everywhere/.snapshots/now")" "$(ls -A "$m")"
mkdir "$s/invited"
check_errno ENOENT "nor can it be opened" cat "$work/everywhere/.snapshots/invited/.rgkvfs-keys"
check_same "nor listed" "$(ls -A "$work/everywhere/.snapshots/invited")" "$(ls -A "$m")"
rm "$work/writer/f"
check "an invited mount restores" cp -a "$work/writer/.snapshots/now/f" "$work/writer/f"
check_same "by a clone" "$(stat_of writer write_bytes)" 0
check "with the right contents" cmp "$work/large" "$tenant/f"
restore_often() { for i in 1 2 3 4; do cp "$work/writer/.snapshots/now/f" "$work/writer/$i" || return; done; }
check_errno EDQUOT "clones count against its limit" restore_often
mv "$m/renamed3" "$m/moved3" && mkdir "$s/moved"
check "a prefix mount follows a rename of its directory" diff -r "$work/prefix/" "$work/prefix/.snapshots/moved"
check "and still has its older snapshots" cmp "$work/large" "$work/prefix/.snapshots/now/f"
mv "$m/moved3/tenant" "$m/moved3/lodger"
tenant=$m/moved3/lodger
mount_start late prefix=moved3/lodger || exit 1
mount_start latest "prefix=moved3/lodger,key=$work/keys/everywhere" || exit 1
for name in writer late latest; do
    check "$name has a snapshot from before a rename" cmp "$work/large" "$work/$name/.snapshots/invited/f"
done

mkdir "$m/volume" && echo first >"$m/volume/old"
mount_start volume prefix=volume || exit 1
mount_with guest write volume
mkdir "$s/first"
exec 3<"$work/volume/.snapshots/first"
check "a tenant has its files" test -e "$work/volume/.snapshots/first/old" -a -e "$work/guest/.snapshots/first/old"
rm -r "$m/volume"
check_errno ENOENT "a credential without its directory gets an error, and no empty snapshot" \
    ls "$work/guest/.snapshots/now"
mkdir "$m/volume" && echo second >"$m/volume/new" && mkdir "$s/second"
check_errno ENOENT "the next tenant of a running mount does not see them" cat "$work/volume/.snapshots/first/old"
check_errno ESTALE "nor through an open directory" py 'os.open("old", os.O_RDONLY, dir_fd=3)'
exec 3<&-
for name in volume guest; do
    check "$name has the new directory in a snapshot" wait_until 10 grep -qs second "$work/$name/.snapshots/second/new"
    check_same "and nothing in the older one" "$(ls -A "$work/$name/.snapshots/first" 2>&1)" ""
done
done_testing
