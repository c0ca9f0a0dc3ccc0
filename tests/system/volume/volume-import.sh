#!/bin/bash
# `rgkvfs volume import`, the hidden directory in which it works, and the shards of new volumes.
. "${top_srcdir:-.}/tests/lib/small-disk-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
for program in setfacl setfattr setcap strace script; do
    has "$program" "imports" || done_testing
done
limit 240
chmod 755 "$work"
small_disk 1 250M
with_dictated_space cluster_start 1 1 64
mount_start a acl,allow_other && join_all 101 || exit 1
m=$work/a
builddir=$(realpath "$builddir")
mkdir "$work/local" && mount -t tmpfs tmpfs "$work/local" || skip "no tmpfs"
mounted[local]=1
cd "$work/local" || exit 1

import() { "$rgkvfs" volume import "$@" "$m"; }
attribute() { getfattr --absolute-names --only-values -n "$1" "$m/$2"; }
hidden() { find "$m" "$m/.volumes" -maxdepth 1 -name '.staging-*'; }
as_user() { setpriv --reuid 4242 --regid 4242 --clear-groups "$@"; }
describe() (
    cd "$1" || exit 1
    find . -printf '%p %y %m %U:%G %T@ %l\n' -type f -printf '%p %s %n\n' | sort
    find . -type f -size -9M -exec md5sum {} + | sort
    find . -print0 | sort -z | xargs -0 getfattr -h -d -e hex -m '^(user|security|system)\.' --
)
is_copy() { diff <(describe "$1") <(describe "$m/$2"); }
let_a_minute_pass() { sed -i 's/"until_logged_s": *[0-9]*/"until_logged_s":0/' "$m"/.volumes/.staging-*; }
left_nothing() { [ ! -e "$m/$1" ] && same "$(hidden)" ""; }

# ---- a tree with everything ----
mkdir -p tree/{dir/empty,.snapshots} && (
    cd tree || exit 1
    head -c 300000 /dev/urandom >dir/data && ln dir/data link && ln -s /nowhere dangling && mkfifo pipe
    python3 -c 'import socket; socket.socket(socket.AF_UNIX).bind("stale.sock")'
    echo odd >$'-odd \e\n\xff' && echo long >"$(printf 'n%.0s' {1..255})" && echo tool >tool
    truncate -s 1T sparse && echo end >>sparse
    chown -hR 999:70 . && chmod 4750 tool && setcap cap_net_raw+p tool
    setfacl -m u:4242:rx,d:g:77:rwx . dir && setfattr -n user.note -v hello . dir/data
    find . -exec touch -h -d '2001-02-03 04:05:06.789012345' {} +
) || die "the tree cannot be made"
check_same "an import is silent" "$(import tree db size=50M private=true 2>&1; echo $?)" 0
check_same "it keeps access times on both sides" "$(stat -c %X tree/dir tree/link "$m/db/link" | uniq | wc -l)" 1
check "the volume equals the source" is_copy tree db
check "a hole stays one" test "$(stat -c %b "$m/db/sparse")" -lt 1000
check_same "hard links stay linked" "$(stat -c %i "$m/db/link")" "$(stat -c %i "$m/db/dir/data")"
check_same "it has its limit, and no owner" "$(field db limit) $(field db owner)" "52428800 -"
check_status 2 "it is private" as_user ls "$m/db"
check "nothing hidden is left" prints_nothing hidden
check "an existing name is refused" exits 1 "already" import tree db
ln -s tree ./-link
check "the source may be a link that begins with a dash" "$rgkvfs" volume import -- -link open private=false "$m"
check "that copy is equal, too" is_copy tree open
check "and open to users" as_user test -r "$m/open"
check "the source may lie in the cluster" import "$m/db" second
check "that copy is equal, too" is_copy "$m/db" second
check "an imported volume can be removed" "$rgkvfs" volume remove second "$m"

# ---- refusals ----
mkdir -p small odd/mounted && echo one >small/f && echo two >odd/f
check "uid= replaces the top directory's owner" import small owned uid=7
check_same "and no other" "$(stat -c %u "$m/owned" "$m/owned/f" | xargs)" "7 0"
check "a file is no source" exits 3 "Not a directory" import small/f no
check "a missing source is named" exits 3 "missing cannot be imported" import missing no
check "too small a limit is refused" exits 1 "size= allows only 100 KiB" import tree no size=100K
mknod odd/null c 1 3 && mount -t tmpfs tmpfs odd/mounted && touch odd/mounted/f || die "the odd tree cannot be made"
setfattr -n trusted.overlay.opaque -v y odd/f
check "a device is named" exits 1 "odd/null is a device" import odd no
check "another file system is named" exits 1 "odd/mounted is another file system" import odd no
check "a lost attribute is named" exits 0 "odd/f loses its attribute trusted.overlay.opaque" import --force odd forced
check_same "--force copies the rest" "$(cd "$m/forced" && find . | sort | xargs)" ". ./f ./mounted"
umount odd/mounted
mkdir -p far reserved/.ctrl && touch -d 2400-01-01 far/f && setfattr -n user.rgkv.ttl -v 100 far/f
check "a lifetime is named" exits 0 "far/f loses its attribute user.rgkv.ttl" import far far
check "so is a time that does not fit" exits 0 "far/f loses its time" import far far2
check "a reserved name is refused" exits 1 "reserved/.ctrl has a name that is reserved" import reserved no
check "a missing cp is named" grep -q "^rgkvfs: cp cannot" <(PATH=/none import small no 2>&1)
mkdir -p "$m/office/a/payroll" && touch "$m/office/f" && setfattr -n user.rgkv.ttl -v 1000 "$m/office/f"
setfattr -n trusted.rgkv.private -v 1 "$m/office/a/payroll"
check "a lifetime in the cluster is named" exits 0 "never expires" import "$m/office" office2 private=false
check_same "a private directory inside stays so" "$(attribute trusted.rgkv.private office2/a/payroll)" 1
"$rgkvfs" volume snapshot office@s "$m" >/dev/null
for option in snapshot=office@s prefix=office; do
    kind=${option%=*}
    mount_start "$kind" "$option" && import "$work/$kind" "from-$kind" private=false
    check_same "also from a mount with $kind=" "$(attribute trusted.rgkv.private "from-$kind/a/payroll")" 1
    mount_stop "$kind"
done
mkdir large && touch large/f
for i in 1 2 3; do setfattr -n "user.$i" -v "$(printf 'x%.0s' {1..30000})" large/f; done
check "attributes that do not fit are a failure" exits 1 "large/f: its attribute user." import large no
mkdir huge && fallocate -l 260M huge/f
check "too little room is refused" exits 1 "has free space for only" import huge no
rm -r huge
check "the cluster's root is refused" exits 3 "root cannot be imported" import "$m" no
check "no refusal leaves anything" left_nothing no

# ---- while it runs ----
# This cp copies, and then waits for the test.
mkdir bin && cat >bin/cp <<'END' && chmod +x bin/cp
#!/bin/sh
/bin/cp "$@" && touch "$GATE.copied" || exit
until [ -e "$GATE.open" ]; do sleep 0.05; done
END
start() {
    GATE=$work/$1 PATH=$PWD/bin:$PATH "$rgkvfs" volume import small "$2" "${@:3}" "$m" 2>"$work/$1.said" &
    importer=$!
    wait_until 30 test -e "$work/$1.copied" || die "the import does not copy: $(cat "$work/$1.said")"
}
ends() { touch "$work/$1.open" && wait "$importer"; same "$? $(grep -c "$3" "$work/$1.said")" "$2 1"; }

start changing no private=false
check_fails "the volume has not appeared yet" test -e "$m/no"
check_status 2 "users cannot enter the hidden directory" as_user ls "$m"/.staging-*
check_same "the mount is not on the host" "$(grep -c /run/rgkvfs/import /proc/self/mountinfo)" 0
echo more >>small/f
check "a source that changes fails the import" ends changing 1 "small/f has another size"
# A write through a mapping may leave the file's mtime unchanged. The test simulates that by setting the mtime back.
head -c 600K /dev/urandom >small/table && truncate -s 1T small/sparse && echo end >>small/sparse
ln small/table small/table2 && cp small/f small/punched && truncate -s 9M small/punched
echo middle | dd of=small/punched bs=1M seek=4 conv=notrunc status=none
touch -d 2001-02-03 small/*
start silent no
printf 12345678 | dd of=small/table bs=1 seek=$((600 * 1024 - 8)) conv=notrunc status=none
echo new | dd of=small/sparse bs=1G seek=500 conv=notrunc status=none
fallocate --punch-hole -o 4M -l 1M small/punched
touch -d 2001-02-03 small/{table,sparse,punched}
check "a change that leaves size and time alone fails it, too" ends silent 1 "small/table2\? differs from its copy"
check "also in a hole" grep -q "small/sparse differs from its copy" "$work/silent.said"
check "and also a new hole" grep -q "small/punched differs from its copy" "$work/silent.said"
check "no other file is named" grep -q "in 3 places" "$work/silent.said"
rm small/{table,table2,sparse,punched}
start undone no
chmod +t small/f && chmod -t small/f
check "a change that was undone fails it" ends undone 1 "small/f was changed during the import"
refuses_writer() { exits 1 "small/f is open for writing" "$@"; }
mkdir failing && ln -s /bin/false failing/cp
exec {writer}>>small/f
check "a file that is open for writing fails it before the copy" \
    refuses_writer env PATH="$PWD/failing:$PATH" "$rgkvfs" volume import small no "$m" {writer}>&-
check "also with --force" refuses_writer "$rgkvfs" volume import --force small no "$m" {writer}>&-
exec {writer}>&-
check "so does a mapping without a descriptor" refuses_writer python3 -c 'import ctypes, os, subprocess, sys
fd = os.open("small/f", os.O_RDWR)
ctypes.CDLL(None).mmap(None, ctypes.c_size_t(1), 3, 1, fd, ctypes.c_long(0))  # PROT_READ | PROT_WRITE, MAP_SHARED
os.close(fd)
sys.exit(subprocess.call(sys.argv[1:]))' "$rgkvfs" volume import small no "$m"
start late no
exec {writer}>>small/f
check "and a writer that comes during the copy" ends late 1 "small/f is open for writing"
exec {writer}>&-
check "a reader does not" import small beside-reader 9<small/f
start stopped no
kill -TERM "$importer"
check "a signal ends it" ends stopped 1 interrupted
check "none of them leaves anything" left_nothing no

start loser race shared=true
let_a_minute_pass
check "a second import takes the name" import tree race
check_same "and leaves an old directory alone while its command runs" "$(hidden | wc -l)" 2
record=$(cat "$m/.volumes/race")
check "the first import loses" ends loser 1 already
check "the winner's files stay" is_copy tree race
check_same "and its record" "$(cat "$m/.volumes/race")" "$record"

(wait_until 30 grep -qs "copying the files" "$work/terminal"; touch "$work/shown.open") &
GATE=$work/shown PATH=$PWD/bin:$PATH TERM=xterm script -qfec "$rgkvfs volume import small shown $m" "$work/terminal" \
    >/dev/null </dev/null
check "a terminal shows progress" grep -q "copying the files" "$work/terminal"
check "which counts the names, too" grep -q "of 1[.0]* KiB" "$work/terminal"

# ---- kills ----
start killed no size=1040
warns_of() { grep -q "directory $1" <("$rgkvfs" status "$m"); }
check "a volume may be imported nearly full" import small tight size=1040
check "the status warns of that" wait_until 20 warns_of tight
check_fails "but not of an unfinished one" warns_of .staging
children=$(children_of "$importer")
{ kill -KILL "$importer" && wait "$importer"; } 2>/dev/null
for child in $children; do check "a child dies with the command" wait_until 10 process_gone "$child"; done
check_same "it leaves its directory and the record" "$(hidden | wc -l)" 2

# The command is killed before its first request, then before its second, and so on.
killed_at() { strace -o /dev/null -e "inject=write,writev:signal=KILL:when=$1" "${@:2}"; }
export ASAN_OPTIONS=${ASAN_OPTIONS:+$ASAN_OPTIONS:}detect_leaks=0 # LeakSanitizer does not work under strace.
mkdir "$m/.volumes/aside"
for ((step = 1; step < 200; step++)); do
    killed_at "$step" "$rgkvfs" volume import small "k$step" size=1M "$m" && break
    mv "$m"/.volumes/.staging-* "$m/.volumes/aside" # Else the next run would spend its steps on purging them.
    [ -e "$m/k$step" ] || continue
    check "a volume that has appeared is whole" is_copy small "k$step"
    check_same "and has its limit" "$(field "k$step" limit)" 1048576
    check "and its record" "$rgkvfs" volume remove "k$step" "$m"
done 2>/dev/null
check "the kills have covered the steps" test "$step" -gt 15 -a "$step" -lt 200
figure kills "$step"
mv "$m"/.volumes/aside/.staging-* "$m/.volumes"
for ((i = step - 6; i < step; i++)); do check "the command works again after a kill" import small "k$i"; done
no_live_owner() { prints_no 'silent_s=[0-8] ' cat "$m/.ctrl/volumes"; }
check "the owners' leases end" wait_until 30 no_live_owner
check "an import works beside leftovers" import small beside
check "it erases those whose owner has died" prints_no '^.staging-.* silent_s=9' cat "$m/.ctrl/volumes"
check "and spares those that may be about to get one" test -n "$(hidden)"
let_a_minute_pass
check "the next import works" import small next
check "and erases all leftovers" prints_nothing hidden

# ---- shards ----
mapfile -t names < <("$builddir/key_shard" "$shards" v{0..999} | sed -n "s/^$(attribute user.rgkv.shard db) //p")
check "a volume is made although its shard is taken" "$rgkvfs" volume create "${names[0]}" size=1M uid=5 "$m"
check_same "it has its options" "$(field "${names[0]}" limit) $(stat -c %u "$m/${names[0]}")" "1048576 5"
check "so is an imported one" import small "${names[1]}"
check_same "each has a shard of its own" \
    "$(for name in db "${names[@]:0:2}"; do attribute user.rgkv.shard "$name" && echo; done | sort -u | wc -l)" 3
racers=()
for i in 1 2 3 4; do
    "$rgkvfs" volume create "${names[2]}" "$m" 2>>"$work/racers" &
    racers+=($!)
done
wait "${racers[@]}"
check_same "racing creations make it, or find it" "$(grep -vc "exists already" "$work/racers")" 0
check "the volume is the plug-in's own" "$rgkvfs" volume remove "${names[2]}" "$m"
check "and nothing hidden is left" prints_nothing hidden

# ---- full disks ----
start dead no
dictate_free 30 "$work/node1"
is_full() { ! { echo x >"$m/probe"; } 2>/dev/null; }
wait_until 30 is_full || die "the disk is not full"
check "an import fails on full disks" exits 1 "full" import small no
check_same "and leaves a running one alone" "$(hidden | wc -l)" 2
{ kill -KILL "$importer" && wait "$importer"; } 2>/dev/null
check "its lease expires" wait_until 30 no_live_owner
check "the next one fails, too" exits 1 "full" import small no
check "but it erases the leftover" prints_nothing hidden
cd / || exit 1
done_testing
