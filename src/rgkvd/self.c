#include "rgkvd/self.h"

#include <stdio.h>

#include "base/addr_list.h"
#include "ctrl/status/judge_addresses.h"
#include "net/own_addr.h"

static const char *port_of(const char *addr) { return strrchr(addr, ':'); }
static bool is_auto(const struct options *o) { return bytes_starts(bytes_str(o->listen), bytes_str("auto:")); }
static bool is_pinned(const struct options *o) { return o->listen[0] && !is_auto(o); }
bool self_is_automatic(const struct options *given) { return !is_pinned(given) && !given->advertise[0]; }
const char *self_addr(const struct options *o) { return o->advertise[0] ? o->advertise : o->listen; }

static bool is_name(const char *addr)
{
    struct addr_parts parts;
    return !addr_split(addr, &parts) && addr_numeric(&parts, &(struct sockaddr_storage){0});
}

static bool is_candidate(const struct options *o, const char *addr)
{
    return addr[0] && (!is_auto(o) || !strcmp(port_of(addr), port_of(o->listen))) && own_addr_is_local(addr);
}

static void listen_at(struct options *o, const char addr[ADDR_BYTES_MAX])
{
    struct sockaddr_storage sa;
    memcpy(o->listen, addr, sizeof(o->listen));
    if (!is_name(addr) || o->n_controllers == 1 || !own_addr_resolve(addr, &sa) ||
        !addr_is_loopback((struct sockaddr *)&sa))
        return;
    /* Debian's /etc/hosts maps the host name to 127.0.1.1, which other machines cannot reach. */
    if (!o->advertise[0])
        memcpy(o->advertise, addr, sizeof(o->advertise));
    (void)snprintf(o->listen, sizeof(o->listen), "0.0.0.0%s", port_of(addr));
}

/* The old address counts as a peer, because DHCP gives out the next one in the same subnet. */
static enum rgkv_err listen_toward_controllers(struct options *o, const struct manifest *m, struct buf *why)
{
    struct addr_list peers = {0};
    char addr[ADDR_BYTES_MAX];
    if (m->cluster)
        addr_list_add(&peers, m->addr);
    addr_list_add_all(&peers, m->controllers, m->cluster ? m->n_controllers : 0);
    bool alone = peers.n == 1;
    addr_list_add_all(&peers, o->controllers, o->n_controllers);
    if (!peers.n)
        return FAILURE(why, RGKV_INVALID,
                       "the data directory belongs to no cluster: run rgkvfs connect - MOUNTPOINT, or give "
                       "--controllers");
    if (!own_addr_toward(peers.addrs, peers.n, is_auto(o) ? o->listen : m->addr, addr) &&
        !(alone && own_addr_successor(m->addr, addr)))
        return FAILURE(why, RGKV_INVALID,
                       "no address of this machine leads to a controller: check the network, or give --listen "
                       "HOST:PORT");
    listen_at(o, addr);
    return RGKV_OK;
}

/* The routes say which interface is the better one: a cable has a lower metric than Wi-Fi. */
static const char *address_to_return_to(const struct options *o, const struct manifest *m,
                                        const struct lost_addresses *lost)
{
    for (unsigned i = lost->n; m->cluster && i-- > 0;)
        if (is_candidate(o, lost->addrs[i]) && own_addr_is_preferred(lost->addrs[i], m->controllers, m->n_controllers))
            return lost->addrs[i];
    return NULL;
}

/* A node that is known by a name keeps it, and waits until the name leads here again. */
static enum rgkv_err choose(struct options *o, const struct manifest *m, const struct lost_addresses *lost,
                            struct buf *why)
{
    const char *back = address_to_return_to(o, m, lost);
    struct addr_list local = {0};
    for (unsigned i = 0; i < o->n_controllers; i++)
        if (is_candidate(o, o->controllers[i]))
            addr_list_add(&local, o->controllers[i]);
    if (local.n == 1)
        listen_at(o, local.addrs[0]);
    else if (back)
        listen_at(o, back);
    else if (m->cluster && is_candidate(o, m->addr))
        listen_at(o, m->addr);
    else if (!local.n && (is_auto(o) || (m->cluster && !is_name(m->addr))))
        return listen_toward_controllers(o, m, why);
    else
        return FAILURE(why, RGKV_INVALID,
                       "%s of the addresses in --controllers belong%s to this machine: give --listen HOST:PORT",
                       local.n ? "several" : "none", local.n ? "" : "s");
    return RGKV_OK;
}

/* Nodes compare addresses as text, so a node takes the spelling that --controllers has for its address. */
static void advertise_as_listed(struct options *o)
{
    struct sockaddr_storage own, other;
    if (o->advertise[0] || addr_listed(o->controllers, o->n_controllers, o->listen) ||
        !own_addr_resolve(o->listen, &own))
        return;
    for (unsigned i = 0; i < o->n_controllers; i++)
        if (strcmp(port_of(o->controllers[i]), port_of(o->listen)) == 0 &&
            own_addr_resolve(o->controllers[i], &other) && own_addr_same_host(&own, &other)) {
            memcpy(o->advertise, o->controllers[i], sizeof(o->advertise));
            return;
        }
}

enum rgkv_err self_find(struct options *o, const struct manifest *m, const struct lost_addresses *lost, struct buf *why)
{
    enum rgkv_err err = is_pinned(o) ? RGKV_OK : choose(o, m, lost, why);
    if (!err && strcmp(m->addr, o->listen) != 0)
        advertise_as_listed(o);
    return err;
}

/* A return to an address in --controllers is no new choice, and keeps the count of its losses. */
static bool is_users_choice(const struct options *given, const char *addr, const struct lost_addresses *lost)
{
    return !self_is_automatic(given) ||
           (addr_listed(given->controllers, given->n_controllers, addr) && !lost_addresses_count(lost, addr));
}

bool self_note_start(const struct options *given, const struct options *used, const struct manifest *m,
                     struct lost_addresses *lost)
{
    if (is_users_choice(given, self_addr(used), lost)) {
        bool had_entries = lost->n;
        lost->n = 0;
        return had_entries;
    }
    if (!m->cluster || is_name(m->addr) || own_addr_is_local(m->addr))
        return false;
    lost_addresses_add(lost, m->addr);
    return true;
}

void self_print_gone(const struct options *given, const char *addr, struct buf *why)
{
    buf_printf(why, "this machine no longer has the address %s", addr);
    if (self_is_automatic(given))
        return;
    buf_printf(why, ". If its address has changed, run: ");
    address_print_command(addr, why);
}
