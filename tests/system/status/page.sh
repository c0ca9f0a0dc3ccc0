#!/bin/bash
# The page of rgkvd --http in headless Chromium: see page.py. SCREENSHOTS=DIR keeps a picture of each step.
. "${top_srcdir:-.}/tests/lib/http-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
. "$top_srcdir/tests/lib/hosts-lib.sh" || exit 1
has chromium "the page" || exit 77
limit 400

name_nodes alpha bravo charlie delta
nodes_start 4 3 "${SHARDS:-256}"
serves_http 1
mount_start a cache=none || exit 1
join_group 101 1 2 3 || exit 1
mkdir "$work/a/photos" && "$rgkvfs" volume set photos size=1M snapshots=off "$work/a"
volume_on bravo v db
check "a backup is made" "$rgkvfs" backup --replace --every 1d "$work/a" -- true
check "the page shows the cluster" python3 -B "$top_srcdir/tests/system/status/page.py" "$(url_of 1)" "$work" \
    "${node_pid[1]}" "${node_pid[2]}" "${node_pid[3]}" "${node_addr[3]}" "${node_addr[4]}"
done_testing
