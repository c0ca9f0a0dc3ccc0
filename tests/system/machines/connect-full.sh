#!/bin/bash
# A cluster whose disk is full gives out tokens, and a client and another machine connect with them.
. "${top_srcdir:-.}/tests/lib/setup-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
limit 200
machines_make 3
on 1 mount -t tmpfs -o size=1g tmpfs /var/lib || skip "no tmpfs"
with_dictated_space init_first
put 1 a first
status_has() { run 1 status /mnt/kv; grep -q "$1" "$work/out"; }

dictate_free 30 "$(data_of 1)"
check "the group refuses writes" wait_until 30 status_has "refuses writes"
check "status advises a token" printed "rgkvfs token"
says 0 rgkv1- 1 token
take_token
set_up 2 connect "$token" /mnt/kv
check_same "the new machine reads the files" "$(get 2 a)" first
set_up 3 connect --client "$token" /mnt/kv
check_same "so does a new client" "$(get 3 a)" first
done_testing
