# What the tests of the volume plug-in without systemd share. Bash.
#
#     machines_make 2; plugins_start            # a node on machine 1, and a plug-in on each machine
#     call 1 Get '{"Name":"db"}'                # a request as Docker sends it; the reply is in $reply
#     container_start 1 db one                  # Mount, and a process that has the volume at /mnt/data
#     inside one COMMAND                        # a line of shell in that container
#     container_stop one                        # ends it, and sends Unmount
. "${top_srcdir:-.}/tests/lib/setup-lib.sh" || exit 1
command -v curl >/dev/null || skip "there is no curl"
socket=/run/docker/plugins/rgkvfs.sock
volumes=/run/rgkvfs-volumes
declare -A plugin_pid container_pid container_at

# The headers are those of Docker's pkg/plugins: there is no Content-Type, and the body ends with a newline.
post() {
    on "$1" curl -sS --max-time "${patience:-120}" --unix-socket $socket -w '%{http_code}' -H Content-Type: \
        -H 'Accept: application/vnd.docker.plugins.v1.2+json' --data-binary "$3"$'\n' "http://plugin.moby.localhost/$2"
}
call() {
    reply=$(post "$1" "VolumeDriver.$2" "${3:-"{}"}" 2>&1)
    [[ $reply == *$'\n'200 ]]
}
succeeds() { call "$@" || { echo "  $reply"; return 1; }; }
# refuses TEXT MACHINE CALL BODY
refuses() { ! call "${@:2}" && [[ $reply == *'"Err": "'*"$1"*$'\n'500 ]] || { echo "  $reply"; return 1; }; }
# field EXPRESSION: a part of the last reply, which is `r` in Python.
field() { python3 -c 'import json, sys; r = json.loads(sys.argv[1][:-3]); print(eval(sys.argv[2]))' "$reply" "$1"; }
named() { printf '{"Name":"%s"%s}' "$1" "${2:+,\"ID\":\"$2\"}"; }
with_options() { printf '{"Name":"%s","Opts":%s}' "$1" "$2"; }
listed() { call "$1" List && field '" ".join(sorted(v["Name"] for v in r["Volumes"]))'; }
# summary_of MACHINE VOLUME: prints whether the volume is shared, its owner, bytes and limit, and whether it is private.
summary_of() {
    reply=$(on "$1" "$rgkvfs" volume list --json "$2")200
    field '" ".join(str(r["volumes"][0][key]) for key in ("shared", "owner", "bytes", "limit", "private"))'
}
is_mounted() { on "$1" grep -q " $volumes/$2 " /proc/self/mountinfo; }
is_gone() { on "$1" test ! -e "$volumes/$2"; }

plugin_start() {
    nsenter --target "${holder[$1]}" --mount --net --uts "$rgkvfs" plugin "${@:2}" >>"$work/node-plugin$1.log" 2>&1 &
    plugin_pid[$1]=$!
    disown
    wait_until 20 call "$1" Capabilities || die "the plug-in of machine $1 does not start"
}
plugin_stop() {
    kill "-${2:-TERM}" "${plugin_pid[$1]}"
    wait_until 30 process_gone "${plugin_pid[$1]}" || fail "the plug-in of machine $1 does not end"
}

# The other machines have the secret, but neither a node nor a mount.
plugins_start() {
    local i
    init_first
    for i in "${!holder[@]}"; do
        [ "$i" = 1 ] || cp -a "$work/1/etc/rgkvfs" "$work/$i/etc/"
        [ "$i" = 1 ] || cp "$work/1/etc/default/rgkvfs" "$work/$i/etc/default/"
        plugin_start "$i"
    done
}

# pid_of MACHINE PATTERN: the oldest rgkvfs process there with such a command line.
pid_of() { pgrep --oldest --ns "${holder[$1]}" --nslist uts -f -- "$2"; }
mount_of() { pid_of "$1" " $volumes/$2 -f"; }
supervisor_of() { pid_of "$1" "plugin supervise $2\$"; }

# namespace_start MACHINE NAME COMMAND [LAST]: runs both commands in a mount namespace of their own.
namespace_start() {
    rm -f "$work/$2.up"
    nsenter --target "${holder[$1]}" --mount --net --uts unshare --mount --propagation private \
        sh -ec "$3; : >'$work/$2.up'; exec ${4:-sleep 1000}" &
    container_pid[$2]=$!
    mount_pids+=($!)
    disown
    wait_until 20 test -e "$work/$2.up"
}
container_start() {
    container_at[$3]="$1 $2"
    succeeds "$1" Mount "$(named "$2" "$3")" &&
        namespace_start "$1" "$3" "mkdir -p /mnt/data; mount --bind $volumes/$2 /mnt/data"
}
inside() { nsenter --target "${container_pid[$1]}" --mount sh -ec "cd /mnt/data; $2"; }
has_ended() { process_gone "${container_pid[$1]}"; }
container_kill() { kill -KILL "${container_pid[$1]}" 2>/dev/null; wait_until 20 has_ended "$1"; }
container_stop() {
    local machine volume
    read -r machine volume <<<"${container_at[$1]}"
    container_kill "$1" && succeeds "$machine" Unmount "$(named "$volume" "$1")"
}
