#!/bin/bash
# The state without a mount, without a majority, and with ports that are closed before anything needs them.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/state-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1
command -v nft >/dev/null || skip "there is no nft"
limit 400

node_options=(--http 0.0.0.0:7480)
url_of() { echo "http://10.77.$1.2:7480"; }
netns_start 4 3
mount -t tmpfs tmpfs /etc/default || skip "no tmpfs"
one=${node_addr[1]} two=${node_addr[2]} three=${node_addr[3]} spare=${node_addr[4]}
mount_start a 2>/dev/null && join_group 101 1 2 3 || exit 1

# close_port I [MATCH]: node I drops these connections to its port.
close_port() {
    ip netns exec "n$1" nft "add table ip wall; add chain ip wall c { type filter hook input priority 0; };
        add rule ip wall c ${2:-} tcp dport 7400 drop"
}
open_port() { ip netns exec "n$1" nft delete table ip wall; }

# An election on a loaded machine may have made a leader of one of the two followers.
followers_are_named() {
    local group
    for group in "$work"/a/.ctrl/groups/{ctl,101}; do
        sed -n "s/^\([0-9]*\) addr=$one .*/\1/p" "$group/members" >"$group/leader"
    done
    prints 0 "^degraded: .*- $two cannot connect to TCP port 7400 of $three" "$rgkvfs" status "$work/a"
}

# ---- closed ports ----

close_port 3 "ip saddr 10.77.2.2"
close_port 4
check "a closed port between two followers is named" wait_until 60 followers_are_named
soon "so is that of a spare" 0 "cannot connect to TCP port 7400 of $spare" "$rgkvfs" status "$work/a"
open_port 3
open_port 4
soon "open ports are sound" 0 "^sound: " "$rgkvfs" check "$work/a"

# ---- no mount ----

check "an unknown cluster gets a hint" prints 3 "add --cluster=HOST" unmounted "$rgkvfs" status
soon "the local node needs no file" 3 "^sound: .*no rgkvfs mount" unmounted ip netns exec n4 "$rgkvfs" check
soon "any node can be named" 0 "^sound: .*101 +up" "$rgkvfs" status --verbose --cluster="$spare"
check "a wrong address is refused" prints 3 "^rgkvfs: " "$rgkvfs" status --cluster=a:b:c:
echo "RGKVFS_CONTROLLERS=$one" >/etc/default/rgkvfs
soon "status asks the configured controller" 3 "^sound: .*101 +up.*no rgkvfs mount" \
    unmounted "$rgkvfs" status --verbose
soon "a missing mount point is named, too" 3 "^sound: .*is not an rgkvfs mount" "$rgkvfs" check "$work/missing"
soon "the JSON has no other line" 3 '^\{"state": "sound".*\}$' unmounted "$rgkvfs" check --json
soon "--cluster has the usual exit status" 0 "^sound: all files can be read and written$" "$rgkvfs" check --cluster
soon "also for JSON" 0 '"state": "sound".*"nodes": \[' "$rgkvfs" status --cluster --json

# ---- no majority ----

node_kill 2
node_stop 3
listed="answering: $one; silent: $two $three; start rgkvd on 1 of $two $three"
soon "check lists the machines" 2 "^down: .*$listed$" "$rgkvfs" check "$work/a"
soon "so does the page" 0 "^down: .*$listed" get 1 /health
soon "its JSON has each machine" 0 "\"$one\"[^}]*\"answers\": true.*\"$three\"[^}]*\"answers\": false" \
    get 1 /status.json
check "so does the log" wait_until 60 said 1 "$listed"

# After a power cut the first node has no view, and nothing can be mounted.
node_kill 1
node_again 1
rm /etc/default/rgkvfs
echo "RGKVD_OPTIONS=\"--controllers $one\"" >/etc/default/rgkvd
soon "one address is enough to list all" 3 "^down: .*$listed" unmounted "$rgkvfs" status
soon "--cluster exits with 2" 2 "^down: .*$listed$" "$rgkvfs" check --cluster
check "the new log lists them" wait_until 60 said 1 "$listed"

rm -r "$work/node2"
node_again 2
soon "a reinstalled machine does not count" 2 "$two \(without data\); silent: $three; start rgkvd on $three$" \
    "$rgkvfs" check --cluster
node_continue 3
soon "the advice works" 1 "^degraded: " "$rgkvfs" check --cluster
done_testing
