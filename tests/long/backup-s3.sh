#!/bin/bash
# The recipe of rgkv-backup(7) for restic and S3, with conda-forge's rclone as the server: a backup, a rehearsal, and a
# restore into a new cluster. The server and its clients have a network of their own, with only loopback.
#
#     tests/long/backup-s3.sh [RCLONE]     with the path of rclone 1.65 or later, it downloads nothing
#
# RGKVFS_CONDA=DIR keeps the downloads for the next time.
if [ $# = 0 ]; then
    set -euo pipefail
    command -v micromamba >/dev/null || { echo "SKIP: micromamba is not installed"; exit 77; }
    downloads=$(mktemp -d)
    trap 'rm -rf "$downloads"' EXIT
    trap 'exit 130' INT TERM
    conda=$(realpath -m "${RGKVFS_CONDA:-$downloads}")
    micromamba create -q -y -r "$conda" -p "$conda/envs/s3" --override-channels -c conda-forge 'rclone>=1.65'
    "${top_srcdir:-.}/tests/isolate.sh" "${top_srcdir:-.}/tests/long/backup-s3.sh" "$conda/envs/s3/bin/rclone"
    exit
fi
rclone=$1
. "${top_srcdir:-.}/tests/lib/backup-lib.sh" || exit 1
limit 300
has restic "its backups" || exit 77
settings=/etc/default/rgkvfs-backup
unset "${!AWS_@}" # The environment would override the settings.

server_address() { grep -om 1 'http://127.0.0.1:[0-9]*' "$work/rclone.log"; }
describe() { (cd /mnt/kv && find db docs -printf '%p %y %m %U\n' | sort && sha256sum db/data docs/note); }

mkdir -p "$work/s3/backups"
"$rclone" serve s3 --config /dev/null --addr 127.0.0.1:0 --auth-key 'key,secret' "$work/s3" >"$work/rclone.log" 2>&1 &
echo $! >>"$work/pids"
wait_until 60 server_address || die "the server does not start: $(cat "$work/rclone.log")"

new_cluster
rgkvfs volume create db /mnt/kv && mkdir /mnt/kv/docs || die "no volume"
head -c 20M /dev/urandom >/mnt/kv/db/data && echo text >/mnt/kv/docs/note
describe >"$work/original"

check "restic gets its settings" types backup/with-restic-s3
check_errno EACCES "which no other user reads" setpriv --reuid 7 cat $settings
sed -i "s|https://s3.example.com|$(server_address)|; s/'your /'/" $settings
check "the repository is made" types backup/with-restic-2
check "a backup is made" backs_up alpha
check "the server has its data" test "$(du -sm "$work/s3/backups" | cut -f 1)" -ge 20
check "a rehearsal succeeds" logged rgkvfs restore --check
check_status 69 "a wrong secret fails the backup" env AWS_SECRET_ACCESS_KEY=wrong rgkvfs backup

new_cluster
check_status 79 "a new cluster adds no backup" rgkvfs backup
check "it restores all files" logged rgkvfs restore --all
check "as they were" diff "$work/original" <(describe)
check "and then makes backups" backs_up bravo
umount /mnt/kv
done_testing
