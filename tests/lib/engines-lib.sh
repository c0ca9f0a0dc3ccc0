# Docker and containerd on the systems of machines-lib.sh, for the tests of the plug-in with real containers. Bash.
#
#     . "$(dirname "$0")/../lib/engines-lib.sh"        # downloads the packages, and includes containers-lib.sh
#     engines_start                             # three machines with a cluster and the plug-in
#     docker_prepare 1                          # with the images postgres:17 and busybox
#
# RGKVFS_ENGINE_DEBS may name a directory that has the packages already. The caller may name `more_packages`.
docker_packages=(docker.io containerd runc tini)
# Since Debian 13 the client has a package of its own, and Compose is its plug-in.
! apt-cache depends docker.io | grep docker-cli >/dev/null || docker_packages+=(docker-cli docker-compose)
if [ -z "${RGKVFS_ENGINE_DEBS:-}" ] && [ "$(id -u)" = 0 ]; then # The machines cannot download.
    RGKVFS_ENGINE_DEBS=$(mktemp -d)
    export RGKVFS_ENGINE_DEBS
    trap 'rm -rf "$RGKVFS_ENGINE_DEBS"' EXIT
    apt-get install -qq -y --download-only --reinstall --no-install-recommends -o Debug::NoLocking=1 \
        -o APT::Sandbox::User=root -o "Dir::Cache::archives=$RGKVFS_ENGINE_DEBS" "${docker_packages[@]}" \
        "${more_packages[@]}" ||
        { echo "SKIP: Debian's docker.io cannot be downloaded"; exit 77; }
    bash "$0"
    exit
fi
. "$(dirname "${BASH_SOURCE[0]}")/containers-lib.sh"

# The machines share this system's kernel, whose sysctls Docker and the kubelet would change. So each machine sees
# /proc/sys read-only, with plain files in place of the sysctls that the kubelet and dockerd insist on.
protect_kernel() {
    local root=$work/$1/root
    cat >"$root/usr/local/sbin/protect-kernel" <<'END'
#!/bin/sh -e
for dir in kernel vm fs; do mount --bind -o ro /proc/sys/$dir /proc/sys/$dir; done
for pair in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp -p /run)
    echo "${pair#*=}" >"$file"
    [ ! -e "/proc/sys/${pair%=*}" ] || mount --bind "$file" "/proc/sys/${pair%=*}"
done
END
    chmod 755 "$root/usr/local/sbin/protect-kernel"
    printf '%s\n' '[Service]' Type=oneshot RemainAfterExit=yes ExecStart=/usr/local/sbin/protect-kernel \
        >"$root/etc/systemd/system/protect-kernel.service"
    for unit in containerd docker; do
        mkdir -p "$root/etc/systemd/system/$unit.service.d"
        printf '%s\n' '[Unit]' Requires=protect-kernel.service After=protect-kernel.service '[Service]' ExecStartPre= \
            >"$root/etc/systemd/system/$unit.service.d/lab.conf"
    done
}
# unpack MACHINE PACKAGE…: only extracts the files. dpkg -i would start the daemons before they are configured.
unpack() {
    local package
    for package in "${@:2}"; do
        [ -d "$work/packages/$package" ] || { mkdir -p "$work/packages" &&
            dpkg-deb -x "$RGKVFS_ENGINE_DEBS/$package"_*.deb "$work/packages/$package"; } || return 1
        tar -C "$work/packages/$package" -c . | tar -C "$work/$1/root" -x --keep-directory-symlink --no-overwrite-dir
    done
    protect_kernel "$1" && on "$1" systemctl daemon-reload
}

# The machines have no registry and no network for containers. Their root is an overlay, so Docker must use vfs.
docker_prepare() {
    local root=$work/$1/root image
    unpack "$1" "${docker_packages[@]}" || return 1
    rm -f "$root/usr/local/bin/docker"
    mkdir -p "$root/etc/docker"
    printf '%s\n' 'version = 2' 'disabled_plugins = ["io.containerd.grpc.v1.cri"]' >"$root/etc/containerd/config.toml"
    echo '{"storage-driver": "vfs", "iptables": false, "bridge": "none", "ip-forward": false, "ip-masq": false,
        "exec-opts": ["native.cgroupdriver=cgroupfs"]}' >"$root/etc/docker/daemon.json"
    on "$1" sh -ec 'groupadd -f -r docker; systemctl enable -q --now containerd docker' || return 1
    for image in busybox postgres; do on "$1" docker load -q <"$work/images/$image.tar" >/dev/null || return 1; done
}
