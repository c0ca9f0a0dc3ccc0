#!/bin/bash
# A relay between a mount and a node, each in its own network, corrupts the stream: it changes, drops or doubles a byte,
# or repeats a whole chunk. That connection ends, with its express connection (net/express.h) if it has one. No other
# connection ends, and appends to a file go on without an error.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1
limit 90

# After `KIND up|down` is written to the order file, the relay corrupts the next chunk in that direction and removes the
# file.
cat >"$work/relay.py" <<'P'
import asyncio, os, sys
listen, to, order = sys.argv[1:]
number = 0
sources = {}    # The client's IP address of each open TLS connection, by number.
TLS_FIRST_BYTE = 0x16

def change(data, direction):
    """The corrupted chunk, or None to leave it unchanged."""
    try: kind, wanted = open(order).read().split()
    except (OSError, ValueError): return None
    if wanted != direction or len(data) < 30: return None
    os.unlink(order)
    at = len(data) // 2
    return {"flip": data[:at] + bytes([data[at] ^ 1]) + data[at + 1:], "drop": data[:at] + data[at + 1:],
            "double": data[:at + 1] + data[at:], "again": data + data}[kind]

async def relay_stream(n, reader, writer, direction):
    chunks = 0
    while data := await reader.read(1 << 16):
        chunks += 1
        changed = change(data, direction) if chunks > 4 else None    # After the handshake.
        if changed: print("changed", n, flush=True)
        writer.write(changed or data)
        await writer.drain()

def note_opened(n, source):
    older = [first for first in sources if sources[first] == source]
    if len(older) == 1: print("express-of", older[0], n, flush=True)
    sources[n] = source

async def serve(reader, writer):
    global number
    number += 1
    n = number
    try:
        # A mount first greets a listener of its own user in clear text, and closes that connection itself.
        start = await reader.read(1)
        if start == bytes([TLS_FIRST_BYTE]): note_opened(n, writer.get_extra_info("peername")[0])
        far = await asyncio.open_connection(*to.rsplit(":", 1))
        far[1].write(start)
        relays = [asyncio.ensure_future(relay_stream(n, reader, far[1], "up")),
                  asyncio.ensure_future(relay_stream(n, far[0], writer, "down"))]
        await asyncio.wait(relays, return_when=asyncio.FIRST_COMPLETED)
        for w in relays: w.cancel()
        far[1].close()
    except OSError: pass
    writer.close()
    if sources.pop(n, None): print("ended", n, flush=True)

async def main():
    host, port = listen.rsplit(":", 1)
    async with await asyncio.start_server(serve, host, int(port)) as s: await s.serve_forever()
asyncio.run(main())
P

netns_make 1
netns_daemon
controllers=10.77.1.1:7500
python3 "$work/relay.py" "$controllers" "${node_addr[1]}" "$work/order" >"$work/relay" 2>"$work/relay.errors" &
mount_pids+=($!)
disown $!
n_nodes=1
shards=4
node_extra[1]="--advertise $controllers"
node_again 1
mount_start a || exit 1
echo "101 $controllers" >"$work/a/.ctrl/join"
settled a || exit 1
appends_start "$work/a/log" 1000000
progress 20

numbers() { sed -n "s/^$1 //p" "$work/relay" | sort -n; }
before=$(numbers ended) # Connections that ended while the mount started.
express_of_changed() { for n in $(numbers changed); do numbers "express-of $n"; done; }
must_have_ended() { printf '%s\n' "$before" "$(numbers changed)" "$(express_of_changed)" | grep . | sort -nu; }
ended_as_changed() { [ "$(numbers changed | wc -l)" = "$1" ] && [ "$(must_have_ended)" = "$(numbers ended)" ]; }
times=0
for kind in flip drop double again; do
    for direction in up down; do
        echo "$kind $direction" >"$work/order"
        times=$((times + 1))
        check "$kind $direction: that connection ends, and no other" wait_until 10 ended_as_changed "$times"
        progress 10
    done
done
appends_stop
check "no append failed" prints_nothing cat "$work/appends.failed"
check "none was lost or doubled" lines_are "$work/a/log" "$(appends_done)"
nothing_failed || cat "$work/relay" "$work/relay.errors"
done_testing
