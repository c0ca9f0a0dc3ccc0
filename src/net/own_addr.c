#include "net/own_addr.h"

#include <ifaddrs.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/bytes.h"

#define CONNECT_US 500000
#define NEIGHBOURS 3

bool own_addr_resolve(const char *addr, struct sockaddr_storage *ret_sa)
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

/* Returns no bytes unless `address` is a socket address of IPv4 or IPv6. */
static struct bytes host_of(const void *address)
{
    const struct sockaddr *sa = address;
    if (sa && sa->sa_family == AF_INET)
        return bytes_of(&((const struct sockaddr_in *)address)->sin_addr, sizeof(struct in_addr));
    if (sa && sa->sa_family == AF_INET6)
        return bytes_of(&((const struct sockaddr_in6 *)address)->sin6_addr, sizeof(struct in6_addr));
    return (struct bytes){0};
}

bool own_addr_same_host(const struct sockaddr_storage *a, const struct sockaddr_storage *b)
{
    return bytes_eq(host_of(a), host_of(b));
}

static bool is_in_subnet(const struct ifaddrs *interface, struct bytes host)
{
    struct bytes own = host_of(interface->ifa_addr), mask = host_of(interface->ifa_netmask);
    bool same = own.len == host.len && mask.len == host.len;
    for (size_t i = 0; same && i < host.len; i++)
        same = !((own.data[i] ^ host.data[i]) & mask.data[i]);
    return same;
}

/* True if an interface has the address `own`, and `peer` in its subnet. */
static bool has_interface(const struct sockaddr_storage *own, const struct sockaddr_storage *peer, bool if_unknown)
{
    struct ifaddrs *all;
    bool found = false;
    if (getifaddrs(&all))
        return if_unknown;
    for (const struct ifaddrs *i = all; i && !found; i = i->ifa_next)
        found = bytes_eq(host_of(i->ifa_addr), host_of(own)) && is_in_subnet(i, host_of(peer));
    freeifaddrs(all);
    return found;
}

bool own_addr_is_assigned(const struct sockaddr_storage *sa)
{
    return addr_is_loopback((const struct sockaddr *)sa) || has_interface(sa, sa, true);
}

bool own_addr_is_local(const char *addr)
{
    struct sockaddr_storage sa;
    return own_addr_resolve(addr, &sa) && own_addr_is_assigned(&sa);
}

/* A datagram socket only looks the route up, and sends nothing. */
static bool source_toward(const struct sockaddr_storage *peer, int type, struct sockaddr_storage *ret_own)
{
    const struct timeval timeout = {.tv_usec = CONNECT_US};
    socklen_t len = sizeof(*ret_own);
    int fd = socket(peer->ss_family, type | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return false;
    bool found = !setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) &&
                 !connect(fd, (const struct sockaddr *)peer, sizeof(*peer)) &&
                 !getsockname(fd, (struct sockaddr *)ret_own, &len);
    close(fd);
    return found;
}

static void print_with_port(const struct sockaddr_storage *own, const char *like, char ret_addr[ADDR_BYTES_MAX])
{
    char text[ADDR_BYTES_MAX];
    addr_print((const struct sockaddr *)own, text);
    (void)snprintf(ret_addr, ADDR_BYTES_MAX, "%.*s%s", (int)(strrchr(text, ':') - text), text, strrchr(like, ':'));
}

bool own_addr_toward(const char peers[][ADDR_BYTES_MAX], unsigned n, const char *like, char ret_addr[ADDR_BYTES_MAX])
{
    struct sockaddr_storage peer, own = {0};
    bool found = false;
    for (unsigned i = 0; i < n && !found; i++)
        found = own_addr_resolve(peers[i], &peer) && source_toward(&peer, SOCK_DGRAM, &own) &&
                has_interface(&own, &peer, false);
    for (unsigned i = 0; i < n && !found; i++)
        found = own_addr_resolve(peers[i], &peer) && source_toward(&peer, SOCK_STREAM, &own);
    if (found)
        print_with_port(&own, like, ret_addr);
    return found;
}

bool own_addr_successor(const char *old, char ret_addr[ADDR_BYTES_MAX])
{
    struct sockaddr_storage sa, own = {0};
    if (!own_addr_resolve(old, &sa) || !source_toward(&sa, SOCK_DGRAM, &own))
        return false;
    print_with_port(&own, old, ret_addr);
    return true;
}

static bool is_source_toward(const struct sockaddr_storage *own, const struct sockaddr_storage *peer)
{
    struct sockaddr_storage source = {0};
    return source_toward(peer, SOCK_DGRAM, &source) && own_addr_same_host(&source, own);
}

/* Flips bits at the end of the address. */
static struct sockaddr_storage neighbour_of(const struct sockaddr_storage *sa, uint8_t bits)
{
    struct sockaddr_storage neighbour = *sa;
    if (sa->ss_family == AF_INET)
        ((struct sockaddr_in *)&neighbour)->sin_addr.s_addr ^= htonl(bits);
    else
        ((struct sockaddr_in6 *)&neighbour)->sin6_addr.s6_addr[sizeof(struct in6_addr) - 1] ^= bits;
    return neighbour;
}

/* The route to one of the machine's own addresses has that address as its source, and so says nothing. Several
 * neighbours are tried, because one may be such an address, or the subnet's broadcast address. */
bool own_addr_is_preferred(const char *addr, const char peers[][ADDR_BYTES_MAX], unsigned n)
{
    struct sockaddr_storage own, peer;
    bool has_peer = false, preferred = false;
    if (!own_addr_resolve(addr, &own))
        return false;
    for (unsigned i = 0; i < n && !preferred; i++) {
        if (!own_addr_resolve(peers[i], &peer) || own_addr_is_assigned(&peer))
            continue;
        has_peer = true;
        preferred = is_source_toward(&own, &peer);
    }
    for (uint8_t bits = 1; !has_peer && !preferred && bits <= NEIGHBOURS; bits++) {
        peer = neighbour_of(&own, bits);
        preferred = is_source_toward(&own, &peer);
    }
    return preferred;
}
