#!/bin/bash
# `status` knows host names, spares, mounts and the latest events, also after the controller's leader has died.
. "${top_srcdir:-.}/tests/lib/http-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
. "$top_srcdir/tests/lib/hosts-lib.sh" || exit 1
limit 400

m=$work/a c=$work/a/.ctrl
says() { grep -qE -- "$1" <<<"$("$rgkvfs" status --verbose "$m")"; }
lacks() { local text; text=$("${@:2}") && [[ $text == *timeout=10* ]] && ! grep -E -- "$1" <<<"$text"; }
json_holds() { python3 -c "import json, sys; j = json.load(sys.stdin); sys.exit(not ($1))" <"$c/json/status"; }
soon() { check "$1" wait_until 60 "${@:2}"; }
as_nobody() { setpriv --reuid=65534 --regid=65534 --clear-groups "$@"; }

name_nodes one two three 'odd $(name)'
nodes_start 4
chmod 755 "$work"
mount_start a allow_other || exit 1
join_group 101 1 2 3 && settled a || exit 1
soon "a machine has its host name" says "^  two +${node_addr[2]} +voter +now"
soon "the fourth is a spare, and its name is harmless" says "^  odd___name_ +${node_addr[4]} +spare"
soon "a mount has its release and options" says "127.0.0.1 +[0-9.]+ +now +rw,allow_other,timeout=10(,idmap)? +all$"
soon "the nodes' own clients are no mounts" json_holds 'len(j["mounts"]) == 1'

# ---- mounts, and who may see their directories ----

mkdir -p "$m/photos/private-album"
echo "guest-name write photos/private-album" >"$c/invite" && (umask 077 && cat "$c/invite" >"$work/guest.key")
mount_start guest "key=$work/guest.key,prefix=photos/private-album"
mount_start limited ctrl=ro
volume_on alpha v1 ledger
soon "a mount with a credential is listed" says "prefix in photos, by a credential$"
soon "and a volume" says "^  alpha .* volume ledger$"
page_has() { [[ $(get 4 /status.json) == *"$1"*"$2"* ]]; }
soon "the page has the volume" page_has mounts ledger
soon "and the prefix" page_has mounts photos
soon "but no deeper name, credential or local path" lacks "private-album|guest|$work" get 4 /status.json
for file in details json/status; do
    soon "other users see no directory in $file" lacks "ledger|photos" as_nobody cat "$c/$file"
    soon "nor does a mount with ctrl=ro" lacks "ledger|photos" cat "$work/limited/.ctrl/$file"
done
mount_stop limited
soon "an unmount ends the entry" json_holds 'len(j["mounts"]) == 3'

check "a mount is upgraded" "$rgkvfs" upgrade "$work/v1"
echo timeout=77 >"$work/v1/.ctrl/mount/options"
soon "and still reports its options" says "^  alpha .*timeout=77 +volume ledger$"
soon "as the same mount" json_holds 'len(j["mounts"]) == 3'

mount_stop v1
volume_on bravo v2 ledger
soon "a released volume has a new owner" says "^  bravo .* volume ledger$"
soon "that is no takeover" lacks "taken over|alpha" cat "$c/details"

log_sums() { cat "$work"/node?/replicas/0-*/wal/*.wal | cksum; }
is_idle() { local before; before=$(log_sums) && sleep 4 && [ "$before" = "$(log_sums)" ] && [ "${before#* }" != 0 ]; }
soon "the controller of an idle cluster logs nothing" is_idle

# ---- the leader dies together with a mount ----

dead=$(leader_of ctl)
name="${node_hosts[dead]} \\(${node_addr[$dead]}\\)"
frozen=$(mount_pid v2)
kill -STOP "$frozen"
node_kill "$dead"
volume_on charlie v3 ledger wait=90
soon "the dead machine keeps its name" says "^  ${node_hosts[dead]} +${node_addr[$dead]} .* ago$"
soon "its loss is an event" says "Z  $name was lost$"
soon "so is the takeover" says "Z  volume ledger of bravo .* was taken over by charlie "
soon "which hides its volume from other users" lacks ledger as_nobody cat "$c/details" "$c/json/status"
soon "the silent mount stays listed" json_holds \
    '[m["host"] for m in j["mounts"] if m["state"] == "silent"] == ["bravo"]'
kill -CONT "$frozen"
soon "and returns without its volume" says "^  bravo .* now .* volume ledger \\(lost\\)$"
node_again "$dead"
soon "the machine comes back" says "Z  $name came back$"

check "it is replaced by its host name" "$rgkvfs" replace "${node_hosts[dead]}" "${node_addr[4]}" "$m"
soon "which is an event" says "Z  $name was replaced by odd___name_ "
soon "and so is its removal" says "Z  $name was removed$"

for i in 1 2 3 4; do node_kill "$i"; done
for i in 1 2 3 4; do node_again "$i"; done
soon "a restart of all machines keeps each event once" json_holds \
    '[e["kind"] for e in j["events"] if e["successor"]] == ["machine_replaced", "volume_taken_over"]'
cat "$c/details"
done_testing
