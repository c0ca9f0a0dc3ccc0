#!/bin/bash
# fuse/install.sh ends with 0 only if the machines work. It leaves alone what the user has stopped, and names the
# options that have no effect.
set -euo pipefail
. "$(dirname "$0")/../../lib/install-lib.sh"
distros_start debian12 bare
step "kv1 has a clone" add_clone
setup=(--cluster /mnt/kv kv2)

# ---- a new cluster ----

printf '#!/bin/sh\ncase $1 in /mnt/kv/*) echo other text ;; *) exec /usr/bin/cat "$@" ;; esac\n' |
    install /dev/stdin "$work/2/root/usr/local/bin/cat"
for run in first second; do
    step "the $run run fails while a machine reads the wrong text" ends_with 1 "${setup[@]}"
    step "and says so" said "kv2: /mnt/kv does not show the file that the first machine has written"
done
rm "$work/2/root/usr/local/bin/cat"
step "then the command ends well" installs "${setup[@]}"
step "and has removed its file" eval '! on 2 ls -A /mnt/kv | grep install'
step "no step is unfinished" all has_no_unfinished_step
for hint in "rgkvfs page on" "man rgkv-notify"; do step "it names \"$hint\"" said "  $hint "; done
step "and the protection that is missing" \
    said "has no snapshot schedule and no backup. For the setup, see man rgkv-snapshots and man rgkv-backup."
on 1 sh -c 'echo "every 1d keep 2" >/mnt/kv/.ctrl/schedule'

# ---- what has no effect ----

on 1 systemctl -q disable --now rgkvfs-plugin.socket rgkvfs-plugin
on 2 systemctl stop rgkvfs@mnt-kv
step "a run with options that come too late" installs --data /srv/rgkv --rejoin --replace kv9 "${setup[@]}"
step "names --data" said "Note for kv2: --data has no effect there, because its node has its data elsewhere already."
step "with the remedy" said "rgkvd-move-data /srv/rgkv"
for option in --rejoin --replace; do step "and $option" said "$option has no effect"; done
step "with a schedule, only the backup is missing" said "has no backup. For the setup, see man rgkv-backup."
step "it writes no file into a cluster that exists" said_not "Writing a file"
step "a disabled plug-in stays off" eval '! has_plugin 1 && ! on 1 systemctl -q is-enabled rgkvfs-plugin'
step "a backup is made" runs rgkvfs backup /mnt/kv -- true
step "a run with an unused bundle" installs --bundle "$clone/.build/quickstart/bundle/${unpacked##*/}.tar.gz"
step "names that" said "--bundle for $(uname -m) has no effect"
step "and misses no protection" said_not "This cluster has no"

# ---- an upgrade ----

printf '[Service]\nExecStartPre=test -e /run/mended\n' |
    install -D -m 644 /dev/stdin "$work/2/root/etc/systemd/system/rgkvfs-plugin.service.d/broken.conf"
step "the clone gets another build" use_build second
for run in first second; do
    step "the $run upgrade fails, because a service does not start again" ends_with 1 kv2
    step "and names the service" said "kv2: rgkvfs-plugin.service does not run. journalctl -u"
done
on 2 touch /run/mended
step "then the upgrade ends well" installs kv2
step "a stopped mount has stayed off" test "$(on 2 systemctl is-active rgkvfs@mnt-kv)" = inactive

# ---- removed packages ----

step "kv1 shows the page" runs rgkvfs page on
step "its packages are removed" runs dpkg --remove rgkvd rgkvfs
step "and it reboots" eval 'halt 1 && power_on_with_sshd 1'
step "the first command is typed again" installs --cluster /mnt/kv
step "kv1 is a member" said_not "keeps its"
step "with its mount and its page" runs sh -ec 'test -d /mnt/kv/.ctrl; curl -fs http://127.0.0.1:7480/metrics'

# ---- a group without a majority ----

step "only kv2 stores the files" runs timeout 120 sh -ec 'rgkvfs grow off
    rgkvfs join 102 10.0.0.2; rgkvfs leave 101; rgkvfs settled; echo hello >/mnt/kv/greeting'
on 2 sh /usr/local/lib/rgkvfs/bundle.sh purge >/dev/null
step "its purge takes the files down" wait_until 60 on 1 sh -c 'rgkvfs check | grep ^down &&
    rgkvfs status --cluster | grep "^  kv2 .* ago$"'
step "the command takes it back without a token" installs "${setup[@]}"
step "and the files" all reads_greeting

# ---- stopped nodes ----

for i in 1 2; do on $i systemctl stop rgkvd; done
step "--cluster fails while no cluster answers" ends_with 1 "${setup[@]}"
step "with the remedy" said "no cluster answers. Stopped nodes stay stopped: start them with systemctl"
step "a run that only installs ends well" installs kv2
step "the nodes have stayed off" eval '! on 1 pgrep -x rgkvd && ! on 2 pgrep -x rgkvd'
