#!/bin/bash
# A TCP forwarder beside a node lets no machine in without a key. The node's own user and root still need none.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 90

user=4343 outer=10.77.1.1:7400 inner=127.0.0.1:7401 looped=127.0.0.1:7402
absent=$work/absent

make_other_machine() {
    mkdir -p /run/netns && mount -t tmpfs none /run/netns && ip netns add other &&
        ip link add here type veth peer name there netns other &&
        ip addr add 10.77.1.1/24 dev here && ip link set here up && ip link set lo up &&
        ip -n other addr add 10.77.1.2/24 dev there && ip -n other link set there up
}

# forwarder_start USER ADDRESS [TARGET]
forwarder_start() {
    setpriv --reuid "$1" --regid "$1" --clear-groups python3 - "$2" "${3:-$inner}" <<'PY' &
import asyncio
import sys

async def copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
    while data := await source.read(1 << 16):
        sink.write(data)
    sink.close()

async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        from_node, to_node = await asyncio.open_connection(*sys.argv[2].split(":"))
        await asyncio.gather(copy(reader, to_node), copy(from_node, writer))
    except OSError:
        writer.close()

async def main() -> None:
    await (await asyncio.start_server(serve, *sys.argv[1].split(":"))).serve_forever()

asyncio.run(main())
PY
    forwarder=$!
    mount_pids+=("$forwarder")
    disown "$forwarder"
    wait_until 20 bash -c ": >/dev/tcp/${2/://}" || die "the forwarder does not listen"
}

forwarder_stop() { kill "$forwarder" && wait_until 20 process_gone "$forwarder"; }

# new_node LISTEN ADVERTISE [OPTION…]: a new cluster of one node, mounted as `a` with the key.
new_node() {
    [ -z "${mounted[a]:-}" ] || { mount_stop a && node_kill 1; }
    find "$work/node1" "$work/keys" -mindepth 1 -delete
    n_nodes=1 shards=4 controllers=$2
    node_addr[1]=$1
    node_start 1 --advertise "$2" "${@:3}"
    mount_start a || exit 1
    echo "101 $2" >"$work/a/.ctrl/join" && settled a && echo private >"$work/a/f" || exit 1
}

# reads KEY ADDRESS COMMAND…: mounts through a command such as `by 4343`, and reads a file.
reads() {
    local text
    mkdir -p "$work/try"
    RGKVFS_KEY=$1 "${@:3}" "$rgkvfs" "$2" "$work/try" -o timeout=10,allow_other >"$work/said" 2>&1 || return
    text=$(cat "$work/try/f")
    umount "$work/try"
    [ "$text" = private ]
}
keyless() { reads "$absent" "$@"; }
by() { as "$1" --inh-caps +sys_admin,+dac_override --ambient-caps +sys_admin,+dac_override "${@:2}"; }
elsewhere() { nsenter --net=/run/netns/other "$@"; }

# is_refused WHAT ADDRESS COMMAND…
is_refused() {
    check_fails "$1 is refused" keyless "${@:2}"
    check "$1 learns why" grep -q "wants a key" "$work/said"
}

make_other_machine || skip "no network namespaces here"
nodes_as_another_user
install -m 755 "$rgkvfs" "$work/rgkvfs"
rgkvfs=$work/rgkvfs

# ---- a node that advertises the forwarder's address ----

forwarder_start 0 $outer
new_node $inner $outer
is_refused "another machine" $outer elsewhere
check "the node logs the cause" wait_until 5 grep -q "refused .*no key, and is probably a forwarder" "$work/node1.log"
check "with the key that machine gets in" reads "$RGKVFS_KEY" $outer elsewhere
is_refused "another user" $outer by 4344
check "the node's user needs no key at the forwarder" keyless $outer by $user
check "nor at the node's own port" keyless $inner by $user
check "nor does root" keyless $outer env
mount_by own allow_other by $user env RGKVFS_KEY="$absent"
node_kill 1
node_start 1 --advertise $outer
check_same "the user's mount gets past the forwarder after a restart, too" "$(cat "$work/own/f")" private
mount_stop own

forwarder_stop
forwarder_start $user $outer
is_refused "another machine behind the user's own forwarder" $outer elsewhere

# ---- a node that stays on loopback ----

forwarder_stop
forwarder_start 0 $looped
new_node $inner $looped
is_refused "another user behind root's forwarder" $looped by 4344
check "but not the node's user" keyless $looped by $user
node_kill 1
node_start 1 --advertise $looped --tcp-needs-key # The units of older releases pass this option.
is_refused "with --tcp-needs-key that user, too," $looped by 4344

# ---- a mount of root, and a node of another user ----

forwarder_stop
new_node $inner $inner
mount_by root timeout=10 env RGKVFS_KEY="$absent"
check_same "root reads without a key" "$(cat "$work/root/f")" private
check "its mount is upgraded in place" wait_until 30 "$rgkvfs" upgrade "$work/root"
check_same "and still reads" "$(cat "$work/root/f")" private
node_kill 1
node_start 1 --advertise $inner
check "and writes after a restart of the node" dd of="$work/root/g" status=none <<<text
node_kill 1
node_addr[1]=$looped
node_start 1 --advertise $inner
forwarder_start 4344 $inner $looped
check "the mount distrusts a third user on that port" wait_until 30 \
    bash -c "cat '$work/root/f'; grep -q '$absent' '$work/root/.ctrl/error'"
mount_stop root

# ---- a node that listens beyond loopback, and a mount of its user ----

forwarder_stop
rgkvd=$work/rgkvd
new_node 0.0.0.0:7400 $outer
mount_by keyless timeout=10 env RGKVFS_KEY="$absent"
check "a mount without a key writes" dd of="$work/keyless/f" status=none <<<text
node_kill 1
node_start 1 --advertise $outer
check_same "and reads after a restart of the node" "$(cat "$work/keyless/f")" text

# The mount knows now that its cluster has a secret. A forwarder takes the node's place, and leads to one without.
node_kill 1
node_addr[2]=$inner
node_start 2 --advertise $outer --insecure
forwarder_start 0 $outer
check "the mount demands proof from a forwarder's far end" wait_until 30 \
    bash -c "cat '$work/keyless/f'; grep -q '$absent' '$work/keyless/.ctrl/error'"
done_testing
