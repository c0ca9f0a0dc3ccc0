#!/bin/bash
# From nothing to three machines with init and connect, the causes that they name, --fresh, and growth.
. "${top_srcdir:-.}/tests/lib/setup-lib.sh" || exit 1
limit 400
machines_make 5
blank=$(settings 1)

# ---- init ----

on 1 unshare --user "$rgkvfs" init /mnt/kv >"$work/out" 2>&1
check "init names a missing root" printed "needs root"
says 3 "one mount point" 1 init
on 1 mkdir -p /mnt/full/file
says 1 "is not empty" 1 init /mnt/full
on 1 ip addr add 10.9.0.1/24 dev eth0
says 1 "10.0.0.1 (eth0), 10.9.0.1 (eth0)" 1 init /mnt/kv
says 1 "not an address of this machine" 1 init --address 10.0.0.2 /mnt/kv
check_same "a refused init writes nothing" "$(settings 1)" "$blank"
on 1 sh -c 'ip addr del 10.9.0.1/24 dev eth0; ip link add docker0 up type bridge; ip addr add 10.8.0.1/24 dev docker0'
init_first
check "init says what protection is missing" printed "has no snapshot schedule and no backup"
check "the first machine serves files" put 1 a first
check "the mount has allow_other and hard" grep -qx RGKVFS_OPTIONS=allow_other,hard "$work/1/etc/default/rgkvfs"
check "the node keeps its options" grep -q -e '--memory-bytes 64M' "$work/1/etc/default/rgkvd"
check "the policy can be changed" put 1 .ctrl/machines "heal off"
before=$(settings 1; get 1 .ctrl/machines | grep heal)
says 0 "rgkvfs connect - /mnt/kv <<< rgkv1-" 1 init /mnt/kv
connect_line=$(grep rgkv1- "$work/out")
check "a second init does not guess at the protection" no_match "no backup" "$work/out"
check_same "a second init changes nothing" "$(settings 1; get 1 .ctrl/machines | grep heal)" "$before"

# ---- connect ----

block() {
    on "$1" nft "add table inet t; add chain inet t c { type filter hook input priority 0; }
                 add rule inet t c iif eth0 tcp dport 7400 drop"
}
says 3 "incomplete" 2 connect "${token%?????}" /mnt/kv
if has nft "blocked ports" && block 1; then
    says 2 "a firewall blocks TCP port 7400" 2 connect "$token" /mnt/kv
    on 1 nft delete table inet t
    block 2
    says 2 "cannot connect to this machine at 10.0.0.2:7400" 2 connect "$token" /mnt/kv
    on 2 nft delete table inet t
fi
says 2 "127.0.0.1:7400 is a loopback address" 2 connect --address 127.0.0.1 "$token" /mnt/kv
check_same "a refused connect writes nothing" "$(settings 2)" "$blank"
# The function shows the arguments that ps would show.
check "the printed line works" on 2 bash -c \
    "rgkvfs() { echo \"\$*\" >'$work/arguments'; '$rgkvfs' \"\$@\"; }; $connect_line >'$work/out'"
check_same "without the token among its arguments" "$(cat "$work/arguments")" "connect - /mnt/kv"
set_up 2 connect "$token" /mnt/kv
check_same "the second machine has the files" "$(get 2 a)" first
says 1 "set up already" 2 init /mnt/kv
says 1 "has the cluster secret already" 2 connect --client "$token" /mnt/kv

# ---- a machine of another cluster ----

set_up 3 init /mnt/kv
put 3 only "the only copy"
before=$(settings 3)
says 1 "another cluster" 3 connect "$token" /mnt/kv
revoked=$(on 1 "$rgkvfs" token)
run 1 token revoke "$revoked"
says 1 "revoked" 3 connect --fresh "$revoked" /mnt/kv
says 1 "stop rgkvd" 3 connect --fresh "$token" /mnt/kv
check_same "the other set-up stays" "$(settings 3)" "$before"
end 3 rgkvd
cp -a "$work/3/lib/rgkv" "$work/data"
says 0 "/var/lib/rgkv/former-1 keeps the data" 3 connect --fresh --address 10.0.0.3:7500 "$token" /mnt/kv
check "--fresh keeps each byte" diff -r "$work/data" "$work/3/lib/rgkv/former-1"
check "--fresh keeps the key" grep -q cluster= "$work/3/etc/rgkvfs/key.former-1"
set_up 3 connect "$token" /mnt/kv
check "connect says how many machines may fail" printed "may fail"
check "three machines vote" wait_until 60 has_voters 3 3
says 0 "keeps its identity" 3 connect --fresh "$token" /mnt/kv
says 1 "rgkvfs remove 10.0.0.3:7500" 3 connect --fresh --client "$token" /mnt/kv

# ---- a clone ----

end 2 rgkvd TERM
cp -a "$work/2"/{etc,lib} "$work/4"
set_up 2 connect "$token" /mnt/kv
on 4 "$rgkvd" --config /etc/default/rgkvd --data /var/lib/rgkv >"$work/node4.log" 2>&1
says 1 "is a clone" 4 connect "$token" /mnt/kv
says 0 "former-1 keeps the data" 4 connect --fresh "$token" /mnt/kv
set_up 4 connect "$token" /mnt/kv
check "the clone becomes a spare" printed spare
check "and connect suggests growth" printed "growth is off. To use all machines, run: rgkvfs grow on"

# ---- the first machine loses its disk ----

token=$(on 4 "$rgkvfs" token)
end 1 rgkvd
rm -r "$work/1/lib/rgkv"
on 1 timeout 60 "$rgkvd" --config /etc/default/rgkvd --data /var/lib/rgkv >"$work/out" 2>&1
check_same "its node does not start" $? 1
check_fails "so it founds no second cluster" test -e "$work/1/lib/rgkv/manifest"
says 1 "set up already" 1 init /mnt/kv
set_up 1 connect "$token" /mnt/kv
check_same "it has the files again" "$(get 1 a)" first

# ---- --data without systemd; data-disk.sh has the rest ----

set_up 5 init --data /mnt/disk /mnt/kv
check "the node uses that directory" on 5 test -e /mnt/disk/manifest
end 5 rgkvd
on 5 umount /var/lib/private/rgkv
says 1 "keeps its data in /mnt/disk already" 5 connect --fresh --data /mnt/other "$token" /mnt/kv
says 0 "The data goes to /mnt/disk" 5 connect --fresh --data /mnt/disk "$token" /mnt/kv
check "--fresh keeps the former data there" on 5 test -e /mnt/disk/former-1/manifest

# ---- growth ----

says 0 off 1 grow /mnt/kv
says 1 "has connected without --spare" 4 connect --spare "$token" /mnt/kv
says 3 "cannot be a spare" 5 connect --spare --client "$token" /mnt/kv
says 0 "no single machine holds all files" 1 grow on /mnt/kv
set_up 5 connect --spare "$token" /mnt/kv
check "connect --spare says how to undo it" printed "delete --spare"
lists() { get 1 .ctrl/machines | grep -q -- "$1"; }
check "the former spare gets a group" wait_until 90 lists "host=kv4 role=voter"
check "the balance settles" wait_until 90 lists "^balance settled"
check "the kept spare gets none" lists "host=kv5 role=spare"
end 5 rgkvd TERM
sed -i 's/ --spare//' "$work/5/etc/default/rgkvd"
set_up 5 connect "$token" /mnt/kv
check "without the option, it gets a group" wait_until 90 lists "host=kv5 role=voter"
says 0 "iB of capacity, so that the cluster can hold" 5 connect "$token" /mnt/kv
done_testing
