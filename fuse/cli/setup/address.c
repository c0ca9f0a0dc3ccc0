#include "fuse/cli/setup/address.h"

#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <sys/time.h>
#include <unistd.h>

#define CONNECT_S 4
#define KNOCK_MS 10000

/* ---- the choice ---- */

static bool is_for_guests(const char *interface)
{
    static const char *const prefixes[] = {"docker", "podman",  "cni",   "veth",    "virbr", "lxcbr",
                                           "lxdbr",  "incusbr", "kube-", "flannel", "cali"};
    for (size_t i = 0; i < ARRAY_LEN(prefixes); i++)
        if (text_starts(interface, prefixes[i]))
            return true;
    return text_starts(interface, "br-") && strspn(interface + 3, "0123456789abcdef") == 12; /* A network of Docker. */
}

/* Only the addresses of the highest rank are candidates. 0: the address is unfit. */
static unsigned rank_of(const struct ifaddrs *i, char ret_addr[ADDR_BYTES_MAX])
{
    if (!i->ifa_addr || !(i->ifa_flags & IFF_UP) || i->ifa_flags & IFF_LOOPBACK)
        return 0;
    unsigned bonus = is_for_guests(i->ifa_name) ? 0 : 2;
    if (i->ifa_addr->sa_family == AF_INET) {
        struct sockaddr_in four = *(const struct sockaddr_in *)i->ifa_addr;
        four.sin_port = htons(PORT_DEFAULT);
        addr_print((const struct sockaddr *)&four, ret_addr);
        return text_starts(ret_addr, "169.254.") ? 0 : 2 + bonus;
    }
    if (i->ifa_addr->sa_family != AF_INET6)
        return 0;
    struct sockaddr_in6 six = *(const struct sockaddr_in6 *)i->ifa_addr;
    six.sin6_port = htons(PORT_DEFAULT);
    addr_print((const struct sockaddr *)&six, ret_addr);
    return IN6_IS_ADDR_LINKLOCAL(&six.sin6_addr) ? 0 : 1 + bonus;
}

static unsigned list_candidates(const struct ifaddrs *all, char ret_last[ADDR_BYTES_MAX], struct buf *names)
{
    char addr[ADDR_BYTES_MAX];
    unsigned best = 1, n = 0;
    for (const struct ifaddrs *i = all; i; i = i->ifa_next)
        best = MAX(best, rank_of(i, addr));
    for (const struct ifaddrs *i = all; i; i = i->ifa_next) {
        if (rank_of(i, addr) != best)
            continue;
        buf_printf(names, "%s%.*s (%s)", n++ ? ", " : "", (int)(strrchr(addr, ':') - addr), addr, i->ifa_name);
        memcpy(ret_last, addr, ADDR_BYTES_MAX);
    }
    return n;
}

enum rgkv_err address_find_only(char ret_addr[ADDR_BYTES_MAX], struct buf *why)
{
    struct ifaddrs *all;
    struct buf names = {0};
    if (getifaddrs(&all))
        return FAILURE(why, RGKV_IO, "the addresses cannot be listed (%s): give --address", strerror(errno));
    unsigned n = list_candidates(all, ret_addr, &names);
    freeifaddrs(all);
    if (n > 1)
        buf_printf(why, "this machine has several addresses: %s. Name the one that the others reach with --address",
                   buf_string(&names));
    else if (!n)
        buf_printf(why, "this machine has no network address. For a cluster that never gets another machine, give "
                        "--address 127.0.0.1");
    buf_release(&names);
    return n == 1 ? RGKV_OK : RGKV_CONFLICT;
}

enum rgkv_err address_find_toward(const struct addr_list *controllers, const char *former,
                                  char ret_addr[ADDR_BYTES_MAX], struct buf *why)
{
    char port[8];
    snprintf(port, sizeof port, ":%u", PORT_DEFAULT);
    if (own_addr_toward(controllers->addrs, controllers->n, former[0] ? former : port, ret_addr))
        return RGKV_OK;
    return FAILURE(why, RGKV_CONFLICT, "no address of this machine leads to the controllers: give --address");
}

/* ---- the port ---- */

static const char *port_of(const char *addr) { return strrchr(addr, ':') + 1; }

static enum rgkv_err resolve_own(const char *addr, struct sockaddr_storage *ret_sa, struct buf *why)
{
    if (!own_addr_resolve(addr, ret_sa) || !own_addr_is_assigned(ret_sa))
        return FAILURE(why, RGKV_CONFLICT, "%s is not an address of this machine", addr);
    if (addr_is_loopback((const struct sockaddr *)ret_sa) && !addr_names_loopback(addr))
        return FAILURE(why, RGKV_CONFLICT, "%s is a loopback address on this machine: give --address as a number",
                       addr);
    return RGKV_OK;
}

enum rgkv_err address_listen(const char *addr, int *ret_fd, struct buf *why)
{
    struct sockaddr_storage sa;
    enum rgkv_err err = resolve_own(addr, &sa, why);
    if (err)
        return err;
    int fd = socket(sa.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && !setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) &&
        !bind(fd, (const struct sockaddr *)&sa, sizeof sa) && !listen(fd, MEMBERS_MAX)) {
        *ret_fd = fd;
        return RGKV_OK;
    }
    buf_printf(why, "a node cannot listen on %s (%s): --address HOST:PORT chooses another port", addr, strerror(errno));
    if (fd >= 0)
        close(fd);
    return RGKV_CONFLICT;
}

enum rgkv_err address_await_knock(int listener, const char *addr, struct buf *why)
{
    struct pollfd p = {.fd = listener, .events = POLLIN};
    if (TEMP_FAILURE_RETRY(poll(&p, 1, KNOCK_MS)) == 1)
        return RGKV_OK;
    if (addr_names_loopback(addr))
        return FAILURE(why, RGKV_UNREACHABLE,
                       "%s is a loopback address, which other machines cannot reach: give a network address with "
                       "--address",
                       addr);
    return FAILURE(
        why, RGKV_UNREACHABLE,
        "the cluster cannot connect to this machine at %s: open TCP port %s in the firewall, or give another "
        "--address. See \"Firewalls\" in rgkv-install(7)",
        addr, port_of(addr));
}

static void explain_connect(const char *addr, int number, struct buf *why)
{
    if (number == ECONNREFUSED)
        buf_printf(why, "%s refuses the connection: rgkvd does not run there, or a firewall blocks TCP port %s", addr,
                   port_of(addr));
    else if (number == ENETUNREACH)
        buf_printf(why, "this machine has no route to %s", addr);
    else
        buf_printf(why, "%s does not answer (%s): the machine is off, or a firewall blocks TCP port %s", addr,
                   strerror(number == EINPROGRESS ? ETIMEDOUT : number), port_of(addr));
}

enum rgkv_err address_connect(const char *addr, int *ret_fd, struct buf *why)
{
    const struct timeval timeout = {.tv_sec = CONNECT_S};
    struct sockaddr_storage sa;
    if (!own_addr_resolve(addr, &sa))
        return FAILURE(why, RGKV_UNREACHABLE, "the name of %s has no address on this machine", addr);
    int fd = socket(sa.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && !setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) &&
        !connect(fd, (const struct sockaddr *)&sa, sizeof sa)) {
        *ret_fd = fd;
        return RGKV_OK;
    }
    explain_connect(addr, errno, why);
    if (fd >= 0)
        close(fd);
    return RGKV_UNREACHABLE;
}
