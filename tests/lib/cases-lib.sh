# lib.sh, plus helpers for tests with other users, invited keys, or cases in Python. Bash.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
cases_py=$(realpath "$top_srcdir/tests/lib/cases.py")
chmod 755 "$work" # other users work there

# cases A B [ARGUMENT…] <<'PY': runs the cases (cases.py) below A and B, which are one directory on two mounts.
cases() { python3 "$cases_py" "$@"; }

# as USER COMMAND…: runs the command with USER as uid and gid, and no supplementary groups.
as() { setpriv --reuid "$1" --regid "$1" --clear-groups "${@:2}"; }

# Makes the nodes run as another user, so that the limits of invited keys apply: a node lets its own user in without a
# key. Call this before cluster_start.
nodes_as_another_user() {
    local user=4343
    install -d -o $user "$work/keys" "$work"/node{1,2,3}
    RGKVFS_KEY=$work/keys/key
    install -m 755 "$rgkvd" "$work/rgkvd"
    rgkvd=$work/rgkvd-as-user
    printf '#!/bin/sh\nexec setpriv --reuid %s --regid %s --clear-groups "%s" "$@"\n' $user $user "$work/rgkvd" \
        >"$rgkvd"
    chmod 755 "$rgkvd"
}

# invite NAME DIRECTORY: writes $work/keys/NAME, a key that may write below that directory. The mount `a` administers.
invite() {
    echo "$1 write $2" >"$work/a/.ctrl/invite" && (umask 077 && cat "$work/a/.ctrl/invite" >"$work/keys/$1") ||
        die "no invite for $2"
}

# mount_by NAME OPTIONS COMMAND…: as mount_start, but the command starts the mount: mount_by m ro setpriv …
mount_by() {
    mkdir -p "$work/$1"
    "${@:3}" "${mount_env[@]}" "$rgkvfs" "$controllers" "$work/$1" -o "$2" || die "mounting $1"
    mounted[$1]=1
    mount_pids+=("$(mount_pid "$1")")
    echo "${mount_pids[-1]}" >>"$work/pids"
}
