# Debian's packages of this build on one system of machines-lib.sh, and a program that notices a broken mount. Bash.
#
#     packages_start                            # machine 1 has both packages, and a cluster at /mnt/kv and /mnt/fstab
#     start_writer /mnt/kv                      # it keeps a file open there, and appends to it
#     step "no write has failed" writers_end_well
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "${BASH_SOURCE[0]}")/machines-lib.sh"
command -v dpkg-shlibdeps >/dev/null || skip "there is no dpkg-dev"
root=$work/1/root

# runs COMMAND…: runs the command on machine 1, and prints its output if it fails. `said` searches that output.
runs() { on 1 "$@" </dev/null >"$work/said" 2>&1 || { cat "$work/said"; return 1; }; }
said() { grep -qF -- "$1" "$work/said" || { cat "$work/said"; return 1; }; }
said_not() { ! grep -F -- "$1" "$work/said"; }

build_packages() {
    (cd "$build" && DPKG_DEB_COMPRESSOR_LEVEL=0 bash "$source/.package/deb.sh" "$source" 1 "$work/deb" >/dev/null) &&
        cp "$work"/deb/*.deb "$root/root/"
}
install_packages() { runs sh -c 'dpkg -i /root/rgkv*.deb'; }
packages_start() {
    machines_start 1
    rm -f "$root/var/lib/man-db/auto-update" # Updating the man-db index takes long.
    step "the packages are built" build_packages
    step "and installed" install_packages
    echo 'RGKVD_OPTIONS="--memory-bytes 64M"' >"$root/etc/default/rgkvd"
    step "a cluster" runs rgkvfs init /mnt/kv
    step "with the plug-in" runs rgkvfs plugin enable
    echo "10.0.0.1 /mnt/fstab rgkvfs _netdev,nofail 0 0" >>"$root/etc/fstab"
    step "and a mount in fstab" runs sh -ec 'mkdir /mnt/fstab; systemctl daemon-reload; systemctl start /mnt/fstab'
}

# Prints the id of each mount process, with a library that the process maps and that was replaced on disk.
# shellcheck disable=SC2016 # the machine's shell expands it
mount_processes() {
    on 1 sh -c 'for pid in $(pgrep -f "rgkvfs .*(/mnt/|/run/rgkvfs-volumes/)"); do
        [ "$pid" = $$ ] || echo $pid $(grep -om 1 "/.*lib.* (deleted)" /proc/$pid/maps); done'
}
are_outdated() { [ "$(mount_processes | grep -c '(deleted)')" -ge "$1" ]; }
# shellcheck disable=SC2016 # the machine's shell expands it
replace_libssl='cd /usr/lib/*-linux-gnu/ossl-modules/.. && cp libssl.so.3 new && mv new libssl.so.3'

writers=()
# shellcheck disable=SC2016 # the machine's shell expands it
appends='log=$0/log$1; exec >>"$log"; i=0
    until [ -e /run/stop ]; do i=$((i + 1)); echo $i || exit; sleep 0.1; done; seq $i | cmp - "$log" >&2'
# start_writer DIRECTORY [MACHINE]
start_writer() {
    on "${2:-1}" sh -c "$appends" "$1" ${#writers[@]} </dev/null &
    writers+=($!)
    wait_until 30 on "${2:-1}" test -s "$1/log$((${#writers[@]} - 1))"
}
writers_end_well() {
    local writer i
    for i in "${!pid[@]}"; do on "$i" touch /run/stop; done
    for writer in "${writers[@]}"; do wait "$writer" || return 1; done
}
