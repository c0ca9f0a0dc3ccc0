# shellcheck shell=sh
# The steps that install the programs: prepare, then install_packages or install_bundle, then finish. The marker
# `upgrading` lasts until the end of finish, and has the word "node" if the node ran at the beginning.
# The marker `mounts_stopped` says that the user had to stop the machine's mounts, because they were too old.

make_room() {
    lock
    put_marker services "$(expected_services)"
    if has_program rgkvfs && is_older "$(release_of rgkvfs)" "$floor_release"; then put_marker mounts_stopped; fi
    rm -rf $state/files
    mkdir -p $state/files
}

prepare() {
    lock
    check_restart
    make_room
}

begin_upgrade() {
    lock
    check_restart
    put_marker upgrading "$([ -z "$(node_sockets)" ] || echo node)"
}

show_upgrades_and_warnings() { grep -E ': upgraded from|: warning:' $log || true; }

# needrestart is suspended, because it would restart unrelated services. If apt fails, the function finishes dpkg's
# interrupted work (as after a power cut), updates apt's lists, and tries once more.
install_package() {
    export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
    echo "Installing the package $1."
    # shellcheck disable=SC2016 # The inner shell expands it.
    run_detached sh -c '
        apt() { apt-get -q -y -o DPkg::Lock::Timeout=600 -o Dpkg::Options::=--force-confold "$@"; }
        install() { apt install --reinstall --allow-downgrades --no-install-recommends --no-remove "$0"; }
        install && exit
        for package in $(dpkg-query -W -f "\${db:Status-Abbrev} \${Package}\n" rgkvd rgkvfs | sed -n "s/^..R //p"); do
            dpkg --unpack "${0%/*}/$package.deb"
        done
        dpkg --force-confold --configure --pending
        apt update
        install' "$state/files/$1.deb" ||
        fail "apt cannot install the package $1. Make \"apt --fix-broken install\" succeed there"
    show_upgrades_and_warnings
}

# apt can take long, so check_restart runs again before the node's package.
install_packages() {
    begin_upgrade
    install_package rgkvfs
    check_restart
    install_package rgkvd
}

install_bundle() {
    begin_upgrade
    tar -C $state/files -xzf $state/files/bundle.tar.gz --strip-components 1 || fail "the bundle cannot be unpacked"
    echo "Installing the bundle."
    run_detached sh $state/files/bundle.sh install || fail "the bundle cannot be installed"
    show_upgrades_and_warnings
}

# Upgrades the outdated mounts. Mounts that need a remount are ignored, because the checks have reported them.
mounts_are_upgraded() {
    local lines
    lines=$(rgkvfs upgrade --outdated 2>&1) || [ $? = 1 ] || lines="rgkvfs: rgkvfs upgrade has crashed"
    echo "$lines" | grep ': upgraded from'
    why=$(echo "$lines" | sed -n '/it needs a remount/!s/^rgkvfs: //p' | head -n 1 | tr -d '\n')
    [ -z "$why" ]
}

# finish_node RELEASE. The installation has restarted the node, unless the start failed or a policy forbade it.
finish_node() {
    if [ "$(systemctl is-active rgkvd.service)" = inactive ]; then
        ! has_node_settings || echo "The node was stopped, and stays so. To start it: systemctl start rgkvd"
    elif grep -qs node $state/upgrading; then
        if ! [ "/proc/$(node_pid)/exe" -ef "$(command -v rgkvd)" ]; then
            check_restart
            systemctl restart rgkvd.service || fail "the node does not start: see journalctl -u rgkvd"
        fi
        await_node "$1"
    elif [ -n "$(node_sockets)" ]; then # The node was down. Its cluster may have no majority before later upgrades.
        ! retry_until_stalled 5 find_node || await_node "$1"
    elif systemctl -q is-enabled rgkvd.service; then
        echo "The node does not serve, as before. journalctl -u rgkvd says why."
    fi
}

# finish RELEASE UNITS. The exit status is 3 if the node is down and a mount waits for the cluster. The caller then
# continues, because the cluster may recover only once the remaining machines are upgraded.
finish() {
    lock
    for program in rgkvd rgkvfs; do
        [ "$(release_of $program)" = "$1" ] || fail "$program does not report release $1: $($program --version 2>&1)"
    done
    finish_node "$1"
    for _ in 1 2 3; do mounts_are_upgraded && break; sleep 1; done
    case $(node_sockets):$why in :*"a call still waits"*) echo "$why" && exit 3 ;; esac
    [ -z "$why" ] || fail "a mount still runs the old program: $why"
    if has_marker mounts_stopped; then start_enabled_mounts && start_fstab_mounts || exit; fi
    await_services "$2"
    for marker in files mounts_stopped one_stop upgrading; do forget $marker; done
}
