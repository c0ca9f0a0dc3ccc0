#!/bin/bash
# A machine with 1 GiB of memory and no swap runs a node and a mount with the default options. It copies more than its
# memory as the leader, and catches up after a power cut, without the OOM killer. The machine is the emulated Pi.
#
#     tests/long/small-memory.sh        MIB: the size of each set of files (default 1536); PAGES=4k: pages of 4 KiB
set -euo pipefail
. "$(dirname "$0")/../lib/pi-lib.sh"
mib=${MIB:-1536}

# Prints the peaks of the node and the mount, and fails if the kernel has killed a process or the node has restarted.
has_survived() {
    # shellcheck disable=SC2016 # The machine's shell expands it.
    on_pi sh -ec 'for pid in $(pgrep -xP 1 "rgkvd|rgkvfs"); do grep -E "^(Name|VmHWM)" /proc/$pid/status | xargs; done
        grep -x "oom_kill 0" /proc/vmstat >/dev/null || { dmesg | grep -i "out of memory"; exit 1; }
        [ "$(systemctl show --value -p NRestarts rgkvd)" = 0 ]'
}
has_1_gib() { on_pi awk '/^(MemTotal|SwapTotal)/ { kib += $2 } END { exit !(kib <= 1024 * 1024) }' /proc/meminfo; }
# Random bytes become extents, and text stays in the table, so the files have half of each.
make_files() {
    on 1 sh -c "mkdir /mnt/kv/$1 && cd /mnt/kv/$1 && head -c $((mib / 2))M /dev/urandom >random &&
        base64 /dev/urandom | head -c $((mib / 2))M | split -b 256K -a 4"
}
# shellcheck disable=SC2016 # The machine's shell expands it.
copy_in_parallel='mkdir /mnt/kv/copy; cd /mnt/kv/first; ls | xargs -P 8 -n 64 sh -c "cat \"\$@\" >/mnt/kv/copy/\$1" sh'
is_copied() { [ "$(on 1 sh -c 'cat /mnt/kv/first/* | md5sum')" = "$(on 1 sh -c 'cat /mnt/kv/copy/* | md5sum')" ]; }
is_caught_up() { is_sound 1 && on 1 grep -Eq '=10\.0\.0\.3:7400 .*=(leader|follower) .*behind=0\b' $group/members; }

pi_start 1024
step "the Pi has 1 GiB" has_1_gib
step "the installer sets up all three" installs_on_all

step "kv1 leads" takes_leadership 1
step "it writes $mib MiB, faster than the Pi can follow" make_files first
step "the Pi catches up" wait_until 3600 is_caught_up
step "and has survived as a follower" has_survived

step "the Pi leads" takes_leadership 3
step "it copies $mib MiB through its mount, with eight programs" on_pi sh -ec "$copy_in_parallel"
step "the copy is complete" is_copied
step "it has survived the copy" has_survived

step "a power cut of the Pi" pi_power_off
step "kv1 replaces the files" on 1 rm -r /mnt/kv/{first,copy}
step "by $mib MiB of others" make_files second
step "the Pi boots" pi_power_on
step "it catches up" wait_until 3600 is_caught_up
step "the copies agree" runs rgkvfs verify
step "it has survived the catch-up" has_survived
echo PASS
