#include "rgkvd/self.h"

#include <ifaddrs.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>

#include "net/addr.h"

static bool same_host(const struct sockaddr *a, const struct sockaddr *b)
{
    if (a->sa_family != b->sa_family)
        return false;
    if (a->sa_family == AF_INET)
        return ((const struct sockaddr_in *)a)->sin_addr.s_addr == ((const struct sockaddr_in *)b)->sin_addr.s_addr;
    return a->sa_family == AF_INET6 && !memcmp(&((const struct sockaddr_in6 *)a)->sin6_addr,
                                               &((const struct sockaddr_in6 *)b)->sin6_addr, sizeof(struct in6_addr));
}

/* Returns the name's first address, which the listener uses too. False: the name has no address. */
static bool resolve(const char *addr, struct sockaddr_storage *ret_sa)
{
    struct addr_parts parts;
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *list = NULL;
    if (addr_split(addr, &parts))
        return false;
    if (addr_numeric(&parts, ret_sa) == RGKV_OK)
        return true;
    if (getaddrinfo(parts.host, parts.port, &hints, &list) || !list)
        return false;
    memcpy(ret_sa, list->ai_addr, list->ai_addrlen);
    freeaddrinfo(list);
    return true;
}

static bool is_local(const struct sockaddr *sa, const struct ifaddrs *interfaces)
{
    if (addr_is_loopback(sa))
        return true;
    for (const struct ifaddrs *i = interfaces; i; i = i->ifa_next)
        if (i->ifa_addr && same_host(sa, i->ifa_addr))
            return true;
    return false;
}

static unsigned find_local(const struct options *o, const char **ret_addr, struct sockaddr_storage *ret_sa)
{
    struct ifaddrs *interfaces = NULL;
    unsigned found = 0;
    (void)!getifaddrs(&interfaces);
    for (unsigned i = 0; i < o->n_controllers; i++) {
        struct sockaddr_storage sa;
        if (!resolve(o->controllers[i], &sa) || !is_local((struct sockaddr *)&sa, interfaces))
            continue;
        found++;
        *ret_addr = o->controllers[i];
        *ret_sa = sa;
    }
    if (interfaces)
        freeifaddrs(interfaces);
    return found;
}

enum rgkv_err self_listen(struct options *o, struct buf *why)
{
    const char *addr = "";
    struct sockaddr_storage sa;
    unsigned found = find_local(o, &addr, &sa);
    if (found != 1)
        return FAILURE(why, RGKV_INVALID,
                       "%s of the addresses in --controllers belong%s to this machine: give --listen HOST:PORT",
                       found ? "several" : "none", found ? "" : "s");
    struct addr_parts parts;
    bool name = !addr_split(addr, &parts) && addr_numeric(&parts, &(struct sockaddr_storage){0});
    memcpy(o->listen, addr, sizeof(o->listen));
    if (!name || !addr_is_loopback((struct sockaddr *)&sa) || o->n_controllers == 1)
        return RGKV_OK;
    /* Debian's /etc/hosts maps the host name to 127.0.1.1, which other machines cannot reach. */
    if (!o->advertise[0])
        memcpy(o->advertise, addr, sizeof(o->advertise));
    snprintf(o->listen, sizeof(o->listen), "0.0.0.0:%s", parts.port);
    return RGKV_OK;
}

static const char *port_of(const char *addr) { return strrchr(addr, ':'); }

void self_advertise(struct options *o)
{
    struct sockaddr_storage own, other;
    if (o->advertise[0] || addr_listed(o->controllers, o->n_controllers, o->listen) || !resolve(o->listen, &own))
        return;
    for (unsigned i = 0; i < o->n_controllers; i++)
        if (strcmp(port_of(o->controllers[i]), port_of(o->listen)) == 0 && resolve(o->controllers[i], &other) &&
            same_host((struct sockaddr *)&own, (struct sockaddr *)&other)) {
            memcpy(o->advertise, o->controllers[i], sizeof(o->advertise));
            return;
        }
}
