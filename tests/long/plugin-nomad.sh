#!/bin/bash
# Runs the job of rgkv-containers(7) with Nomad and Debian's docker.io, on three systems with systemd. PostgreSQL must
# keep each commit through a dead mount, a dead machine and a power cut.
#
# RGKVFS_NOMAD names the program nomad, which Debian lacks.
set -euo pipefail
[ -x "${RGKVFS_NOMAD:-}" ] || { echo "SKIP: RGKVFS_NOMAD names no program"; exit 77; }
. "$(dirname "$0")/../lib/engines-lib.sh"
engines_start
for i in 1 2; do step "machine $i has Docker" docker_prepare $i; done

# ---- Nomad ----

# agent_start MACHINE CONFIGURATION
agent_start() {
    local root=$work/$1/root
    cp "$RGKVFS_NOMAD" "$root/usr/local/bin/nomad"
    cat >"$root/etc/nomad.hcl" <<END
data_dir = "/var/lib/nomad"
disable_update_check = true
advertise {
  http = "10.0.0.$1"
  rpc = "10.0.0.$1"
  serf = "10.0.0.$1"
}
consul {
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}
$2
END
    printf '%s\n' '[Unit]' After=docker.service '[Service]' 'ExecStart=nomad agent -config /etc/nomad.hcl' \
        KillMode=process '[Install]' WantedBy=multi-user.target >"$root/etc/systemd/system/nomad.service"
    on "$1" systemctl enable -q --now nomad
}
# The clients ask no cloud about themselves, and keep the images, which no registry would bring back.
client='client {
  enabled = true
  servers = ["10.0.0.3"]
  network_interface = "eth0"
  cpu_total_compute = 2000
  options = { "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault" }
}
plugin "docker" {
  config {
    volumes { enabled = true }
    gc { image = false }
  }
}'
step "the server starts" agent_start 3 $'server {\n  enabled = true\n  bootstrap_expect = 1\n}'
for i in 1 2; do step "client $i starts" agent_start $i "$client"; done
has_driver() { on "$1" nomad node status -self | grep '^Driver Status.*docker' >/dev/null; }
for i in 1 2; do step "client $i has found Docker" wait_until 120 has_driver $i; done

# ---- the job ----

{ echo 'job "shop" {'; example containers/nomad; echo '}'; } >"$work/3/root/shop.hcl"
step "the job is accepted" on 3 nomad job run -detach shop.hcl
step "the database serves" has_new_table
step "from a top-level directory with the limit" on 3 \
    grep -q "^db owner=kv$active .* limit=21474836480 " /mnt/kv/.ctrl/volumes

step "the database's processes end with their mount" kill_database_mount db
step "Nomad starts it anew" has_all_rows

dead=$active
halt $dead
step "the other client takes over from a dead one" has_all_rows
step "that machine is back" power_on $dead

all halt
step "after a power cut the machines boot without their cluster" boot_without_cluster
n_failed() { on 3 nomad job allocs shop | grep -c failed || true; }
has_failed() { [ "$(n_failed)" -ge "$1" ]; }
step "Nomad repeats a failed start" wait_until 300 has_failed 2
cluster_returns
step "with the cluster the database is back" has_all_rows

step "the job stops" on 3 nomad job stop -detach -purge shop
step "the volume is released" wait_until 120 is_released $active db
step "the files outlive the job" wait_until 60 on 3 test -s /mnt/kv/db/PG_VERSION
echo "plugin-nomad: all done"
