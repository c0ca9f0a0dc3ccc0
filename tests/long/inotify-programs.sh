#!/bin/bash
# Real programs follow the changes of another mount, on the host and in a container: inotifywait, tail -F, systemd's
# path units and the reloader of Node. Debian has no Traefik: TRAEFIK=FILE names that program.
if [ -z "${IN_NAMESPACE:-}" ] && [ "$(id -u)" = 0 ]; then
    IN_NAMESPACE=1 exec unshare --mount --net --pid --fork --kill-child --mount-proc bash "$0" "$@"
fi
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
ip link set lo up || skip "no loopback"
limit 400
one_group
mount_start b allow_other || exit 1
mkdir "$work/volume" "$work/cgroups"
mount -t cgroup2 none "$work/cgroups" || skip "no cgroups"
cgroup=$(mktemp -d "$work/cgroups/rgkvfs-inotify.XXXXXX") # for systemd

# start COMMAND…: runs it in the background. It sees the directory $dir of the mount `b` as $seen. In the container
# a shell stays the first process, because systemd would take that place for a boot.
start() {
    : >"$work/said" # Otherwise `says` could read the output of the previous program.
    if [ "$place" = host ]; then
        "$@" >"$work/said" 2>&1 &
    else
        # shellcheck disable=SC2016 # the inner shell expands it
        unshare --mount --pid --fork --kill-child --mount-proc sh -ec \
            'mount --bind -o ro "$1/b/$2" "$1/volume"; umount -l "$1/a" "$1/b"; shift 2; "$@"; exit' \
            - "$work" "$dir" "$@" >"$work/said" 2>&1 &
    fi
    program=$!
}
says() { wait_until 30 grep -q -- "$1" "$work/said" || { tail -n 5 "$work/said"; return 1; }; }
watches() { grep -qs "^inotify .* ino:$(printf %x "$(stat -c %i "$m/$dir/$1")") " /proc/[0-9]*/fdinfo/*; }

try_inotifywait() {
    mkdir -p "$m/$dir/old/deep"
    start inotifywait -m -r --format '%e %w%f' "$seen"
    says established || return 1
    echo x >"$m/$dir/old/deep/f" && says "CLOSE_WRITE,CLOSE $seen/old/deep/f" &&
        mkdir "$m/$dir/new" && wait_until 30 watches new && echo x >"$m/$dir/new/f" && says "CREATE $seen/new/f" &&
        mv "$m/$dir/old" "$m/$dir/new/moved" && says "MOVED_TO,ISDIR $seen/new/moved" &&
        rm -r "$m/$dir/new" && says "DELETE $seen/new/moved/deep/f" && says "DELETE,ISDIR $seen/new$"
}

# tail polls on FUSE, whatever the mount does: it takes that type of file system for a remote one.
try_tail() {
    echo first >"$m/$dir/log"
    start tail -F "$seen/log"
    says first && echo second >>"$m/$dir/log" && says second &&
        mv "$m/$dir/log" "$m/$dir/log.1" && echo rotated >"$m/$dir/log" && says rotated
}

try_node() {
    echo 'console.log("version 1"); setInterval(() => {}, 1000)' >"$m/$dir/app.js"
    start node --watch "$seen/app.js"
    says "version 1" && wait_until 30 eval 'watches . || watches app.js' || return 1
    echo 'console.log("version 2")' >"$m/$dir/app.js" && says "version 2"
}

try_systemd() {
    local units=$work/home-$place/.config/systemd/user name condition
    mkdir -p "$units" "$work/home-$place/run"
    echo 1 >"$m/$dir/conf"
    for name in changed exists; do
        condition=$([ $name = changed ] && echo "PathChanged=$seen/conf" || echo "PathExists=$seen/sub/flag")
        printf '[Path]\n%s\n' "$condition" >"$units/$name.path"
        printf '[Service]\nRemainAfterExit=yes\nExecStart=touch %s\n' "$work/$place.$name" >"$units/$name.service"
    done
    printf '[Unit]\nWants=changed.path exists.path\n' >"$units/test.target"
    # shellcheck disable=SC2016 # the inner shell expands it
    start env HOME="$work/home-$place" XDG_RUNTIME_DIR="$work/home-$place/run" unshare --mount sh -ec '
        mount -t tmpfs tmpfs /run; mkdir -p /run/systemd/system; echo 0 >"$0/cgroup.procs"
        exec unshare --cgroup sh -ec "umount -l /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup
            exec /lib/systemd/systemd --user --unit test.target"' "$(mktemp -d "$cgroup/XXXXXX")"
    wait_until 30 watches conf || { cat "$work/said"; return 1; }
    [ ! -e "$work/$place.changed" ] && echo 2 >"$m/$dir/conf" && wait_until 30 test -e "$work/$place.changed" &&
        mkdir "$m/$dir/sub" && touch "$m/$dir/sub/flag" && wait_until 30 test -e "$work/$place.exists"
}

route() { printf '[http.routers.r]\nrule = "Path(`/%s`)"\nservice = "ping@internal"\n' "$1"; }
serves() { [ "$(curl -s --noproxy '*' "http://127.0.0.1:8000/$1")" = OK ]; }
try_traefik() {
    route one >"$m/$dir/routes.toml"
    start "$TRAEFIK" --global.checknewversion=false --global.sendanonymoususage=false --ping.manualrouting \
        --entrypoints.web.address=127.0.0.1:8000 --providers.file.directory="$seen"
    wait_until 30 serves one && route two >"$m/$dir/routes.toml" && wait_until 30 serves two &&
        route three >"$m/$dir/new" && mv "$m/$dir/new" "$m/$dir/routes.toml" && wait_until 30 serves three
}

for name in ${PROGRAMS:-inotifywait tail node systemd traefik}; do
    command=$name
    [ $name != traefik ] || command=${TRAEFIK:=traefik}
    command -v "$command" >/dev/null || { not_tried "$name: it is not installed"; continue; }
    for place in host container; do
        dir=$name-$place
        seen=$([ $place = host ] && echo "$work/b/$dir" || echo "$work/volume")
        mkdir "$m/$dir"
        check "$name on the $place" try_$name
        kill -KILL "$program"
        wait "$program" 2>/dev/null
    done
done
check "the cgroups are empty" wait_until 20 find "$cgroup" -depth -type d -delete
umount "$work/cgroups"
done_testing
