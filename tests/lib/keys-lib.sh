# cases-lib.sh, plus what the tests of rgkvfs get, put, del, export and import share. Bash.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1

install -m 755 "$rgkvfs" "$work/rgkvfs" # The build directory may be closed to other users.
rgkvfs=$work/rgkvfs
m=$work/a

# outcome COMMAND…: prints the exit status, and then the output and the errors.
outcome() {
    local output status=0
    output=$("$@" 2>&1) || status=$?
    echo "$status${output:+ ${output#rgkvfs: }}"
}
kv() { outcome "$rgkvfs" "$@"; }
kv_as() { outcome as "$1" "$rgkvfs" "${@:2}"; } # USER ARGUMENT…

# says PATTERN TEXT
# shellcheck disable=SC2053
says() { [[ $2 == $1 ]] || { echo "  is: $2"; return 1; }; }

has_scans() { [[ $(kv get "$m/none") == "1 "* ]]; }
await_scans() { wait_until 30 has_scans || die "the cluster has no scans: $(kv get "$m/none")"; }

# keys_cluster_start: two groups of one node each, the mount a for all users, and the mount b.
keys_cluster_start() {
    nodes_as_another_user
    cluster_start 2 1
    mount_start a allow_other && join_group 101 1 && join_group 102 2 && mount_start b || exit 1
    await_scans
}

# credential NAME RIGHTS: makes a credential. `by NAME COMMAND ARGUMENT…` uses it without a mount.
credential() {
    # shellcheck disable=SC2086
    (umask 077 && "$rgkvfs" invite "$1" $2 reusable "$m" >"$work/keys/$1") || die "no credential $1"
}
by() { RGKVFS_KEY=$work/keys/$1 kv "$2" --cluster "${@:3}"; }
