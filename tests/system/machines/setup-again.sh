#!/bin/bash
# init and connect are killed at each of their steps, and repeated. init takes the files of a private store over.
. "${top_srcdir:-.}/tests/lib/setup-lib.sh" || exit 1
has strace "interruptions" || skip "no strace"
limit 400
machines_make 4

# killed_at CALLS N I ARGUMENT…: true if the command was killed before its Nth such system call.
killed_at() {
    on "$3" strace -o "$work/trace" -e "trace=$1" -e "inject=$1:signal=KILL:when=$2" "$rgkvfs" "${@:4}" >"$work/out"
    grep -q "killed by SIGKILL" "$work/trace"
} 2>/dev/null

# survives_each_sync CHECK I ARGUMENT…: a sync precedes and follows each rename. Each round begins with the same files.
survives_each_sync() {
    local n=1 dir=$work/$2
    tar -C "$dir" -cf "$work/before.tar" --exclude=alternatives etc lib
    while killed_at fsync $n "${@:2}"; do
        says 0 "no systemd" "${@:2}"
        check "the files are right after an interruption at sync $n" "$1" "$2"
        rm -rf "$dir"/{etc/rgkvfs,etc/default,lib/rgkv}
        tar -C "$dir" -xf "$work/before.tar"
        n=$((n + 1))
    done
    check "$3 was interrupted several times" test $n -gt 5
}
has_mount() { [ "$(grep -cE '=(allow_other,hard|10.0.0.1:7400.*)$' "$work/$1/etc/default/rgkvfs")" = 2 ]; }
has_node() {
    grep -q 'auto --controllers 10.0.0.1:7400.* 64M' "$work/$1/etc/default/rgkvd" &&
        grep -q "$(cut -d ' ' -f 2 "$work/1/etc/rgkvfs/key")" "$work/$1/etc/rgkvfs/key"
}
has_both() { has_mount "$1" && has_node "$1"; }

# ---- init, over the quick start ----

on 1 mkdir /mnt/kv
run 1 /mnt/kv -o nfs || die "no private store"
on 1 sh -ec 'cd /mnt/kv; mkdir -m 750 d; seq 300000 >d/large; ln d/large d/hard; ln -s d/large link; echo x >".a b"
    chown 12:34 d/large; setfattr -n user.colour -v red d/large' || die "no files"
describe() {
    on "$1" sh -c 'cd /mnt/kv; find . -mindepth 1 -printf "%p %M %n %U:%G %T@ %l\n" | sort
        cksum link; getfattr -d link; getfacl -n link'
}
only_the_node_runs() { [ "$(processes 1 'rgkvd|rgkvfs' | wc -l)" = 1 ]; }
handles_on() { on "$1" python3 -B "$top_srcdir/tests/lib/handles.py" "${@:2}"; }
on 1 mkdir /mnt/kv/tree && handles_on 1 make /mnt/kv/tree && handles_on 1 take /mnt/kv/tree "$work/handles" ||
    die "no handles"
on 1 setfacl -m u:4001:rw,g::- /mnt/kv/link || die "no access control list"
files=$(describe 1)
survives_each_sync has_node 1 init /mnt/kv
start_printed 1
on 1 env -C /mnt/kv "$rgkvfs" init /mnt/kv >"$work/out" 2>&1
check "a store that is in use stays mounted" printed "end the programs that use it"
check "init is killed while it opens the store" killed_at waitid 1 1 init /mnt/kv
check "its mounts end with it" wait_until 60 only_the_node_runs
check "init is killed while it copies" killed_at wait4 1 1 init /mnt/kv
check "its mounts end with it" wait_until 60 only_the_node_runs
check "init is killed after the copy" killed_at fsync 1 1 init /mnt/kv
init_first
check_same "the cluster has the files of the store" "$(describe 1)" "$files"
on 1 mkdir /mnt/export && run 1 10.0.0.1 /mnt/export -o nfs || die "no export"
check "the handles of the store open none of the copies" handles_on 1 stale /mnt/export/tree "$work/handles"
must on 1 umount /mnt/export
check "the mount is that of the cluster" has_voters 1 1
check_fails "no helping mount is left" on 1 grep rgkvfs-init /proc/mounts
put 1 link newer
says 0 "copies nothing now" 1 init --take-over /mnt/kv
check_same "a newer file stays" "$(get 1 link)" newer

# ---- init, while it speaks with its node ----

says 1 "no private store" 3 init --take-over /mnt/kv
run 3 init /mnt/kv
start_printed 3
n=1
while killed_at write $n 3 init /mnt/kv; do n=$((n + 1)); done
check "init was interrupted several times" test $n -gt 5
check "it ends all the same" printed "rgkvfs connect"
check "its cluster serves files" put 3 a other

# ---- connect ----

survives_each_sync has_both 2 connect "$token" /mnt/kv
set_up 2 connect "$token" /mnt/kv

end 3 rgkvfs
end 3 rgkvd
cp -a "$work/3/lib/rgkv" "$work/data"
is_fresh() {
    has_both 3 && same "$(ls "$work/3/lib/rgkv")" former-1 && diff -r "$work/data" "$work/3/lib/rgkv/former-1"
}
survives_each_sync is_fresh 3 connect --fresh "$token" /mnt/kv
set_up 3 connect "$token" /mnt/kv
check "three machines vote" wait_until 60 has_voters 3 3

has_one_credential() {
    has_mount 4 && same "$(get 1 .ctrl/keys | grep -c ^kv4)" 1 && put 1 .ctrl/keys "remove kv4"
}
survives_each_sync has_one_credential 4 connect --client "$token" /mnt/kv
start_printed 4
check_same "the client has the files" "$(get 4 link)" newer
done_testing
