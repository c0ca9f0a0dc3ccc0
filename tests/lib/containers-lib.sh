# What the tests of the plug-in with Docker or Podman share: systems with systemd, images, and a database. Bash.
#
#     engines_start                             # three machines with a cluster and the plug-in; images in $work/images
#     step "it serves" has_new_table            # PostgreSQL runs on machine 1 or 2, which is then $active
#     step "nothing is lost" has_all_rows       # and commits one more
. "$(dirname "${BASH_SOURCE[0]}")/machines-lib.sh"
for program in busybox psql; do command -v $program >/dev/null || skip "there is no $program"; done

# ---- images ----

# pack_image ROOT COMMAND TAG…: writes ROOT.tar in the format of `docker save`.
pack_image() {
    local tags
    tags=$(printf '"docker.io/library/%s",' "${@:3}")
    mkdir "$1.parts"
    tar -C "$1" -cf "$1.parts/layer.tar" .
    printf '{"architecture": "%s", "os": "linux", "rootfs": {"type": "layers", "diff_ids": ["sha256:%s"]},
        "config": {"Cmd": %s, "Env": ["PATH=/bin"], "StopSignal": "SIGINT"}}' "$(dpkg --print-architecture)" \
        "$(sha256sum <"$1.parts/layer.tar" | cut -d' ' -f1)" "$2" >"$1.parts/config.json"
    echo "[{\"Config\": \"config.json\", \"RepoTags\": [${tags%,}], \"Layers\": [\"layer.tar\"]}]" \
        >"$1.parts/manifest.json"
    tar -C "$1.parts" -cf "$1.tar" manifest.json config.json layer.tar
}
# libraries_of FILE…: prints the paths of their shared libraries. It prefers the loader's default directory, because an
# image has no ld.so.cache that could lead to another one, such as that of a GCC in /opt.
libraries_of() {
    LD_LIBRARY_PATH=/lib/$(uname -m)-linux-gnu ldd "$@" 2>/dev/null | grep -o '/[^ ]* (' | cut -d' ' -f1 | sort -u
}
# add_programs ROOT FILE…: copies the programs and their shared libraries into ROOT.
add_programs() {
    { printf '%s\n' "${@:2}"; libraries_of "${@:2}" || true; } | sort -u | xargs cp -L --parents -t "$1"
}
# The database behaves like the official image: it initialises an empty directory, so a missing volume shows as
# missing rows. That needs a password. There is no tag `latest`, because that version has its data at another path.
make_images() {
    local box=$work/images/busybox image=$work/images/postgres bin
    bin=$(find /usr/lib/postgresql -path '*/bin/initdb' -printf '%h\n' | sort -V | tail -n 1)
    [ -n "$bin" ] || skip "there is no PostgreSQL"
    mkdir -p "$box"/{bin,etc}
    mkdir -m 1777 "$box/tmp"
    add_programs "$box" /bin/busybox
    chroot "$box" /bin/busybox --install -s /bin
    cp -a "$box" "$image"
    pack_image "$box" '["sh", "-c", "trap exit INT TERM; sleep 100000 & wait"]' busybox:latest
    add_programs "$image" "$bin"/{initdb,postgres,pg_isready} "${bin%/bin}"/lib/{plpgsql,dict_snowball}.so \
        /usr/bin/setpriv
    ln -s "$bin/pg_isready" "$image/bin"
    tar -C / -c "usr/share/postgresql/$(basename "${bin%/bin}")" usr/share/zoneinfo/Etc etc/{passwd,group} |
        tar -C "$image" -x
    install -d -o postgres -g postgres -m 1777 "$image/var/lib/postgresql/data"
    cat >"$image/entry" <<END
#!/bin/sh -e
data=/var/lib/postgresql/data as="/usr/bin/setpriv --reuid postgres --regid postgres --clear-groups"
chown postgres:postgres \$data
chmod 700 \$data
[ -s \$data/PG_VERSION ] || : "\${POSTGRES_PASSWORD:?}"
[ -s \$data/PG_VERSION ] || \$as $bin/initdb --auth=trust --no-locale \$data
exec \$as $bin/postgres -D \$data -k /tmp -c shared_buffers=16MB -c dynamic_shared_memory_type=sysv
END
    chmod 755 "$image/entry"
    pack_image "$image" '["/entry"]' postgres:17
}

# ---- machines ----

engines_start() {
    local build
    build=$(realpath "${top_builddir:-.build/dev}")
    machines_start
    step "make install" install_build "$build"
    make_images
    step "a cluster with the plug-in" set_up_cluster
}
set_up_cluster() {
    local i token
    for i in 1 2 3; do echo 'RGKVD_OPTIONS="--memory-bytes 64M"' >"$work/$i/root/etc/default/rgkvd"; done
    token=$(on 1 rgkvfs init /mnt/kv | grep -o 'rgkv1-[^ ]*') || return 1
    for i in 2 3; do on $i rgkvfs connect "$token" /mnt/kv | grep "plugin enable" >/dev/null || return 1; done
    for i in 1 2 3; do types_line $i kubernetes/intro "plugin enable" >/dev/null 2>&1 || return 1; done
}

# All machines boot with their container engines, but nodes 2 and 3 stay down until cluster_returns.
boot_without_cluster() {
    local i
    for i in 2 3; do ln -s /dev/null "$work/$i/root/etc/systemd/system/rgkvd.service"; done
    all power_on
}
cluster_returns() {
    local i
    for i in 2 3; do on $i sh -ec 'systemctl -q unmask rgkvd; systemctl start --no-block rgkvd'; done
}

# ---- the database ----

# The database's container may have its own network, so psql enters the network namespace of the postmaster.
postmaster() { on "$1" pgrep --oldest -f '^/usr/lib/postgresql/.*/postgres -D'; }
sql() {
    local server
    server=$(postmaster "$1") && on "$1" nsenter --target "$server" --net psql -h 127.0.0.1 -U postgres -qAtc "$2"
}
# Sets $active and $standby.
find_active() {
    for active in 1 2; do
        standby=$((3 - active))
        [ -z "${pid[$active]:-}" ] || ! sql $active "select 1" >/dev/null || return 0
    done
    return 1
}
n_rows=0
commit() { sql "$active" "insert into t values ($((n_rows += 1)))"; }
has_new_table() { wait_until 300 find_active && n_rows=0 && sql $active "create table t (n int)" && commit; }
has_all_rows() { wait_until 300 find_active && [ "$(sql $active "select count(*) from t")" = $n_rows ] && commit; }

unit_has() { [ "$(on "$1" systemctl show -P "$3" "$2")" = "$4" ]; }
since=@0
logged() { on "$1" journalctl -u "$2" --since "$since" | grep -F "$3" >/dev/null; }
is_released() { unit_has "$1" "rgkvfs-volume@$2" ActiveState inactive; }
kill_mount() { on "$1" pkill -KILL --oldest -f "/run/rgkvfs-volumes/$2 -f"; }
# The database's processes must end with their mount, even processes that are blocked in a call to the mount.
kill_database_mount() {
    local server
    server=$(postmaster "$active") && kill_mount "$active" "$1" && wait_until 60 on "$active" test ! -e "/proc/$server"
}
