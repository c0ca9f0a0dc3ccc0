/* The kernel finds a socket by its addresses. A socket has no inode if it is closed already or not accepted yet; its
 * user id is then meaningless. A user id that our user namespace does not map appears as the overflow id. */
#include "net/owner.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#define OVERFLOW_UID 65534u
#define ANY_STATE UINT32_MAX

struct endpoints {
    struct sockaddr_storage ours, theirs;
};

struct query {
    struct nlmsghdr header;
    struct inet_diag_req_v2 body;
};

void owners_release(struct owners *o)
{
    if (o->netlink > 0)
        close(o->netlink);
    o->netlink = 0;
}

static bool endpoints_of(const uv_tcp_t *tcp, struct endpoints *ret_e)
{
    int ours = sizeof(ret_e->ours), theirs = sizeof(ret_e->theirs);
    return uv_tcp_getsockname(tcp, (struct sockaddr *)&ret_e->ours, &ours) == 0 &&
           uv_tcp_getpeername(tcp, (struct sockaddr *)&ret_e->theirs, &theirs) == 0;
}

static struct bytes host_of(const struct sockaddr_storage *sa)
{
    return sa->ss_family == AF_INET ? bytes_of(&((const struct sockaddr_in *)sa)->sin_addr, 4)
                                    : bytes_of(&((const struct sockaddr_in6 *)sa)->sin6_addr, 16);
}

static uint16_t port_of(const struct sockaddr_storage *sa)
{
    return sa->ss_family == AF_INET ? ((const struct sockaddr_in *)sa)->sin_port
                                    : ((const struct sockaddr_in6 *)sa)->sin6_port;
}

/* A local connection has the same address at both ends, or two addresses of the loopback network. */
static bool within_machine(const struct endpoints *e)
{
    struct bytes ours = host_of(&e->ours), theirs = host_of(&e->theirs);
    bool loopback = ours.len == 4 && ours.data[0] == 127 && theirs.data[0] == 127;
    return loopback || bytes_eq(ours, theirs);
}

/* A query for the socket at `from` that is connected to `to`. If `to` is NULL, it finds the listening socket. */
static struct query query_of(const struct sockaddr_storage *from, const struct sockaddr_storage *to)
{
    struct query q = {
        .header = {.nlmsg_len = sizeof(q), .nlmsg_type = SOCK_DIAG_BY_FAMILY, .nlmsg_flags = NLM_F_REQUEST},
        .body = {.sdiag_family = (uint8_t)from->ss_family, .sdiag_protocol = IPPROTO_TCP, .idiag_states = ANY_STATE},
    };
    struct inet_diag_sockid *id = &q.body.id;
    struct bytes host = host_of(from);
    memcpy(id->idiag_src, host.data, host.len);
    id->idiag_sport = port_of(from);
    if (to) {
        host = host_of(to);
        memcpy(id->idiag_dst, host.data, host.len);
        id->idiag_dport = port_of(to);
    }
    id->idiag_cookie[0] = id->idiag_cookie[1] = INET_DIAG_NOCOOKIE;
    return q;
}

static bool open_netlink(struct owners *o)
{
    if (o->netlink <= 0)
        o->netlink = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    return o->netlink > 0;
}

/* False: there is no such socket, or no reply. */
static bool send_query(struct owners *o, struct query *q, struct inet_diag_msg *ret_m)
{
    union {
        struct nlmsghdr header;
        uint8_t bytes[4096];
    } reply;
    q->header.nlmsg_seq = ++o->sequence;
    if (!open_netlink(o) || send(o->netlink, q, sizeof(*q), 0) != sizeof(*q))
        return false;
    /* The kernel queues the reply before send returns. */
    ssize_t n = recv(o->netlink, &reply, sizeof(reply), MSG_DONTWAIT);
    if (n < (ssize_t)sizeof(reply.header) || reply.header.nlmsg_seq != o->sequence) {
        owners_release(o); /* a late reply must not be taken for that of the next query */
        return false;
    }
    if (n < (ssize_t)NLMSG_LENGTH(sizeof(*ret_m)) || reply.header.nlmsg_type != SOCK_DIAG_BY_FAMILY)
        return false;
    memcpy(ret_m, NLMSG_DATA(&reply.header), sizeof(*ret_m));
    return true;
}

static enum owner classify_user(uid_t uid)
{
    return uid == OVERFLOW_UID ? OWNER_UNKNOWN : uid == geteuid() ? OWNER_SAME : uid == 0 ? OWNER_ROOT : OWNER_OTHER;
}

static enum owner classify(const struct inet_diag_msg *m)
{
    return m->idiag_inode ? classify_user(m->idiag_uid) : OWNER_UNKNOWN;
}

enum owner owner_of_local(int fd, struct ucred *ret_peer)
{
    socklen_t len = sizeof(*ret_peer);
    *ret_peer = (struct ucred){.uid = (uid_t)-1};
    return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, ret_peer, &len) == 0 ? classify_user(ret_peer->uid) : OWNER_UNKNOWN;
}

/* After a reset another process may reuse the peer's addresses. Our socket is then no longer established. */
static bool established(const uv_tcp_t *tcp)
{
    struct tcp_info info;
    socklen_t len = sizeof(info);
    int fd;
    return uv_fileno((const uv_handle_t *)tcp, &fd) == 0 && getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
           info.tcpi_state == TCP_ESTABLISHED;
}

enum owner owner_of_client(struct owners *o, const uv_tcp_t *accepted)
{
    struct endpoints e;
    struct inet_diag_msg m;
    if (!endpoints_of(accepted, &e) || !within_machine(&e))
        return OWNER_UNKNOWN;
    struct query q = query_of(&e.theirs, &e.ours);
    bool known = send_query(o, &q, &m) && m.idiag_state != TCP_LISTEN && established(accepted);
    return known ? classify(&m) : OWNER_UNKNOWN;
}

/* The listening socket is queried before the accepted one. If another process accepted us and then closed its port, the
 * second reply shows that process's user. */
enum owner owner_of_server(struct owners *o, const uv_tcp_t *connected, uid_t *ret_uid)
{
    struct endpoints e;
    struct inet_diag_msg listener, accepted;
    if (!endpoints_of(connected, &e) || !within_machine(&e))
        return OWNER_UNKNOWN;
    struct query listener_query = query_of(&e.theirs, NULL), accepted_query = query_of(&e.theirs, &e.ours);
    bool listens = send_query(o, &listener_query, &listener) && listener.idiag_state == TCP_LISTEN;
    if (!send_query(o, &accepted_query, &accepted) || accepted.idiag_state == TCP_LISTEN || !established(connected))
        return OWNER_UNKNOWN;
    const struct inet_diag_msg *m = !accepted.idiag_inode && listens ? &listener : &accepted;
    *ret_uid = m->idiag_uid;
    return classify(m);
}
