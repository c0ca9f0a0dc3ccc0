#!/bin/bash
# The commands of rgkv-machines(7) and rgkv-growth(7) on four systems with sshd, and the installer's replacement of a
# dead machine. machines-life.sh tests interrupted commands, and the commands that need more than four machines.
set -euo pipefail
. "$(dirname "$0")/../lib/install-lib.sh"
names='s/third/kv3/; s/fourth/kv4/'

add_packages() {
    cp "$packed"/deb/*.deb "$work/$1/root/root" && use_small_node "$1" &&
        on "$1" sh -c 'dpkg -i /root/*.deb' >/dev/null
}
reinstall_packages() { reset "$1" && add_packages "$1"; }
token() { types_line 1 machines/adding-machine-2 'rgkvfs token'; }
# connects MACHINE NAME: runs the example's line with `connect`.
connects() { token | types_line "$1" "$2" connect >"$work/said" 2>&1 || ! cat "$work/said"; }
voters() { on 1 sed -n 's/.* host=kv\(.\) role=voter state=up .*/\1/p' /mnt/kv/.ctrl/machines | sort | xargs; }
has_voters() { [ "$(voters)" = "$*" ] && is_sound 1; }
gets_voters() { wait_until 120 has_voters "$@" || { on 1 cat /mnt/kv/.ctrl/{machines,status} && return 1; }; }
heals() { on 1 grep -qx "heal $1" /mnt/kv/.ctrl/machines; }
is_silent() { on 1 grep "host=kv$1 .*state=silent" /mnt/kv/.ctrl/machines; }

distros_start debian12 debian12 debian12 debian12
step "kv1 has a clone" add_clone
step "all machines have the packages" all add_packages
step "a cluster of three" init_and_connect 3
step "gets a file" greet 1

# ---- the healing time, and a machine that is serviced ----

is_degraded() { [[ $(on 1 rgkvfs check) = degraded:* ]]; }
is_off() { ! kill -0 "${pid[$1]}"; }

step "healing is turned off" types_example 1 machines/rebooting-servicing-one-1
step "as the cluster says" heals off
on 3 systemctl poweroff || true
step "kv3 shuts down" wait_until 90 is_off 3
unset "pid[3]"
step "the cluster is degraded" wait_until 60 is_degraded
step "and serves" greet 2
step "kv3 boots" power_on_with_sshd 3
step "and votes again" gets_voters 1 2 3
step "healing is turned on" types_example 1 machines/rebooting-servicing-one-2
step "and its time is shown" test "$(types_line 2 machines/healing '# show')" = 30m
step "the time is changed" types_line 2 machines/healing 2h
step "as the cluster says" heals 2h
step "healing is turned off" types_line 2 machines/healing off
step "as the cluster says" heals off

# ---- a spare, a replacement and a removal ----

step "kv4 connects" connects 4 machines/adding-machine-2
step "as a spare" wait_until 60 has_role 4 spare

on 4 systemctl stop rgkvd
step "it is to replace kv3, but is down" on 1 sh -c 'echo replace kv3 kv4 force >/mnt/kv/.ctrl/machines'
step "so the change stays pending" wait_until 60 has_role 3 leaving
step "the change is cancelled" types_example 1 machines/removing-replacing-2 "$names"
on 4 systemctl start rgkvd
step "kv3 still votes" gets_voters 1 2 3
step "and kv4 is a spare" wait_until 60 has_role 4 spare

step "kv4 replaces kv3" types_line 1 machines/removing-replacing-1 replace "$names"
step "and votes" gets_voters 1 2 4
step "kv3 is removed" wait_until 60 has_role 3 removed
step "but its mount works" reads_greeting 3
step "it returns as a spare" on 3 rgkvfs connect --fresh "$(token)" /mnt/kv
step "kv4 is removed" types_line 1 machines/removing-replacing-1 remove s/third/kv4/
step "and the spare has its copies" gets_voters 1 2 3

# ---- growth ----

step "kv4 is reinstalled" reinstall_packages 4
step "growth is turned on" types_line 1 growth/intro grow
step "kv4 connects" connects 4 growth/intro
step "and adds capacity" said "of capacity, so that the cluster can hold"
step "as a fourth voter" gets_voters 1 2 3 4
step "it is removed without a spare" types_example 1 growth/healing-shrinking "$names"
step "three voters are left" gets_voters 1 2 3
step "with the file" reads_greeting 2

# ---- a machine died ----

step "kv4 is reinstalled" reset 4
step "kv3 dies" halt 3
step "the cluster notices" wait_until 60 is_silent 3
step "the installer replaces it" installs_by recovery/machine-died-1 "$names"
step "kv4 votes" gets_voters 1 2 4
step "and reads" reads_greeting 4

# ---- a spare in spite of growth ----

step "kv3 is reinstalled" reinstall_packages 3
step "and connects" connects 3 growth/keeping-spare
step "its settings have the option" on 3 grep -q '^RGKVD_OPTIONS=.*--spare' /etc/default/rgkvd
step "it adds no capacity" said_not "of capacity, so that the cluster can hold"
step "and is a spare" wait_until 60 has_role 3 spare
echo PASS
