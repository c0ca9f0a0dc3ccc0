#!/bin/bash
# The life of a cluster on six systems with systemd: the manual's three commands, then a re-addressed, a reinstalled, a
# dead and a cloned machine, and 3 → 5 → 3 machines, after which all first ones are gone. Machine 6 only mounts, and
# appends all the time. Each command is killed at random points before it may finish; SEED repeats those points.
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "$0")/../lib/machines-lib.sh"
seed=${SEED:-$SRANDOM}
RANDOM=$seed
echo "machines: SEED=$seed"
machines_start 6
step "make install" install_build "$build"
admin=1 # This machine has the secret and a mount.

# run I ARGUMENT…: rgkvfs on that machine. The output is also in $work/said.
run() { on "$1" timeout 180 rgkvfs "${@:2}" <<<"${token:-}" 2>&1 | tee "$work/said"; }
said() { grep -qE "$1" "$work/said"; }
refuses() { ! run "$@"; }
# The same after attempts that are killed. Their times grow, because each attempt continues the one before.
interrupted() {
    local most_ms ms signals=(KILL INT TERM HUP)
    for most_ms in 30 150 600 2000; do
        ms=$((1 + RANDOM % most_ms))
        on "$1" timeout -k 5 -s "${signals[RANDOM % 4]}" "${ms}e-3" rgkvfs "${@:2}" <<<"${token:-}" || true
    done >/dev/null 2>&1
    run "$@"
}
connect() { interrupted "$1" connect "${@:2}" "$(on $admin rgkvfs token)" /mnt/kv; }
machines() { on $admin timeout 20 rgkvfs machines; }
with_role() { machines | sed -n "s/^machine 10.0.0.\([0-9]*\):.* role=$1 state=up .*/\1/p" | sort -n | xargs; }
has_role() { [ "$(with_role "$1")" = "$2" ]; }
is_sound_with() { has_role voter "$*" && machines | grep -x "may_fail $(($# / 2))" && on $admin rgkvfs check; }
status_says() { on $admin timeout 20 cat /mnt/kv/.ctrl/status | grep -E "$1"; }
eventually() { wait_until 120 "$@" || { machines; run $admin status; false; }; }

appended() { on 6 sh -c 'wc -l </root/acknowledged'; }
has_appended() { [ "$(appended)" -ge "$1" ]; }
# voters N…: the cluster is sound with the machines 10.0.0.N, and the writer goes on.
voters() {
    step "the voters are $*" eventually is_sound_with "$@"
    step "the writer goes on" eventually has_appended $(($(appended) + 5))
}

# ---- three commands ----

# types_manual MACHINE NAME [TEXT [SED_SCRIPT]]: interrupts and runs the example's line with that text, and gives it
# $token on the standard input.
types_manual() {
    local line words
    line=$(example_line "$2" "${3:-rgkvfs}") || return 1
    read -ra words < <(sed "s/^rgkvfs //; s/ <<<.*//; s/#.*//; ${4:-}" <<<"$line")
    interrupted "$1" "${words[@]}"
}
new_token() { token=$(types_line $admin recovery/machine-died-2 'rgkvfs token'); }
step "a private store with a file" on 1 sh -ec 'mkdir -p /mnt/kv; rgkvfs /mnt/kv; echo hello >/mnt/kv/greeting'
step "init" types_manual 1 setup/setting-up-with-1
token=$(grep -om 1 'rgkv1-[^ ]*' "$work/said")
step "a client connects" connect 6 --client
step "it runs no node" on 6 sh -c '! systemctl -q is-active rgkvd'
on 6 touch /root/acknowledged
# shellcheck disable=SC2016 # the machine's shell expands it
on 6 sh -ec 'i=0; until [ -e /run/stop ]; do
    i=$((i + 1)); echo $i >>/mnt/kv/log; echo $i >>/root/acknowledged; sleep 0.05; done' </dev/null &
writer=$!
step "the second machine connects" types_manual 2 setup/setting-up-with-2
step "it has no vote" eventually has_role non-voter 2
step "status says that writes rest on one disk" eventually status_says "one disk"
step "the third machine connects" types_manual 3 setup/setting-up-with-2
step "it says how many may fail" said "(1|[Oo]ne) machine may fail"
voters 1 2 3
step "none of three can be removed" refuses 1 remove kv3

# ---- new addresses ----

admin=2
step "the first machine gets another address" set_address 1 10.0.0.11
voters 2 3 11
step "status calls it a changed address" eventually status_says "changed its address to 10.0.0.11"
halt 3 && set_address 3 10.0.0.13
step "the third boots with another address" power_on 3
voters 2 11 13

# ---- a reinstalled machine, and a dead one ----

step "the third is installed anew" reinstall 3
step "it connects" connect 3
voters 2 11 13
new_token
step "a fourth machine connects" types_manual 4 recovery/machine-died-2 connect
step "it is a spare" eventually has_role spare 4
step "the first machine dies" halt 1
step "status names the command" eventually status_says "rgkvfs replace 10.0.0.11[^ ]* 10.0.0.4"
step "replace" types_manual 2 recovery/machine-died-2 replace s/10.0.0.3/kv1/
voters 2 4 13

# ---- a clone, which then heals the cluster ----

step "the fourth machine is cloned" clone 4 5
echo kv5 >"$work/5/root/etc/hostname"
step "the original boots" power_on 4
voters 2 4 13
step "the clone boots" power_on 5
step "status names it" eventually status_says "10.0.0.5:7400 had the same identity"
step "it connects as a new machine" types_manual 5 recovery/machine-cloned
step "and is a spare" eventually has_role spare 5
step "healing is made quick" interrupted 2 heal 20s
step "the third machine dies" halt 3
voters 2 4 5
step "healing is slow again" run 2 heal 30m
step "the third machine returns" power_on 3
step "as a spare" eventually has_role spare 13

# ---- 3 → 5 → 3 ----

step "the replaced machine returns" power_on 1
step "it connects as a new machine" connect 1 --fresh
step "five copies" types_manual 2 machines/copies
voters 2 4 5 11 13
admin=4
step "three copies" interrupted 4 copies 3
for i in 1 2; do step "kv$i is removed" interrupted 4 remove kv$i; done
for i in 1 2; do halt $i; done
voters 4 5 13

# ---- a power cut; no machine has one of the first addresses ----

on 6 touch /run/stop
step "no append has failed" wait $writer
lines=$(appended)
has_files() { on "$1" timeout 20 sh -ec "seq $lines | cmp - /mnt/kv/log; grep -x hello /mnt/kv/greeting"; }
all halt
for i in 6 5 3 4; do step "machine $i boots" power_on $i; done
for i in 3 4 5 6; do step "machine $i has all $lines lines, once and in order" eventually has_files $i; done
step "the cluster is sound" eventually is_sound_with 4 5 13

# ---- the whole network gets other addresses ----

for i in 3 4 5 6; do set_address $i 10.1.0.$((i - 2)); done
for i in 3 4 5 6; do step "machine $i is reconfigured" types_example $i recovery/addresses-changed-2; done
for i in 3 4 5 6; do step "machine $i mounts again" types_line $i recovery/addresses-changed-3 rgkvfs@mnt-kv; done
for i in 3 4 5 6; do step "machine $i has the files" eventually has_files $i; done
echo "machines: all done"
