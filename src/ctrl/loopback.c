#include "ctrl/loopback.h"

#include <arpa/inet.h>
#include <fnmatch.h>
#include <stdio.h>

#include "base/array.h"

static bool is_local_ipv4(const uint8_t bytes[static 4])
{
    return bytes[0] == 127 || !(bytes[0] | bytes[1] | bytes[2] | bytes[3]);
}

static bool is_local_ipv6(const struct in6_addr *a)
{
    return IN6_IS_ADDR_LOOPBACK(a) || IN6_IS_ADDR_UNSPECIFIED(a) ||
           (IN6_IS_ADDR_V4MAPPED(a) && is_local_ipv4(&a->s6_addr[12]));
}

/* True for the loopback names of RFC 6761 and of the distributions' /etc/hosts. No name is resolved, because Debian
 * maps a machine's own name to 127.0.1.1, although other machines reach it by that name. */
static bool is_local_name(const char *host)
{
    static const char *const patterns[] = {"localhost", "*.localhost", "localhost.localdomain", "ip6-localhost",
                                           "ip6-loopback"};
    for (size_t i = 0; i < ARRAY_LEN(patterns); i++)
        if (!fnmatch(patterns[i], host, FNM_CASEFOLD))
            return true;
    return false;
}

/* True if each machine that connects to HOST:PORT reaches itself. Linux treats a wildcard address like loopback. */
static bool is_local(const char *addr)
{
    const char *colon = strrchr(addr, ':');
    int brackets = addr[0] == '[';
    char host[ADDR_BYTES_MAX];
    uint8_t four[4];
    struct in6_addr six;
    if (!colon)
        return false;
    (void)snprintf(host, sizeof(host), "%.*s", (int)(colon - addr) - 2 * brackets, addr + brackets);
    if (inet_pton(AF_INET, host, four) == 1)
        return is_local_ipv4(four);
    return inet_pton(AF_INET6, host, &six) == 1 ? is_local_ipv6(&six) : is_local_name(host);
}

static bool has_local_controller(const struct ctrl_view *v)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, v->controllers, v->n_controllers)
        if (is_local(m->addr))
            return true;
    return false;
}

/* True if `addr` is local and belongs to no known node. A node that an older release has admitted at such an address
 * stays usable, because a group that has left can only rejoin with its old addresses. */
static bool is_stray(const struct ctrl_view *v, const char *addr)
{
    ARRAY_FOR_EACH(const struct ctrl_group, g, v->groups, v->n_groups) {
        const struct ctrl_member *m = ctrl_member_at_addr(g->members, g->n, addr);
        if (m && m->node)
            return false;
    }
    return is_local(addr);
}

const char *ctrl_stray_loopback(const struct ctrl_view *v, const struct ctrl_command *k)
{
    if (!v->n_controllers || has_local_controller(v))
        return NULL;
    if (k->op == CTRL_ADD_MEMBER && is_stray(v, k->addr))
        return k->addr;
    for (unsigned i = 0; k->op == CTRL_JOIN && i < k->n_groups; i++)
        for (unsigned m = 0; m < k->groups[i].n; m++)
            if (is_stray(v, k->groups[i].addrs[m]))
                return k->groups[i].addrs[m];
    return NULL;
}
