# shellcheck shell=sh
# The steps that give a machine its role. DATA and ADDRESS may be empty. The exit status 4 means that the cluster does
# not list the member whose data the machine has. The marker `untested` lasts until a new cluster has passed the check
# with the test file (verify.sh).

# without_hints COMMAND…: runs init, connect or resume, and hides its hints and its token.
without_hints() {
    local line failure=1
    { "$@" 2>&1; echo "status $?"; } | {
        while IFS= read -r line; do
            case $line in
            "status 0") return 0 ;;
            "status "*) break ;;
            '' | *rgkv1-* | "Run this as root"* | "Keep the line"* | "For volumes in"*) continue ;;
            # show_state says these once, when all machines have joined.
            *"fits with all its copies"* | "This cluster has no"*) continue ;;
            "rgkvfs: "*--fresh*) failure=4 ;;
            esac
            printf '%s\n' "$line"
        done
        return $failure
    }
}

# give_up MARKER STATUS: the marker stays only if the failed command has left something to finish.
give_up() {
    if [ "$2" = 4 ] || { [ ! -e /etc/rgkvfs/key ] && ! has_mount_settings; }; then forget "$1"; fi
    exit "$2"
}

# end_setup MARKER MOUNTPOINT
end_setup() {
    put_marker services "$(mount_unit "$2")"
    if has_node_settings; then put_marker services rgkvd.service; fi
    forget "$1"
}

# init MOUNTPOINT DATA ADDRESS CHECKED_ADDRESS. A node that was given no address follows the address of its machine.
# So init gets the address that the checks have chosen only if init might choose a different address by itself, or
# reports several addresses.
init() {
    local address="$3" output status=0
    lock
    put_marker founding
    rm -rf $removed # The units of a former cluster would find their volumes empty.
    case $(host_of "$4") in '' | "$(default_ip)" | "$(own_ips)") ;; *) address=$4 ;; esac
    output=$(without_hints rgkvfs init ${2:+--data "$2"} ${address:+--address "$address"} "$1") || status=1
    if [ $status != 0 ] && [ -n "$4" ] && [ -z "${output##*several addresses*}" ]; then
        without_hints rgkvfs init ${2:+--data "$2"} --address "$4" "$1" && status=0
    else
        printf '%s\n' "$output"
    fi
    [ $status = 0 ] || give_up founding 1
    rgkvfs grow on "$1" || fail "growth cannot be turned on"
    put_marker untested
    end_setup founding "$1"
}

# A cluster whose nodes have just started issues tokens only after its elections.
has_token() { token=$(rgkvfs token --ttl 600 2>&1) || { why=$token && return 1; }; }
token() {
    retry_until_stalled 30 has_token >&2 || fail "$why"
    report token "$token"
}

# connect MOUNTPOINT DATA ADDRESS MAY_REJOIN TOKEN. A member that the cluster lists keeps its copy even with --fresh.
connect() {
    local fresh=''
    lock
    if $4; then fresh=--fresh; fi
    put_marker joining
    forget resuming
    printf '%s\n' "$5" | without_hints rgkvfs connect $fresh ${2:+--data "$2"} ${3:+--address "$3"} - "$1" ||
        give_up joining $?
    end_setup joining "$1"
}

# resume MOUNTPOINT DATA ROLE. The marker records the role for a repeated run, because find_role would derive a
# different role from the new settings.
resume() {
    lock
    put_marker resuming "$3"
    without_hints rgkvfs resume ${2:+--data "$2"} "$1" || give_up resuming $?
    end_setup resuming "$1"
}

await_cluster() {
    retry_until_stalled 30 find_node >&2 ||
        fail "$why. Name the other machines of the cluster, too, or start their nodes"
    if is_listed_as removed; then
        report failure "it was removed from its cluster. With --rejoin it returns as a new member"
        return
    fi
    report role member
    report_view
}

report_started_node() {
    [ -n "$(node_sockets)" ] || return 0
    report_running_node
    report role "$role"
}

start_enabled_mounts() {
    put_marker services "$(enabled_mounts)"
    enabled_mounts | xargs -r -d '\n' systemctl --no-block start
}

start_fstab_mounts() {
    put_marker services "$(fstab_units -O nonoauto)"
    fstab_units -O nonoauto | xargs -r -d '\n' systemctl --no-block start
}

# replace ADDRESS: this machine takes the place of the member at that address.
replace() {
    retry_until_stalled 10 find_node || fail "$why"
    # A machine with the dead machine's address or disk has taken the place by itself.
    [ "$address" != "$1" ] && listed_machines | grep -qF " $1 " || return 0
    # shellcheck disable=SC2016 # The inner shell expands it.
    in_own_mount 0 rw 'rgkvfs replace "$0" "$1" /tmp/view' "$1" "$address"
}

# k0s and MicroK8s keep their kubelet's directory elsewhere.
enable_plugin() {
    lock
    set --
    for directory in /var/lib/k0s/kubelet /var/snap/microk8s/common/var/lib/kubelet; do
        [ -d /var/lib/kubelet/plugins_registry ] || [ ! -d $directory ] || set -- $directory
    done
    put_marker plugin
    rgkvfs plugin enable "$@" || return
    put_marker services rgkvfs-plugin.service
    forget plugin
}
