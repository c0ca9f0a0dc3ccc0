#!/bin/bash
# Systems with systemd for trials by hand, with the programs of a build directory. They run until `stop`. As root.
#
#   tests/tools/lab.sh start [N [BUILD]]       three machines and .build/dev by default
#   tests/tools/lab.sh distros debian12 bare   or machines of tests/lib/distros-lib.sh, with sshd and without rgkvfs
#   tests/tools/lab.sh on 1 rgkvfs init /mnt/kv
#   tests/tools/lab.sh halt 2                  or any other function of tests/lib/machines-lib.sh or distros-lib.sh
#   tests/tools/lab.sh stop
#
# LAB names the directory for the process id and the log (.build/lab). Several labs can run at once.
set -euo pipefail
self=$(realpath "$0")
top=$(dirname "$self")/../..
LAB=$(realpath -m "${LAB:-$top/.build/lab}")
export LAB

# The *holder* is process 1 of the lab's namespaces. Its parent holds a lock on $LAB/pid while the lab runs.
runs() { [ -e "$LAB/pid" ] && ! flock -n "$LAB/pid" true; }
holder() { pgrep -P "$(cat "$LAB/pid")"; }
save() { declare -p pid cgroups n_machines lower "${!kinds@}" | sed 's/^declare/& -g/' >"$work/state"; }

start() {
    ! runs || { echo "this lab runs already" >&2; exit 1; }
    mkdir -p "$LAB"
    : >"$LAB/log"
    setsid flock --no-fork "$LAB/pid" bash "$self" hold "$@" </dev/null >>"$LAB/log" 2>&1 &
    echo $! >"$LAB/pid"
    until grep -qx ready "$LAB/log"; do
        kill -0 $! 2>/dev/null || { cat "$LAB/log"; exit 1; }
        sleep 0.2
    done
}

case ${1:?see the first lines of $0} in
start)
    start machines "${2:-3}" "$(realpath "${3:-$top/.build/dev}")"
    ;;
distros)
    top_builddir=${top_builddir:-$top/.build/dev} start "$@"
    ;;
stop)
    ! runs || { kill "$(holder)" && flock "$LAB/pid" true; }
    ;;
hold)
    [[ " $* " != *" debian13 "* ]] || with_debian13=true
    . "$top/tests/lib/$2-lib.sh"
    echo "$2" >"$LAB/library"
    if [ "$2" = distros ]; then
        distros_start "${@:3}"
    else
        machines_start "$3"
        step "make install" install_build "$4"
    fi
    save
    trap '. "$work/state"; exit' TERM
    echo ready
    sleep infinity &
    wait $!
    ;;
attached)
    . "$top/tests/lib/$(<"$LAB/library")-lib.sh"
    . "$work/state"
    [ "$2" = on ] || trap save EXIT
    "${@:2}"
    ;;
*)
    runs || { echo "no lab runs: type $0 start" >&2; exit 1; }
    RGKVFS_INSIDE=1 RGKVFS_ATTACHED=1 exec nsenter --target "$(holder)" --mount --pid --net bash "$self" attached "$@"
    ;;
esac
