#!/bin/bash
# connect and resume take back machines that have a node's data and no settings. init takes a user's store over.
# RGKVFS_FULL=1 adds another cluster, a spare, an outdated disk, and interruptions.
# shellcheck disable=SC2016 # the machines' shells expand it
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "$0")/../../lib/machines-lib.sh"
for i in 3 4; do mkdir "$work/disk$i" && echo "$work/disk$i /srv" >"$work/binds-$i"; done
machines_start 4
step "make install" install_build "$build"

sh_on() { on "$1" timeout 120 sh -ec "$2"; }
# says STATUS PATTERN MACHINE ARGUMENT…: runs rgkvfs with the token as its input.
says() {
    local status=0
    on "$3" timeout 180 rgkvfs "${@:4}" /mnt/kv <<<"${token:-}" >"$work/said" 2>&1 || status=$?
    [ $status = "$1" ] && grep -qE -- "$2" "$work/said" || { cat "$work/said"; false; }
}
# A running mount rewrites key.controllers-* whenever the controllers change.
files_of() {
    sh_on "$1" 'find /etc/rgkv* /etc/default /etc/fstab /srv /var/lib/private -type f ! -name "key.controllers-*" \
        -exec cksum {} + | sort'
}
# Like `says`, and no file changes. Only a refusal of the data may name --fresh.
refuses() {
    local before
    before=$(files_of "$3" 2>/dev/null)
    says "$@" && files_of "$3" 2>/dev/null | diff <(echo "$before") - && ! on "$3" systemctl -q is-active rgkvd &&
        { [[ $2 = *--fresh* ]] || ! grep -e --fresh "$work/said"; }
}
be_small() { sh_on "$1" 'echo "RGKVD_OPTIONS=\"--memory-bytes 64M --shards 16\"" >/etc/default/rgkvd'; }
# As the packages do: the key, the data and the running mount stay.
purge() {
    sh_on "$1" 'systemctl -q disable --now rgkvd; systemctl -q disable rgkvfs@mnt-kv; rm /etc/default/rgkv*' &&
        be_small "$1"
}
new_system() { reinstall "$1" && be_small "$1"; }
node_at() { on 1 rgkvfs machines /mnt/kv | sed -n "s/^machine $1 .*role=voter state=up.* node=\([0-9a-f]*\).*/\1/p"; }
votes_as() { [ -n "$2" ] && [ "$(node_at "$1")" = "$2" ]; }
has_file() { [ "$(on "$1" timeout 10 cat /mnt/kv/file)" = kept ]; }
is_enabled() { sh_on "$1" 'systemctl -q is-enabled rgkvd; systemctl -q is-enabled rgkvfs@mnt-kv'; }
mount_pid() { on "$1" systemctl show -P MainPID rgkvfs@mnt-kv; }

all be_small
step "resume founds nothing" refuses 1 "no data of a node" 1 resume
as_user() { on 1 setpriv --reuid 65534 --regid 100 --clear-groups env "HOME=/home/a b" sh -ec "$1"; }
sh_on 1 'umount /dev/fuse; rm /dev/fuse; mknod -m 666 /dev/fuse c 10 229; install -do 65534 /mnt/kv "/home/a b"'
step "a user mounts a private store" as_user 'rgkvfs /mnt/kv; echo kept >/mnt/kv/file'
step "init takes it over" says 0 "files are copied. /home/a b/" 1 init
step "the user can still mount it" as_user 'cd; mkdir old; rgkvfs old; grep -q kept old/file; fusermount3 -u old'
step "and owns all its files" test -z "$(on 1 find "/home/a b" -user root)"
token=$(on 1 rgkvfs token)
ip -n m2 addr add 10.0.0.22/24 dev eth0
step "a second machine, at its second address" says 0 "has a copy" 2 connect --address 10.0.0.22 -
step "a third, with a disk and a port" says 0 "1 machine may" 3 connect --data /srv/kv --address 10.0.0.3:7500 -
second=$(node_at 10.0.0.22:7400) third=$(node_at 10.0.0.3:7500)
step "a late --data of init" says 1 "no effect.*rgkvd-move-data /opt/kv" 1 init --data /opt/kv
step "and of connect" says 1 "no effect.*rgkvd-move-data /opt/kv" 3 connect --data /opt/kv -

purge 1
step "a purged founder repeats init" says 0 "reuses its data" 1 init

# ---- connect ----

mount=$(mount_pid 2)
purge 2
step "init names resume" refuses 1 "rgkvfs resume" 2 init
step "a purged machine returns" says 0 "reuses its data" 2 connect -
step "as the same node at the same address" wait_until 60 votes_as 10.0.0.22:7400 "$second"
step "with the same mount" test "$(mount_pid 2)" = "$mount"
step "and starts at a boot" is_enabled 2

on 3 systemctl stop rgkvd
cp -a "$work/disk3/kv" "$work/disk4/"
on 3 systemctl start rgkvd
step "the original of a copied disk runs" wait_until 60 votes_as 10.0.0.3:7500 "$third"
step "the copy is refused" refuses 1 "at 10.0.0.3:7500.*--fresh" 4 connect --data /srv/kv -
step "init names resume for it" refuses 1 "rgkvfs resume with --data" 4 init --data /srv/kv

new_system 3
set_address 3 10.0.0.33
chown -R 1234:1234 "$work/disk3/kv"
sh_on 1 'echo renew >/mnt/kv/.ctrl/keys'
copy_key 2
for i in 1 2; do on $i systemctl restart rgkvd; done
step "the secret is renewed" wait_until 60 sh_on 1 'echo "renew end" >/mnt/kv/.ctrl/keys'
new_token() { token=$(on 1 rgkvfs token); }
step "a new token" wait_until 60 new_token
step "a new system at a new address returns" says 0 "reuses its data" 3 connect --fresh --data /srv/kv -
step "as the same node with the same port" wait_until 60 votes_as 10.0.0.33:7500 "$third"
step "a client" says 0 "has a credential" 4 connect --client -

# ---- resume ----

all purge
on 4 systemctl stop rgkvfs@mnt-kv
new_system 3
step "connect needs the cluster" refuses 2 "refuses the connection" 2 connect -
step "a wrong --data is refused" refuses 1 "no readable manifest" 3 resume --data /srv/other
step "a client resumes" says 0 "only the mount" 4 resume
step "a new system resumes" says 0 "does not answer yet" 3 resume --data /srv/kv
step "twice" says 0 "as soon as" 3 resume --data /srv/kv
step "a second machine, whose mount waits" says 0 "does not answer yet" 1 resume
step "all have the file" all wait_until 90 has_file
step "the last machine asks the cluster" says 0 "still lists" 2 resume
step "and keeps its address" wait_until 60 votes_as 10.0.0.22:7400 "$second"
step "the services start at a boot" is_enabled 3

# ---- data that must not be used ----

on 3 systemctl stop rgkvd
step "a stopped machine is removed" says 0 "is removed" 1 remove --force 10.0.0.33:7500
step "connect does not start its node" refuses 1 "was removed.*--fresh" 3 connect -
new_system 3
step "nor on a new system" refuses 1 "was removed.*--fresh" 3 connect --data /srv/kv -
step "nor does resume" refuses 1 "was removed.*--fresh" 3 resume --data /srv/kv
cp -a "$work/disk3/kv" "$work/before"
step "--fresh adds a new member" says 0 "1 machine may fail" 3 connect --fresh --data /srv/kv -
step "and keeps each byte" diff -r "$work/before" "$work/disk3/kv/former-1"
[ -n "${RGKVFS_FULL:-}" ] || exit 0

new_system 4
step "resume refuses an outdated secret" refuses 1 "connect with a token" 4 resume --data /srv/kv
step "another cluster" says 0 "serves files" 4 init
sh_on 4 'echo kept >/mnt/kv/file; systemctl stop rgkvfs@mnt-kv'
purge 4
set_address 4 10.0.0.44
step "its only machine resumes at a new address" says 0 "does not answer yet" 4 resume
step "with its file" wait_until 90 has_file 4
sh_on 4 'rm /mnt/kv/file'
purge 4
step "its data is refused" refuses 1 "another cluster.*--fresh" 4 connect -
step "--fresh makes a spare of it" says 0 "is a spare" 4 connect --fresh -
step "with a mount of this cluster" has_file 4
purge 4
step "a spare returns" says 0 "reuses its data" 4 connect -
step "it is removed" says 0 "is removed" 1 remove 10.0.0.44
on 4 systemd-run -q --working-directory=/mnt/kv sleep infinity
purge 4
step "and then refused" refuses 1 "was removed.*--fresh" 4 connect -
step "--fresh needs no unmount" says 0 "is a spare" 4 connect --fresh -

# ---- an outdated image of a member's disk (P33) ----

third=$(node_at 10.0.0.33:7400)
on 3 systemctl stop rgkvd
cp -a "$work/disk3/kv" "$work/disk3/image"
on 3 systemctl start rgkvd
step "the node gets newer data" wait_until 60 sh_on 3 'echo newer-mark >/mnt/kv/new; grep -rq newer-mark /srv/kv'
new_system 3
step "the image is started" says 0 "reuses its data" 3 connect --data /srv/image -
step "and found out" wait_until 60 sh_on 3 'journalctl -u rgkvd | grep "set back"'
step "its copies are renewed" wait_until 120 on 3 grep -rq newer-mark /srv/image
step "the cluster is sound" wait_until 120 is_sound 1

# ---- resume is killed before each of its syncs ----

command -v strace >/dev/null || exit 0
for ((n = 1; ; n++)); do
    new_system 3
    ! on 3 strace -o /dev/null -e "inject=fsync:signal=KILL:when=$n" rgkvfs resume --data /srv/image /mnt/kv || break
    step "resume goes on after sync $n" says 0 "as soon as" 3 resume --data /srv/image
    step "and mounts" wait_until 60 has_file 3
    step "the syncs are few" test $n -lt 30
done
step "resume was interrupted several times" test $n -gt 5
step "the node is the same" wait_until 60 votes_as 10.0.0.33:7400 "$third"
