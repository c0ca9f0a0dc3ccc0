#!/bin/sh
# Process 1 of the guest of libvirt-lib.sh, first in the initrd and then on the guest's ext4. It appends numbered
# records to /records, and reports each on the serial line when it is synced. It also runs commands received there.
# shellcheck shell=dash
if [ -d /modules ]; then
    for module in /modules/*; do insmod "$module"; done
    mount -t devtmpfs dev /dev
    mount -t ext4 /dev/vda /root
    exec switch_root /root /init
fi
mount -t devtmpfs dev /dev
mount -t proc proc /proc
stty -echo -onlcr
read -r boot </proc/sys/kernel/random/boot_id
number=$(wc -l </records)

# bulk MIB: writes a large file in the background, beside the records. bulk_is_whole reads the file from the disk.
bulk_data() { for _ in $(seq "$1"); do cat /noise; done; }
bulk() { bulk_data "$1" >/bulk && sync /bulk & }
bulk_is_whole() { wait $! && echo 3 >/proc/sys/vm/drop_caches && bulk_data "$1" | cmp - /bulk; }

while :; do
    number=$((number + 1))
    if echo "$number $boot" >>/records && sync /records; then
        echo "synced $number $boot"
    else
        echo "I/O error at record $number"
    fi
    # shellcheck disable=SC3045 # BusyBox has this option. The empty line announces a command, which no timeout may cut.
    if read -r -t 0.3 _ && read -r id command; then
        eval "$command"
        echo "command $id: status $?"
    fi
done
