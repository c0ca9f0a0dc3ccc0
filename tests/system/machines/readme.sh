#!/bin/bash
# Pastes each block of the README on one machine, in the README's order. The machines `second`
# and `third` are new. Only `sh tests/run.sh` is left out, and the builds are finished beforehand.
#
# The block for Docker needs RGKVFS_FULL=1, which downloads Debian's docker.io. Docker is installed after rgkvfs, so the
# installer has not enabled the plug-in. DOCKER=first installs it before.
set -euo pipefail
[ -z "${RGKVFS_FULL:-}" ] || . "$(dirname "$0")/../../lib/engines-lib.sh"
. "$(dirname "$0")/../../lib/install-lib.sh"
. "$source/tests/lib/readme-lib.sh"

# paste_block FILE: the shell reads the block from its standard input, as from a terminal. A command that consumes its
# input therefore swallows the following lines.
paste_block() {
    sed '\,^sh tests/run\.sh ,d' "$1" | on 1 env -C "$clone" timeout 900 bash -e >"$work/said" 2>&1 ||
        { cat "$work/said" && return 1; }
}
prints() { [ "$(on "${@:2}")" = "$1" ] || { on "${@:2}" && return 1; }; } # TEXT MACHINE COMMAND…

# ---- the results of each block; tests/source/check-readme.sh demands a function for each ----

after_try_it() { step "the quick start reads its file" said "read back: hello from kv1"; }

after_kill_a_node() {
    step "the file is whole" grep -qx "no line is lost or doubled" "$work/said"
    step "the status names that node" grep -qE "^degraded: 127.0.0.1:7501 has been silent for [0-9]+ s$" "$work/said"
    step "the playground is gone" on 1 test ! -e /mnt/playground/.ctrl -a ! -e /root/.rgkvfs-playground
}

after_a_key_is_a_file() {
    step "Get returns what Put has written" test "$(<"$work/said")" = hello
    step "Append has added its line" prints line 1 cat /mnt/kv/log
}

after_three_real_machines() {
    step "the cluster has three voters" gets_three_voters
    step "each machine reads the files of the quick start" all reads_greeting
}

after_containers_and_virtual_machines() {
    step "the rollback has kept a snapshot for its undoing" runs sh -c 'rgkvfs volume list db | grep undo-'
    step "the volume is in the cluster" on 3 test -s /mnt/kv/db/PG_VERSION
    step "the container starts again" runs docker start db
    step "and its database serves" has_new_table
}

# ---- the reader's machines ----

add_docker() { make_images && docker_prepare 1; }

distros_start debian12 debian12 debian12
add_host_name 2 second
add_host_name 3 third
rm -rf "$root/root/.rgkvfs-playground" # This system may have one.
step "kv1 has a clone" add_clone
cp "$build"/rgkv{d,fs} "$built"
[ "${DOCKER:-}" != first ] || step "kv1 has Docker" add_docker

# ---- the blocks ----

step "the README has blocks" readme_split "$source/README.md" "$work/blocks"
for file in $(LC_ALL=C && printf '%s\n' "$work"/blocks/*); do
    name=${file##*-}
    if grep -qw docker "$file"; then
        [ -n "${RGKVFS_FULL:-}" ] || { echo "not tried: the block $name needs RGKVFS_FULL=1" && continue; }
        [ "${DOCKER:-}" = first ] || step "kv1 has Docker" add_docker
    fi
    step "the block $name is pasted" paste_block "$file"
    "after_$name"
done

# ---- the playground beside an installed cluster ----

config=$(on 1 cat /mnt/kv/.ctrl/config)
step "the block kill_a_node is pasted again" paste_block "$work"/blocks/*-kill_a_node
after_kill_a_node
step "the installed cluster has its groups and shards" prints "$config" 1 cat /mnt/kv/.ctrl/config
step "it is healthy" runs rgkvfs check
step "and has no file of the playground" on 1 test ! -e /mnt/kv/lines
