# Podman on the systems of machines-lib.sh. `podman_prepare 1` also makes the image busybox. Bash.
for program in podman crun busybox; do command -v $program >/dev/null || skip "there is no $program"; done

# The machines have no registry, no network for containers, and no cgroup controllers. Their root is an overlay, which
# needs the storage driver vfs. The storage directory is made a mount point, as the overlay driver would make it.
podman_prepare() {
    local etc=$work/$1/root/etc
    printf '%s\n' '[containers]' 'cgroups="disabled"' 'netns="host"' 'default_ulimits=[]' \
        '[engine]' 'cgroup_manager="cgroupfs"' >"$etc/containers/containers.conf"
    printf '%s\n' '[storage]' 'driver="vfs"' 'runroot="/run/containers"' 'graphroot="/var/lib/containers"' \
        >"$etc/containers/storage.conf"
    echo '/var/lib/containers /var/lib/containers none bind 0 0' >>"$etc/fstab"
    on "$1" sh -ec 'mkdir -p /var/lib/containers && systemctl daemon-reload && mount /var/lib/containers
        mkdir -p /tmp/image/bin && cp /bin/busybox /tmp/image/bin && chroot /tmp/image /bin/busybox --install -s /bin
        tar -C /tmp/image -c . | podman import -q - docker.io/library/busybox' >/dev/null
}
