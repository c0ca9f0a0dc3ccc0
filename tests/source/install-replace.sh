#!/bin/sh
# If --replace of fuse/install.sh names a machine with two dead nodes, it is refused, and each address that the refusal
# offers selects one node.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for script in facts plan; do . "${top_srcdir:-.}/fuse/install/$script.sh"; done
successors() { echo 2; }
sponsor=1
printf 'silent_peer 10.0.0.3:%s kv3\n' 7400 7401 >"$work/1.facts"

# choose NAME: passes the name as --replace does.
choose() { : >"$work/0.facts" && dead_machine=$1 && choose_dead_machine; }
fail() { echo "FAIL: $*" && exit 1; }

for name in kv3 10.0.0.3; do
    choose $name
    offered=$(fact 0 refusal | sed 's/.*: //')
    [ "$offered" = "10.0.0.3:7400 10.0.0.3:7401" ] || fail "for $name, the refusal offers \"$offered\""
done
for address in $offered; do
    choose "$address"
    ! has 0 refusal || fail "$address is refused: $(fact 0 refusal)"
    [ "$dead_address" = "$address" ] || fail "$address selects \"$dead_address\""
done
