# shellcheck shell=sh
# The steps of an upgrade with one stop (../one_stop.sh). The marker `one_stop` lasts until the end of finish
# (upgrade.sh). It keeps the lines "peer ADDRESS" and "caller IP" for a repeated command, which cannot ask the stopped
# cluster. It also has the word "node" if this machine's node ran.

hold=/etc/systemd/system/rgkvd.service.d/one-stop.conf

# stop_node LINES: stores LINES in the marker, and stops the node. The drop-in keeps the node stopped across a boot.
# Otherwise an interrupted upgrade could leave one node with the new format beside others with the old one.
stop_node() {
    lock
    put_marker mounts_stopped
    put_marker one_stop "$(printf '%s\n' "$1" && ! systemctl -q is-active rgkvd.service || echo node)"
    mkdir -p ${hold%/*} &&
        printf '%s\n' '# fuse/install.sh has stopped this node for an upgrade. To finish that, run it again.' \
            '[Unit]' "AssertPathExists=!$state/one_stop" >$hold &&
        sync $hold ${hold%/*} ${hold%/*/*} && systemctl daemon-reload || exit
    [ "$(systemctl show -P LoadState rgkvd.service)" = not-found ] || systemctl stop rgkvd.service
    [ -z "$(running_old_nodes)" ] || fail "the node cannot be stopped"
}

# agree DATA: lets the new node raise the format of its data directory.
agree() {
    local directory
    lock
    old_directories "$1" | while read -r directory; do
        touch "$directory/upgrade-agreed" && sync "$directory" || exit
    done
}

remove_hold() {
    rm -f $hold
    rmdir ${hold%/*} 2>/dev/null
    systemctl daemon-reload
}

# Starts the node if it ran before, or if a boot would start it.
start_node() {
    lock
    remove_hold
    grep -qx node $state/one_stop || { has_node_settings && systemctl -q is-enabled rgkvd.service; } || return 0
    put_marker services rgkvd.service
    systemctl start rgkvd.service || fail "the node does not start: see journalctl -u rgkvd"
}

cluster_serves() { find_node && why="a group has no leader" && ! echo "$view" | grep -qx down; }

# Reports `no_quorum` with the reason if the node runs, but its cluster does not come up.
await_quorum() {
    [ "$(systemctl is-active rgkvd.service)" != inactive ] || return 0
    if ! retry_until_stalled 30 cluster_serves >&2; then
        report no_quorum "${why%% (*}"
    elif ! is_listed_as removed; then
        report role member
        report_view
    fi
}
