#!/bin/bash
# rgkvfs page (P143): no address and no failure of the page restarts the node, or keeps it from starting.
. "${top_srcdir:-.}/tests/lib/setup-lib.sh" || exit 1
has curl "HTTP" || exit 77
limit 400

machines_make 2
init_first
set_up 2 connect --client "$token" /mnt/kv
node=$(processes 1 rgkvd) before=$(settings 1)

# reads MACHINE ADDRESS
reads() { on "$1" curl -gsf --noproxy '*' --max-time 20 "http://$2/health" | grep -q '^sound'; }
is_closed() {
    local listeners
    listeners=$(on 1 ss -Hltn sport "$1") && [ -z "$listeners" ]
}
# manual_says TEXT LINE: the line of the manual's example that contains LINE succeeds on machine 1, and prints TEXT.
manual_says() {
    check "the manual's line with '$2'" \
        on 1 env "PATH=${rgkvfs%/*}:$PATH" bash -ec "exec >$work/out 2>&1; $(example_line monitoring/status-page "$2")"
    check "it prints '$1'" printed "$1"
}
start_node() {
    on 1 sh -c "$rgkvd --data /var/lib/rgkv --config /etc/default/rgkvd $* &" >"$work/node1.log" 2>&1
    wait_until 60 grep -q 'ready on' "$work/node1.log" || die "the node does not start"
}

# ---- on, elsewhere, and off ----

says 0 "The page is off" 1 page
check "a page that is off logs nothing" no_match 'status page' "$work/node1.log"
manual_says "http://127.0.0.1:7480/" "# at http://127.0.0.1:7480/"
check "it prints the tunnel" printed "ssh -L 7480:127.0.0.1:7480 kv1"
check "it names the readers" printed "All users and programs of this machine"
says 0 "The page is on" 1 page
check "the page describes the cluster" wait_until 60 reads 1 127.0.0.1:7480
check_fails "another machine cannot read it" reads 2 10.0.0.1:7480
says 0 "http://127.0.0.1:7480/" 1 page on
manual_says "Everyone who reaches TCP port 7480" "# for the network"
check "now another machine can" wait_until 60 reads 2 10.0.0.1:7480
says 0 "The page has left 0.0.0.0:7480" 1 page on 7481
check "the old port is closed" is_closed 7480
manual_says "The page is off" "page off"
check "the port is closed when the command ends" is_closed 7481
says 0 "The page is off" 1 page off
echo nonsense >"$work/1/etc/rgkvd-page"
says 1 "has no numeric HOST:PORT" 1 page
says 0 "The page is on" 1 page on

# ---- the counters of the plot ----

# A mount may fetch a block twice, or send a request again.
# Accepts 3.0 to 3.2 MB: the metrics also count small files, and a reader fetches about 5 % more than it uses.
counts_3_mb() { get 1 .ctrl/metrics | grep -E "^rgkv_node_$1_bytes_total.* 3[01][0-9]{5}$"; }
must on 1 dd if=/dev/urandom of=/mnt/kv/large bs=1MB count=3 status=none
must get 2 large >/dev/null
check "written bytes count" wait_until 30 counts_3_mb written
check "read bytes count" wait_until 30 counts_3_mb read

# ---- refusals ----

says 1 "this machine has no node" 2 page on
says 1 "not an address of this machine" 1 page on 10.0.0.2
says 1 "the port of the node itself" 1 page on 7400
says 3 "a port from 1024 on" 1 page on 80
says 3 "PORT, HOST or HOST:PORT" 1 page on http://kv1/
says 3 "write rgkvfs page" 1 page of
check_same "the node has never restarted" "$(processes 1 rgkvd)" "$node"
check_same "its options are untouched" "$(settings 1)" "$before"

on 1 sh -c "$rgkvd --data /var/lib/other --controllers 10.0.0.1:7480 --memory-bytes 64M &" >"$work/other.log" 2>&1
wait_until 60 grep -q 'ready on' "$work/other.log" || die "nothing occupies the port"
says 1 "Address already in use" 1 page on 0.0.0.0
check "a busy port leaves the page where it was" wait_until 60 reads 1 127.0.0.1:7480
check "a node with other data ignores the setting" no_match 'status page' "$work/other.log"

# ---- a start without the page's address ----

must on 1 ip addr add 10.0.9.1/24 dev eth0
says 0 "http://10.0.9.1:7480/" 1 page on 10.0.9.1
end 1 rgkvd TERM
says 1 "is stopped" 1 page on
check_same "a stopped node stays stopped" "$(processes 1 rgkvd)" ""
must on 1 ip addr del 10.0.9.1/24 dev eth0
start_node
check "the node logs the cause" wait_until 60 grep -q 'status page: cannot listen on 10.0.9.1' "$work/node1.log"
check "the node serves files" put 2 file text
says 2 "does not have that address now" 1 page
must on 1 ip addr add 10.0.9.1/24 dev eth0
check "the page returns with its address" wait_until 60 reads 1 10.0.9.1:7480
check_same "the cause was logged once" "$(grep -c 'cannot listen' "$work/node1.log")" 1

# ---- the user's own --http ----

end 1 rgkvd TERM
says 0 "The page is off" 1 page off
start_node --http 7490
says 2 "the page does not answer" 1 page on
check "a failure leaves no setting" test ! -e "$work/1/etc/rgkvd-page"
sed -i 's/--shards/--http=7490 &/' "$work/1/etc/default/rgkvd"
says 0 "http://127.0.0.1:7490/" 1 page on
says 1 "--http in /etc/default/rgkvd" 1 page on 7480
says 1 "--http in /etc/default/rgkvd" 1 page off
done_testing
