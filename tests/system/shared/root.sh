#!/bin/bash
# The root of a mount is a directory like any other: the cluster stores its owner, mode and times. That adds no round
# trip to a put, a dead group stops only its own shards, and .ctrl works without the cluster.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
nodes_as_another_user
cluster_start 3 1
mount_start a allow_other || exit 1
join_group 101 2 || exit 1
join_group 102 3 || exit 1
mount_start b allow_other || exit 1
a=$work/a b=$work/b

shown() { stat -c '%u:%g %a' "$1"; }
shows() { [ "$(shown "$1")" = "$2" ]; }
has_mtime() { [ "$(stat -c %Y "$1")" = "$2" ]; }

# ---- the root of the cluster: other mounts may lag by a second ----

check_same "at first the root belongs to the user who mounted" "$(shown "$a")" "0:0 755"
check "chown, chmod and touch" eval 'chown 33:34 "$a" && chmod 1775 "$a" && touch -d @1000000 "$a"'
check_same "this mount shows them at once" "$(shown "$a") $(stat -c %Y "$a")" "33:34 1775 1000000"
check "another mount shows owner and mode" wait_until 3 shows "$b" "33:34 1775"
check "… and the time" wait_until 3 has_mtime "$b" 1000000
mount_stop a && mount_start a allow_other
check_same "a remount keeps them" "$(shown "$a") $(stat -c %Y "$a")" "33:34 1775 1000000"
check "the owner makes a file in it" as 33 touch "$b/by-the-owner"
check_errno EACCES "another user does not" as 35 touch "$b/by-another"

cat >"$work/mtime.py" <<'PY'
lag = int(sys.argv[3])

def changes(call, *args):
    """The call changes the mtime of the root: on its own mount at once, on the other one after the lag."""
    before = [os.stat(top).st_mtime_ns for top in (top_a, top_b)]
    call(*args)
    assert os.stat(top_a).st_mtime_ns > before[0], f"{call.__name__}{args}: the mtime stays"
    what = f"{call.__name__}{args}: the mtime on the other mount"
    wait_until(lag, lambda: os.stat(top_b).st_mtime_ns > before[1], what)

@case
def each_change_of_a_name_changes_the_mtime(a, b):
    changes(put, f"{a}.file", b"x")
    changes(os.rename, f"{a}.file", f"{a}/file")
    changes(os.rename, f"{a}/file", f"{a}.back")
    changes(os.unlink, f"{a}.back")
    changes(os.rmdir, a)

@case
def python_imports_a_module_that_was_made_after_it_listed_the_root(a, b):
    import importlib.util
    sys.path[:] = [top_a]
    found = lambda name: importlib.util.find_spec(name) is not None
    for i, top in enumerate((top_a, top_a, top_b)):
        name = f"module{os.getpid()}_{i}"
        assert not found(name)
        put(f"{top}/{name}.py", b"pass\n")
        wait_until(0 if top == top_a else lag, lambda: found(name), f"the import of {top}/{name}.py")
PY
check "the mtime of the cluster's root" cases "$a" "$b" 3 <"$work/mtime.py"
check "tar can write its archive into the root that it reads" tar -C "$a" -cf "$a/root.tar" --exclude=.ctrl .
rm "$a/root.tar"

# ---- the root of a mount of one directory: no lag ----

for name in prefix invited; do
    install -d -o 33 -g 34 -m 700 "$a/$name"
    echo private >"$a/$name/f"
done
invite guest invited
mount_start prefix allow_other,prefix=prefix || exit 1
mount_start invited "allow_other,key=$work/keys/guest" || exit 1
for name in prefix invited; do
    check_same "$name: the root has the owner and mode of its directory" "$(shown "$work/$name")" "33:34 700"
    check "$name: the owner makes a file" as 33 touch "$work/$name/new"
    check_errno EACCES "$name: another user reads nothing" as 35 cat "$work/$name/f"
    chmod 750 "$work/$name"
    check_same "$name: chmod changes the directory" "$(shown "$b/$name")" "33:34 750"
    chown 35:35 "$b/$name"
    check_same "$name: a chown by another mount shows at once" "$(shown "$work/$name")" "35:35 750"
    check "$name: the mtime" cases "$work/$name" "$b/$name" 0 <"$work/mtime.py"
done

# ---- what it costs ----

mount_start plain timeout=1 || exit 1
round_trips() { awk '$1 == "round_trips" { print $2 }' "$work/plain/.ctrl/mount/stats"; }
# A lookup and a put, and for a file that exists an open between them: the mtime of the root adds none.
for each in 2 3; do
    before=$(round_trips) from=$SECONDS
    for i in {1..100}; do echo "$i" >"$work/plain/put$i"; done
    spent=$(($(round_trips) - before))
    # The mount reserves inode numbers once in each shard, and reads the root's attributes from each of the two groups
    # twice a second.
    check "100 puts in the root take $each round trips each ($spent)" \
        [ "$spent" -le $((100 * each + shards + 4 * (SECONDS - from + 1))) ]
done

# ---- a dead group, then a dead cluster ----

declare -A file_of
for i in {1..100}; do
    file_of[$(python3 -c 'import os, sys; print(int(os.getxattr(sys.argv[1], "user.rgkv.group")))' "$a/put$i")]=put$i
    [ ${#file_of[@]} != 2 ] || break
done
check_same "a mount without allow_other shows the root's owner" "$(stat -c %u "$work/plain")" 33
# Each group is dead once: either may hold the root's attributes.
for dead in 2 3; do
    file=${file_of[$((dead == 2 ? 102 : 101))]}
    node_stop $dead
    for name in plain b; do
        check "$name: without node $dead the other group's file is written" \
            timeout -s KILL 5 bash -c 'echo "$1" >"$0"' "$work/$name/$file" $dead
        check_same "$name: … and read" "$(timeout -s KILL 5 cat "$work/$name/$file")" $dead
        check_same "$name: … and the root has its last known attributes" \
            "$(timeout -s KILL 5 stat -c %u "$work/$name")" 33
    done
    node_continue $dead
done

for i in 1 2 3; do node_stop $i; done
for name in a plain prefix invited; do
    check "$name: .ctrl answers while the cluster is silent" \
        timeout -s KILL 5 grep -q ^requests "$work/$name/.ctrl/mount/stats"
done
for i in 1 2 3; do node_kill $i; done
for name in a plain prefix invited; do
    check "$name: … and while it is dead" timeout -s KILL 5 grep -q ^requests "$work/$name/.ctrl/mount/stats"
done
done_testing
