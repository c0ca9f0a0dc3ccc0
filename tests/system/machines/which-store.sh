#!/bin/bash
# On a machine of a cluster, a volume without controllers is the cluster's, and each private mount says what it is.
. "${top_srcdir:-.}/tests/lib/setup-lib.sh" || exit 1
limit 200
machines_make 3
store=/var/lib/home/.local/share/rgkvfs

# writes I TEXT ARGUMENT…: mounts /mnt/v, appends the text to its file, and unmounts. $work/out has the mount's output.
writes() {
    on "$1" mkdir -p /mnt/v && run "$1" "${@:3}" && on "$1" sh -c "echo $2 >>/mnt/v/file" &&
        content=$(on "$1" paste -sd' ' /mnt/v/file) && on "$1" "$rgkvfs" umount /mnt/v >/dev/null
}
said_nothing() { ! grep . "$work/out"; }
said_once() { printed "$1" && printed "not in its cluster at 10.0.0.1:7400" && [ "$(wc -l <"$work/out")" = 1 ]; }

for i in 1 2; do
    check "without a cluster a volume is private" writes $i "old$i" /mnt/v -o volume=db
    check "without a word" said_nothing
done
on 1 mkdir /mnt/kv
run 1 /mnt/kv || die "no private store"
run 1 init /mnt/kv
start_printed 1
init_first
set_up 2 connect --client "$token" /mnt/kv

check "a store that init has taken over is left alone" writes 1 new /mnt/v -o volume=db
check "without a word" said_nothing
check_same "the cluster has the volume" "$(get 1 db/file | paste -sd' ')" "old1 new"

says 1 "the private store $store has a volume db" 2 /mnt/v -o volume=db
check "the source none chooses that volume" writes 2 private none /mnt/v -o volume=db
check "with a line that names both places" said_once "the files of /mnt/v are in the private store $store"
check_same "and with its files" "$content" "old2 private"
check "but a volume that it lacks is the cluster's" writes 2 one /mnt/v -o volume=logs
check "also with the source rgkvfs of fstab" writes 2 two rgkvfs /mnt/v -o volume=logs
check "and with a settings file that is missing" writes 2 three --config /etc/missing /mnt/v -o volume=logs
on 2 mkdir /mnt/all
check "a private mount of all files" run 2 /mnt/all
check "says what it is" said_once "the files of /mnt/all are in the private store $store"
check "a store in use is examined, too" writes 2 four /mnt/v -o volume=logs
on 2 "$rgkvfs" umount /mnt/all >/dev/null
on 2 sh -c 'mv /etc/rgkvfs/key /etc/moved-key; echo RGKVFS_KEY=/etc/moved-key >>/etc/default/rgkvfs'
check "the settings may name the cluster's key" writes 2 x /mnt/v -o volume=keyed
check "which a private store does not use" writes 2 x none /mnt/v -o volume=keyed
on 2 sh -c 'mv /etc/moved-key /etc/rgkvfs/key; rm /etc/default/rgkvfs'
check "the key file alone names the cluster" writes 2 five /mnt/v -o volume=logs
check_same "the cluster has all that" "$(get 1 logs/file | paste -sd' ')" "one two three four five"

check "the source none asks for a private store" writes 1 x none /mnt/v -o volume=own
check "and is told so" said_once "in the private store $store"
check "so does data=" writes 1 x /mnt/v -o volume=own,data=/var/lib/other
check "and is told so" said_once "in the private store /var/lib/other"
check_fails "neither is in the cluster" on 1 test -e /mnt/kv/own

check "a cluster's volume without controllers" run 1 /mnt/v -o volume=db
check "is upgraded" run 1 upgrade /mnt/v
check_same "and stays the cluster's" "$(on 1 grep -c '^controller 10.0.0.1' /mnt/v/.ctrl/mount/options)" 1

chmod 755 "$work"
on 1 install -d -o 4242 /var/lib/user /mnt/user
as_user() {
    on 1 env HOME=/var/lib/user setpriv --reuid 4242 --regid 4242 --clear-groups "$rgkvfs" "$@" >"$work/out" 2>&1
}
check_status 1 "a user without the key is refused" as_user /mnt/user -o volume=db
check "with the reason" printed "this user cannot read the cluster's key"
check_fails "and gets no private store" on 1 test -e /var/lib/user/.local
as_user none /mnt/user -o volume=db
check "except with the source none" printed "are in the private store /var/lib/user/"

on 3 sh -c 'mkdir /mnt/v /etc/rgkvfs; : >/etc/rgkvfs/key'
says 1 "this machine has /etc/rgkvfs/key of a cluster" 3 /mnt/v -o volume=db
done_testing
