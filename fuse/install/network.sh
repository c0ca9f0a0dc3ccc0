# shellcheck shell=sh
# Chooses the address of each new node, and checks that all machines of the cluster reach each other. The facts are
# those of machine/network.sh. An address has a port, as in 10.0.0.1:7400, and an IP has none.

listeners='' # The machines on which a listener stands in for the future node.
address_remedy="Name the addresses or their network, as in --address 192.168.1.0/24"

# ip_of ADDRESS
ip_of() { echo "${1%:*}" | tr -d '[]'; }
# owners_of IP
owners_of() { those_with own_ip "$1"; }
is_peer() { is_in_cluster "$1" && has "$1" address; }

# ---- the addresses ----

# Prints the IP by which the others most likely reach the machine. An IP that several machines have, as behind the NAT
# adapters of virtual machines, is skipped.
likely_ip_of() {
    local source ip
    for source in given_ip ssh_ipv4 default_ip ssh_ipv6 lan_ip; do
        for ip in $(facts "$1" $source); do
            [ "$(owners_of "$ip" | wc -l)" -gt 1 ] || { echo "$ip" && return; }
        done
    done
    return 1
}

choose_founder_address() {
    local first_host ip
    first_host=$(those_with action join | first)
    [ -n "$first_host" ] || return 0
    if ip=$(likely_ip_of "$first_host"); then
        ask 0 report_address_toward "$ip"
    else
        set_fact "$first_host" obstacle "it has no address of its own: other machines have the same" \
            "($(facts "$first_host" lan_ip | paste -sd' ')). Connect the machines by a network with different addresses"
    fi
}

# A machine without a given address uses its route to the sponsor, as rgkvfs connect does.
choose_addresses() {
    local machine
    has "$sponsor" address || ! has 0 action init || choose_founder_address
    has "$sponsor" address || return 0
    for machine in $(those_with action join); do
        has "$machine" address || ask "$machine" report_address_toward "$(fact "$sponsor" address)"
    done
}

check_given_addresses() {
    local given
    for given in $given_addresses; do
        any_has matches "$given" ||
            refuse 0 "--address: no named machine has $given. \"ip address\" lists what they have"
    done
}

# A machine that shares an IP with another would connect to itself, and so find each port open.
check_address() {
    local address others
    address=$(fact "$1" address)
    others=$(owners_of "$(ip_of "$address")" | grep -vx "$1") || true
    case $address in
    127.* | '[::1]:'*)
        set_fact "$1" obstacle "its node has the address $address, which no other machine can reach." \
            "man/rgkv-recovery.7.md shows how to change the address of a node"
        return 1
        ;;
    esac
    if [ -n "$others" ]; then
        set_fact "$1" obstacle "$(names "$others") has the same address, $(ip_of "$address"). $address_remedy"
    elif has "$1" role new && live_addresses | grep -qxF "$address"; then
        set_fact "$1" obstacle "a running node of the cluster has the same address, $address. $address_remedy"
    else
        return 0
    fi
    return 1
}

# ---- the ports ----

# Prints the addresses of the cluster's running nodes, including those that the command line does not name.
live_addresses() { facts "$sponsor" live_peer | cut -d ' ' -f 1; }

end_listeners() {
    local machine
    for machine in $listeners; do run "$machine" unlisten || true; done
    listeners=''
}

# explain_closed_port ADDRESS
explain_closed_port() {
    local callers owner
    local remedy='Open that TCP port in its firewall: "Firewalls" in man/rgkv-install.7.md has the commands'
    callers=$(those_with cannot_reach "$1") owner=$(those_with address "$1" | first)
    [ -n "$callers" ] || return 0
    ! any_has action join || remedy="$remedy. If the machines share another network, name that by --address"
    if [ -n "$owner" ]; then
        set_fact "$owner" obstacle "$(names "$callers") cannot connect to it at $1. $remedy"
    else
        set_fact "$(echo "$callers" | first)" obstacle \
            "$(names "$callers") cannot connect to the cluster's machine at $1. If that machine has just stopped," \
            "repeat the command. $remedy"
    fi
}

# check_ports MACHINES
check_ports() {
    local machine address addresses
    addresses=$({ live_addresses && for machine in $1; do fact "$machine" address; done; } | sort -u)
    echo "Checking port 7400 between the machines."
    for machine in $1; do
        has "$machine" node_runs && continue
        listeners="$listeners $machine"
        ask "$machine" listen "$(fact "$machine" address)"
    done
    for machine in $1; do
        ask "$machine" probe_ports "$(echo "$addresses" | grep -vxF "$(fact "$machine" address)")"
    done
    end_listeners
    echo "$addresses" | while read -r address; do explain_closed_port "$address"; done
}

check_network() {
    local machine peers are_distinct=true
    check_given_addresses
    choose_addresses
    peers=$(those is_peer)
    [ "$(echo "$peers" | wc -l)" -gt 1 ] || return 0
    for machine in $peers; do check_address "$machine" || are_distinct=false; done
    if $are_distinct; then check_ports "$peers"; fi
}
