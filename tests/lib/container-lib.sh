# machines-lib.sh, and a volume with extents on machine 1, which is a container with a boot id of its own. Bash.
. "$(dirname "${BASH_SOURCE[0]}")/machines-lib.sh" || exit 1

# A short log makes the node store the extents soon.
start_cluster() {
    on 1 sh -ec 'echo RGKVD_OPTIONS=\"--memory-bytes 64M --snapshot-bytes 4M\" >/etc/default/rgkvd
        rgkvfs init /mnt/kv >/dev/null; mkdir /srv/v; head -c 16M /dev/urandom >/srv/data'
}
mount_volume() { on 1 "${1:-rgkvfs}" --config /etc/default/rgkvfs /srv/v -o volume=v; }
write_file() { on 1 dd if=/srv/data of=/srv/v/file bs=1M conv=fsync status=none; }
read_file() { on 1 sh -c 'dd if=/srv/v/file iflag=direct bs=512k count=8 status=none | cmp -n 4M - /srv/data'; }
reads_extents() { read_file && on 1 grep -q '^extent_reads [1-9]' /srv/v/.ctrl/mount/stats; }
has_reason() { read_file && on 1 grep -q "^$1: " /srv/v/.ctrl/mount/extent_reads; }
