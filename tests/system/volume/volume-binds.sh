#!/bin/bash
# A bind mount inside a volume stays mounted. The kernel detaches such a mount when a name on its path becomes invalid,
# and kernels differ in that. So CI also runs this script in tests/vm.sh.
. "${top_srcdir:-.}/tests/lib/volume-cases-lib.sh" || exit 1
limit 90
one_group
volume_start v app cache_size=64K
v=$work/v
mkdir "$work/host"
echo bound >"$work/host/file"

bind_file() { : >"$v/$1" && mount --bind "$work/host/file" "$v/$1" || die "binding $1"; }
bind_directory() { mkdir -p "$v/$1" && mount --bind "$work/host" "$v/$1" || die "binding $1"; }
is_bound() { [ "$(<"$v/$1")" = bound ]; }
set_options() { echo "$1" >"$v/.ctrl/mount/options" || die "setting $1"; }

# overflow_cache DIRECTORY: makes several times as many names as the cache holds.
overflow_cache() {
    mkdir "$v/$1" && (cd "$v/$1" && touch {1..500}) && sync "$v" && ls -l "$v" "$v/$1" >/dev/null || die "filling $1"
}

# ---- the cache ----

bind_file file
bind_directory directory
bind_file linked
mkdir "$work/plain"
mount --bind "$v" "$work/plain" && ln "$work/plain"/{linked,link} && umount "$work/plain" || die "no hard link"
overflow_cache first
for path in file directory/file linked; do check "$path stays bound when the cache is full" is_bound $path; done

check "the mount is upgraded" says 0 "upgraded from" "$rgkvfs" upgrade "$v"
overflow_cache second
for path in file directory/file linked; do check "$path stays bound after an upgrade" is_bound $path; done

# ---- calls that fail in an outage ----

set_options cache_size=16M
bind_directory made/below
bind_directory kept/below
set_options timeout=1
node_stop 1
lease_has_lapsed() { ! ls "$v/made"; }
wait_until 20 lease_has_lapsed || die "the volume goes on without its lease"
check_errno EEXIST "mkdir finds a name that the kernel has" mkdir "$v/made"
set_options hard
rmdir "$v/kept" &
killed=$!
check "rmdir waits" wait_until 10 waits v rmdir
kill -KILL $killed
wait $killed 2>/dev/null
node_continue 1
sync "$v"
check "a directory stays bound after mkdir of its parent" is_bound made/below/file
check "and after a killed rmdir of its parent" is_bound kept/below/file
done_testing
