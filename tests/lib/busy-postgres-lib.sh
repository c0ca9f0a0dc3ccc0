# A PostgreSQL that commits all the time, in a Podman container on a volume of the plug-in. Bash.
#
#     . "$(dirname "$0")/../lib/busy-postgres-lib.sh"        # after distros-lib.sh, if the script uses that
#     step "a busy database" busy_postgres_start 2           # the machine has Podman, and the plug-in is enabled
#     step "it still commits" busy_postgres_commits
#     step "it has noticed nothing" busy_postgres_end        # no restart, no failed commit, no lost commit
#
# The writer has one connection, so it also fails if PostgreSQL restarts its processes inside the container.
. "$(dirname "${BASH_SOURCE[0]}")/containers-lib.sh"
. "$(dirname "${BASH_SOURCE[0]}")/podman-lib.sh"

container_state() { on "$active" podman inspect -f '{{.State.Status}} {{.State.Pid}} {{.State.StartedAt}}' db; }
inserts() {
    local n=0
    until [ -e "$work/stop-inserts" ]; do
        echo "insert into t values ($((++n))) returning n;" || return
        sleep 0.05
    done
}
# psql prints a row's number only after the commit.
write_rows() { inserts | on "$active" psql -h 127.0.0.1 -U postgres -qAt -v ON_ERROR_STOP=1 >"$work/acknowledged"; }

busy_postgres_start() {
    active=$1
    [ -d "$work/images" ] || make_images
    podman_prepare "$active" && on "$active" podman load -q <"$work/images/postgres.tar" >/dev/null &&
        on "$active" sh -ec 'podman volume create --driver rgkvfs db
            podman run -d --name db -e POSTGRES_PASSWORD=secret -v db:/var/lib/postgresql/data postgres:17' \
            >/dev/null &&
        wait_until 300 sql "$active" "select 1" && sql "$active" "create table t (n int)" &&
        first_container_state=$(container_state) || return 1
    rm -f "$work/stop-inserts"
    : >"$work/acknowledged"
    write_rows &
    rows_writer=$!
    busy_postgres_commits
}

n_acknowledged() { wc -l <"$work/acknowledged"; }
has_acknowledged() { [ "$(n_acknowledged)" -ge "$1" ]; }
busy_postgres_commits() { wait_until 120 has_acknowledged $(($(n_acknowledged) + 10)); }

# The database keeps running. The rows are compared after a restart, so that they come from the volume.
busy_postgres_end() {
    busy_postgres_commits || { echo "the database commits nothing"; return 1; }
    : >"$work/stop-inserts"
    wait "$rows_writer" || { echo "a commit has failed"; return 1; }
    [ "$(container_state)" = "$first_container_state" ] || { echo "the container was restarted"; return 1; }
    on "$active" sh -ec 'podman stop --time 120 db; podman start db' >/dev/null &&
        wait_until 300 sql "$active" "select 1" &&
        sql "$active" "select n from t order by n" | diff "$work/acknowledged" - &&
        echo "the database has all $(n_acknowledged) acknowledged commits"
}
