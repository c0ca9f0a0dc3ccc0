# shellcheck shell=sh
# Runs on each machine of install.sh, as root: the steps that change it. Each can be repeated. A step that takes several
# commands first puts a marker file into $state, which tells the next run of install.sh to finish the step.

fail() { echo "$(uname -n): $*" >&2 && exit 1; }

put_marker() { mkdir -p $state && echo "${2:-}" >>"$state/$1" && sync "$state/$1" $state || exit; }
forget() {
    rm -rf "${state:?}/$1"
    rmdir $state 2>/dev/null || true
}

# run_detached COMMAND…: runs a command that should not be cut short, in a session of its own. It shows the last line
# of the output now and then, and all lines after a failure.
run_detached() {
    log=$state/files/log
    { setsid -w "$@"; echo $? >$log.status; } >$log 2>&1 &
    tenths=0
    while kill -0 $! 2>/dev/null; do
        sleep 0.1
        tenths=$((tenths + 1))
        [ $((tenths % 100)) != 0 ] || echo "Still working. The last line: $(tr '\r' '\n' <$log | grep . | tail -n 1)"
    done
    [ "$(cat $log.status)" = 0 ] || { cat $log >&2 && return 1; }
    grep -E ': upgraded from|: warning:' $log || true
}

# ---- installing and upgrading ----

prepare() {
    lock
    check_restart
    rm -rf $state/files
    mkdir -p $state/files
}

begin_upgrade() {
    lock
    check_restart
    put_marker upgrading "$([ -z "$(node_sockets)" ] || echo node)"
}

# needrestart would restart other services of this machine. apt's lists may be missing or outdated. After a
# power cut, apt refuses all work until dpkg has finished what it had begun.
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
        fail "apt cannot install the package $1"
}

# The mounts go first, because a new node may refuse an old mount. apt can take long, so the cluster is asked again.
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
}

# The checks have named the mounts that need a remount.
mounts_are_upgraded() {
    lines=$(rgkvfs upgrade --outdated 2>&1) || [ $? = 1 ] || lines="rgkvfs: rgkvfs upgrade has crashed"
    echo "$lines" | grep ': upgraded from'
    why=$(echo "$lines" | sed -n '/it needs a remount/!s/^rgkvfs: //p' | head -n 1 | tr -d '\n')
    [ -z "$why" ]
}

# finish RELEASE. The installation has restarted the node, unless the start has failed or a policy has forbidden it.
# The exit status is 3 if the node is down and a mount waits for the cluster, which may need the later machines.
finish() {
    lock
    for program in rgkvd rgkvfs; do
        [ "$(release_of $program)" = "$1" ] || fail "$program does not report release $1: $($program --version 2>&1)"
    done
    if grep -qs node $state/upgrading; then
        if ! [ "/proc/$(node_pid)/exe" -ef "$(command -v rgkvd)" ]; then
            check_restart
            systemctl restart rgkvd.service || fail "the node does not start: see journalctl -u rgkvd"
        fi
        await_node "$1"
    elif [ -n "$(node_sockets)" ]; then # It was down before, and its cluster may need the later machines.
        ! retry_until_stalled 5 find_node || await_node "$1"
    elif systemctl -q is-enabled rgkvd.service && [ "$(systemctl is-active rgkvd.service)" = inactive ]; then
        echo "The node was stopped, and stays so. To start it: systemctl start rgkvd"
    elif systemctl -q is-enabled rgkvd.service; then
        echo "The node does not serve, as before. journalctl -u rgkvd says why."
    fi
    for _ in 1 2 3; do mounts_are_upgraded && break; done
    case $(node_sockets):$why in :*"a call still waits"*) echo "$why" && exit 3 ;; esac
    [ -z "$why" ] || fail "a mount still runs the old program: $why"
    forget files
    forget upgrading
}

# ---- setting up ----

# without_hints COMMAND…: runs init or connect, hides its hints and its token, and returns its exit status.
without_hints() {
    { "$@" 2>&1; echo "status $?"; } | {
        while IFS= read -r line; do
            case $line in
            "status "*) return "${line#* }" ;;
            '' | *rgkv1-* | "Run this as root"* | "Keep the line"* | "For volumes in"*) ;;
            *) printf '%s\n' "$line" ;;
            esac
        done
        return 1
    }
}

# init MOUNTPOINT DATA ADDRESS. A node that was given no address follows the address of its machine. So init gets
# ADDRESS only if it could choose another one, or finds several. Only a cluster that is founded here gets growth.
init() {
    lock
    put_marker founding
    mountpoint=$1 address=$3
    set -- rgkvfs init ${2:+--data "$2"} "$1"
    case $(host_of "$address") in
    '' | "$(default_address)" | "$(own_addresses)") ;;
    *) set -- "$@" --address "$address" ;;
    esac
    output=$(without_hints "$@") && status=0 || status=$?
    case $status:${address:+known}:$output in
    [!0]*:known:*"several addresses"*) without_hints "$@" --address "$address" && status=0 ;;
    *) printf '%s\n' "$output" ;;
    esac
    [ $status = 0 ] || { ! is_blank || forget founding; exit 1; }
    rgkvfs grow on "$mountpoint" || fail "growth cannot be turned on"
    forget founding
}

# Tokens need the new format, to which a cluster changes a moment after its last upgrade.
has_token() { token=$(rgkvfs token --ttl 600 2>&1) || { why=$token && return 1; }; }
token() {
    retry_until_stalled 10 has_token >&2 || fail "$why"
    report token "$token"
}

# connect MOUNTPOINT DATA TOKEN
connect() {
    lock
    put_marker joining
    printf '%s\n' "$3" | without_hints rgkvfs connect ${2:+--data "$2"} - "$1" ||
        { ! is_blank || forget joining; exit 1; }
    forget joining
}

# k0s and MicroK8s keep their kubelet's directory elsewhere.
enable_plugin() {
    lock
    set --
    for directory in /var/lib/k0s/kubelet /var/snap/microk8s/common/var/lib/kubelet; do
        [ -d /var/lib/kubelet/plugins_registry ] || [ ! -d $directory ] || set -- $directory
    done
    rgkvfs plugin enable "$@"
}

show_state() { rgkvfs status --cluster; }
