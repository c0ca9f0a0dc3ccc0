#!/bin/bash
# A data directory that one processor wrote opens on the other, in both directions: with its table, its extents, and a
# log that a kill left behind. OTHER_RGKVD is the node for the other processor; tests/arm64.sh builds it and runs this.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
[ -x "${OTHER_RGKVD:-}" ] || die "OTHER_RGKVD is not set: run tests/arm64.sh"
limit 600

this=$rgkvd
node_options=(--snapshot-bytes 3M --election-ms 2000)
m=$work/a want=$work/want
{ random_text 1500000 && head -c 6M /dev/urandom; } >"$work/large"

# change DIRECTORY ROUND: names with bytes above 127 sort differently where `char` is unsigned.
change() {
    mkdir -p "$1/round$2/sub" "$1/größe" &&
        cp "$work/large" "$1/round$2/large" &&
        echo "$2" | tee "$1/größe/a$2" "$1/größe/é$2" "$1/größe/"$'\xff'"$2" >>"$1/log" &&
        ln "$1/round$2/large" "$1/round$2/second-name" &&
        ln -s "../log" "$1/round$2/link" &&
        mv "$1/round$2/sub" "$1/größe/sub$2" &&
        rm -f "$1/größe/a$(($2 - 1))"
}

# travel NAME FIRST SECOND: the first program founds the store, and then the two take turns.
travel() {
    local round programs=("$2" "$3")
    rm -rf "$work/node1" "$want"
    rgkvd=$2
    nodes_start 1 1 4
    mount_start a timeout=120,cache=none || exit 1
    join_all 101 || exit 1
    for round in 1 2; do
        change "$want" "$round"
        check "$1: changes of round $round" change "$m" "$round"
        check "$1: the table has a file" wait_until 60 compgen -G "$work/node1/replicas/101-*/table.*/*.sst"
        check "$1: and extents" wait_until 60 compgen -G "$work/node1/replicas/101-*/table.*/extents/*.ext"
        mount_stop a
        node_kill 1
        rgkvd=${programs[round % 2]}
        node_again 1
        mount_start a timeout=120,cache=none || exit 1
        check "$1: the contents after round $round" diff -r --no-dereference -x .ctrl -x .snapshots "$want" "$m"
    done
    mount_stop a
    node_kill 1
}
travel "founded here" "$this" "$OTHER_RGKVD"
travel "founded there" "$OTHER_RGKVD" "$this"
done_testing
