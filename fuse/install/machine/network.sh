# shellcheck shell=sh
# The checks of a machine's addresses and ports. The facts:
#
#     own_ip          each IP address of the machine
#     lan_ip          the same without the bridges of containers and guests, with IPv4 first
#     default_ip      the IP of the default route
#     given_ip        the IP that --address selects
#     matches         each value of --address that fits the machine
#     address         the address of its node, with the port. node.sh reports that of a running node
#     cannot_reach    each address to which the machine cannot connect

host_of() { printf '%s\n' "$1" | sed 's/^\[\(.*\)\]:[0-9]*$/\1/; s/^\([^:]*\):[0-9]*$/\1/'; }
resolve() { getent ahosts -- "$(host_of "$1")" | awk '!seen[$1]++ { print $1 }'; }
first_ip() { resolve "$1" | head -n 1 | grep . || host_of "$1"; }
with_port() { case $1 in *:*) echo "[$1]:$port" ;; *) echo "$1:$port" ;; esac; }

source_toward() { ip route get "$1" 2>/dev/null | sed -n 's/.* src \([^ ]*\).*/\1/p'; } # It sends nothing.
default_ip() { source_toward 192.0.2.1; }
only_ips() { sort -s -k 3,3 | sed 's/.* inet6* \([^/ ]*\).*/\1/'; }
own_ips() { ip -o address show scope global | only_ips; }
lan_ips() {
    ip -o address show up scope global |
        grep -vE '^[0-9]+: (docker|podman|cni|virbr|lx[cd]br|br-[0-9a-f]{12})' | only_ips
}

# report_ips ADDRESSES: the values of --address. It needs $role.
report_ips() {
    local given ip chosen=''
    own_ips | report_lines own_ip
    lan_ips | report_lines lan_ip
    report default_ip "$(default_ip)"
    for given in $1; do
        ip=$(ip -o address show to "$given" 2>/dev/null | grep -v ' temporary ' | only_ips | head -n 1)
        [ -z "$ip" ] || report matches "$given"
        chosen=${chosen:-$ip}
    done
    report given_ip "$chosen"
    [ -n "$chosen" ] && [ -z "$(node_sockets)" ] || return 0
    case $role in new | emptied | founding | joining | returning) report address "$(with_port "$chosen")" ;; esac
}

# report_address_toward ADDRESS
report_address_toward() {
    local ip
    ip=$(source_toward "$(resolve "$1" | head -n 1)")
    if [ -n "$ip" ]; then
        report address "$(with_port "$ip")"
    else
        report obstacle "it has no route to $1. All machines of a cluster must reach each other directly." \
            "If they share another network, name that by --address"
    fi
}

# listen ADDRESS: accepts connections in place of the future node. The listener ends by itself if install.sh is killed.
listen() {
    systemd-run --quiet --collect --unit rgkvfs-install-port --property RuntimeMaxSec=600 \
        systemd-socket-activate --listen "$1" --accept true
    for _ in $(seq 100); do
        [ -z "$(ss -Hltn "sport = :$port")" ] || return 0
        sleep 0.1
    done
    report obstacle "nothing can listen at $1. journalctl -u rgkvfs-install-port says why"
}
unlisten() { systemctl stop rgkvfs-install-port.service 2>/dev/null || true; }

# probe_ports ADDRESSES: tries to connect to all addresses in parallel. ADDRESSES has one address per line.
probe_ports() {
    local address
    set -f # An IPv6 address has brackets.
    for address in $1; do
        # shellcheck disable=SC2016 # bash expands it.
        timeout 5 bash -c ': <"/dev/tcp/$0/$1"' "$(host_of "$address")" "${address##*:}" 2>/dev/null ||
            report cannot_reach "$address" &
    done
    wait
}
