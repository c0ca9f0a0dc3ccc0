#!/bin/bash
# Runs the recipe "Shared directories" of rgkv-vms(7) with virtiofsd and an emulated guest, which takes its commands
# from the serial line. tests/system/shared/follow-layers.sh tests other layers without a guest.
#
#     [KERNEL=6.1] tests/long/virtiofs.sh
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
. "$top_srcdir/tests/lib/kernel-lib.sh" || exit 1
sh "$top_srcdir/tests/packages.sh" --vm || skip "qemu and its helpers cannot be installed"
[ "$(uname -m)" = x86_64 ] && [ -x /usr/lib/qemu/virtiofsd ] || skip "this system lacks the virtiofsd of QEMU 7.2"
kernel=$(kernel_fetch "${KERNEL:-6.12}") || skip "$kernel"
limit 900
one_group
size=$((4 << 20)) shared=$m/media

# adapted EXAMPLE: prints that example of the manual, with the paths and addresses of this test.
adapted() { example "$1" | sed -E "s|/(srv\|run)/|$work/|g; s|/mnt/kv|$m|; s|^rgkvfs [^ ]*|$rgkvfs $controllers|"; }

boot() {
    mkdir -p "$work"/initrd/{bin,dev,mnt} && cp /bin/busybox "$work/initrd/bin/" &&
        kernel_copy_modules "$kernel" "$work/initrd/modules" virtio_pci virtiofs || return 1
    cat >"$work/initrd/init" <<'INIT'
#!/bin/busybox sh
/bin/busybox --install -s /bin
for module in /modules/*; do insmod "$module"; done
mount -t devtmpfs none /dev
stty -echo -onlcr
echo "the guest is ready"
while read -r number command; do
    eval "$command" >/output 2>&1 </dev/null
    echo "reply $number: $? $(xargs </output)."
done
INIT
    chmod +x "$work/initrd/init" && mkfifo "$work/keyboard" && exec 5<>"$work/keyboard" &&
        (cd "$work/initrd" && find . | cpio -o -H newc --quiet) >"$work/initrd.cpio" || return 1
    # shellcheck disable=SC2046
    qemu-system-x86_64 -accel tcg -nodefaults -display none -serial stdio -no-reboot \
        $(adapted vms/shared-directories-2) -kernel "$kernel/vmlinuz" -initrd "$work/initrd.cpio" \
        -append "console=ttyS0 quiet panic=-1" <&5 >"$work/console" &
    node_pid[qemu]=$!
    disown
    wait_until 300 grep -q "the guest is ready" "$work/console"
}

# guest_prints TEXT COMMAND: succeeds if the command succeeds in the guest's shell, and prints that text.
commands=0
guest_prints() {
    echo "$((++commands)) $2" >&5
    wait_until 120 grep -q "^reply $commands: .*\\.$" "$work/console" &&
        same "$(sed -n "s/^reply $commands: //p" "$work/console")" "0 $1."
}
guest() { guest_prints "" "$1"; }

bytes() { head -c "$2" /dev/zero | tr '\0' "$1"; }
rewrite() { bytes n $size >"$shared/$1"; }
extend() { bytes n $((2 * size)) >"$shared/$1"; }
change_in_place() { bytes n $size | dd of="$shared/$1" bs=1M iflag=fullblock conv=notrunc status=none; }
rewrite_in_guest() { guest "cp /new /mnt/$1"; }
rewrite_after_upgrade() { "$rgkvfs" upgrade "$work/media" && rewrite "$1"; }

# try_change FUNCTION SIZE: an earlier reader fills the guest's cache after a later one has opened the changed file.
try_change() {
    bytes o $size >"$shared/$1"
    must guest "exec 3</mnt/$1 && head -c 200000 <&3 >/dev/null"
    must "$1" "$1"
    must guest "until [ \$(stat -c %s /mnt/$1) = $2 ]; do sleep 1; done"
    must guest "exec 4</mnt/$1 && head -c 1000000 <&3 >/dev/null"
    check "a later open shows only new bytes after $1" guest_prints "$2" "tr -cd n <&4 | wc -c"
    must guest "exec 3<&- 4<&-"
}

mounted[media]=1
eval "$(adapted vms/shared-directories-1)" || die "the host's part of the recipe"
node_pid[virtiofsd]=$!
disown
mount_pids+=("$(mount_pid media)")
wait_until 20 test -S "$work/media.sock" && boot && guest "$(adapted vms/shared-directories-3)" ||
    die "no guest: $(tail "$work/console")"
must guest "head -c $size /dev/zero | tr '\\0' n >/new"

for change in rewrite change_in_place rewrite_in_guest rewrite_after_upgrade; do try_change $change $size; done
try_change extend $((2 * size))

bytes o $size >"$shared/unfinished"
check "a reader sees an unfinished rewrite of the guest" guest_prints 8192 \
    "exec 3</mnt/unfinished 4>/mnt/unfinished && dd if=/new bs=8192 count=1 status=none >&4 && tr -cd n <&3 | wc -c"

must guest "exec 4>/mnt/synced && cat /new >&4 && sync /mnt/synced"
must kill -KILL "$(mount_pid media)"
check "a synced file outlasts a crash of the mount" cmp "$shared/synced" <(bytes n $size)
done_testing
