#!/bin/bash
# Two units of the manual on three systems with systemd: the service of rgkv-locks(7) that runs on one machine at a
# time, and the unit of rgkv-recipes(7) that reloads nginx. Both go through a power cut.
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "$0")/../../lib/machines-lib.sh"
for program in nginx curl; do command -v $program >/dev/null || skip "there is no $program"; done

machines_start 3
step "make install" install_build "$build"
step "a cluster" init_and_connect

# ---- nginx ----

add_nginx() {
    local follow=/usr/local/bin/nginx-follow
    save_example "$1" recipes/reload-nginx-when-1 $follow && on "$1" chmod +x $follow &&
        save_example "$1" recipes/reload-nginx-when-2 /etc/systemd/system/nginx-follow.service &&
        on "$1" systemctl -q enable --now nginx nginx-follow
}
# release DIRECTIVE: kv3 releases a configuration with that directive.
release() {
    echo "server { listen 127.0.0.1:8080; $1; }" >"$work/3/root/site.conf" &&
        types_example 3 recipes/reload-nginx-when-3
}
nginx_serves() { [ "$(on 1 curl -fsS http://127.0.0.1:8080/)" = "$1" ]; }
logged() { on "$1" journalctl -b -u "$2" | grep -F "$3"; }

step "kv1 has nginx and the unit" add_nginx 1
step "another machine releases a configuration" release "return 200 first"
step "nginx serves it" wait_until 60 nginx_serves first
step "a wrong one is released" release "retrun 200 wrong"
step "the unit's journal has nginx's message" wait_until 60 logged 1 nginx-follow 'unknown directive "retrun"'
step "nginx keeps the old one" nginx_serves first

# ---- a service on one machine at a time ----

add_app() {
    printf '%s\n' '#!/bin/sh' 'hostname >>/mnt/kv/app/starts' 'exec sleep 100000' |
        install /dev/stdin "$work/$1/root/usr/local/bin/app" &&
        save_example "$1" locks/run-service-one-2 /etc/systemd/system/app.service &&
        on "$1" systemctl -q enable --now app
}
runners() {
    local i
    for i in "${!pid[@]}"; do ! on "$i" pgrep -fx 'sleep 100000' >/dev/null || echo "$i"; done
}
another_runs() { runners | grep -vx "$active"; }
# Sets `active` to the only machine that runs the service, which must have noted its start after all earlier ones.
has_started() {
    active=$(runners) && [[ $active = [123] ]] &&
        [ "$(on "$active" cat /mnt/kv/app/starts | xargs)" = "${starts}kv$active" ]
}
waits() { on "$active" rgkvfs locks | grep -E "state=waiting +host=kv$1 "; }

starts=
step "the service's directory" types_line 1 locks/run-service-one-1 mkdir
step "kv1 enables the service" add_app 1
step "and runs it" wait_until 60 has_started
for i in 2 3; do
    step "kv$i enables it" add_app $i
    step "and waits for the lock" wait_until 60 waits $i
done
step "only kv1 runs it" has_started

starts+="kv$active "
step "kv1 loses power" halt 1
step "another machine starts the service" wait_until 60 has_started
step "a configuration is released meanwhile" release "return 200 second"
step "kv1 boots" power_on 1
step "and waits for the lock" wait_until 90 waits 1
step "its nginx gets the configuration" wait_until 60 nginx_serves second
step "the cluster is healthy" wait_until 90 is_sound 1

starts+="kv$active " former=$active
step "the active machine is cut off" ip link set "v$former" nomaster
step "another machine starts the service" wait_until 60 another_runs
step "after the first instance has ended" test "$(runners | wc -l)" = 1
step "the new instance writes" wait_until 60 has_started
step "the machine is connected again" ip link set "v$former" master br0
step "and waits for the lock" wait_until 90 waits "$former"
step "the service has not moved again" has_started
