# Podman on the systems of machines-lib.sh, with images that are made of this system's programs. Bash.
#
#     podman_prepare 1          # with the image busybox
#     postgres_prepare 1        # and the image postgres:17, which behaves like the official one
for program in podman crun busybox; do command -v $program >/dev/null || skip "there is no $program"; done

# The machines have no registry, no network for containers, and no cgroup controllers. Their root is an overlay, which
# needs the storage driver vfs. Its directory becomes a mount, as that of the driver overlay is.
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

# Like the official image it initialises an empty directory, so a lost volume shows as a database without rows.
# The driver vfs would copy the programs for each container, so all containers get the machine's /usr.
postgres_prepare() {
    local image=$work/$1/root/root/postgres bin
    bin=$(find /usr/lib/postgresql -path '*/bin/initdb' -printf '%h\n' | sort -V | tail -n 1)
    [ -n "$bin" ] || skip "there is no PostgreSQL"
    mkdir -p "$image"/{etc,usr,tmp,var/lib/postgresql/data}
    chmod 1777 "$image/tmp"
    cp -a /bin /lib* "$image"
    cp /etc/passwd /etc/group /etc/ld.so.cache "$image/etc"
    cat >"$image/entry" <<END
#!/bin/sh -e
data=/var/lib/postgresql/data as="setpriv --reuid postgres --regid postgres --clear-groups"
chown postgres: \$data
chmod 700 \$data
[ -s \$data/PG_VERSION ] || \$as $bin/initdb --auth=trust --no-locale \$data
exec \$as $bin/postgres -D \$data -k /tmp -c shared_buffers=16MB -c dynamic_shared_memory_type=sysv
END
    chmod 755 "$image/entry"
    sed -i 's|^\[containers\]|&\nvolumes=["/usr:/usr:ro"]|' "$work/$1/root/etc/containers/containers.conf"
    on "$1" sh -ec 'tar -C /root/postgres -c . |
        podman import -q -c "CMD=[\"/entry\"]" -c STOPSIGNAL=2 - docker.io/library/postgres:17' >/dev/null
}
