/* A socket's user is asked for by its addresses. A socket that its process has closed already, and one that nobody has accepted yet, has no inode:
 * then the user id means nothing. A user id that our user namespace does not know is shown as the overflow id. */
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

struct ends {
    struct sockaddr_storage ours, theirs;
};

struct question {
    struct nlmsghdr header;
    struct inet_diag_req_v2 body;
};

void owners_release(struct owners *o)
{
    if (o->netlink > 0)
        close(o->netlink);
    o->netlink = 0;
}

static bool ends_of(const uv_tcp_t *tcp, struct ends *ret_e)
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

/* A machine talks to itself from the address that it talks to, or from another one of the loopback network. */
static bool within_machine(const struct ends *e)
{
    struct bytes ours = host_of(&e->ours), theirs = host_of(&e->theirs);
    bool loopback = ours.len == 4 && ours.data[0] == 127 && theirs.data[0] == 127;
    return loopback || bytes_eq(ours, theirs);
}

/* `from` is the end that is asked about; `to` NULL: the listening socket there. */
static struct question question_of(const struct sockaddr_storage *from, const struct sockaddr_storage *to)
{
    struct question q = {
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

static bool opened(struct owners *o)
{
    if (o->netlink <= 0)
        o->netlink = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    return o->netlink > 0;
}

/* False: there is no such socket, or no answer. */
static bool ask(struct owners *o, struct question *q, struct inet_diag_msg *ret_m)
{
    union {
        struct nlmsghdr header;
        uint8_t bytes[4096];
    } answer;
    q->header.nlmsg_seq = ++o->asked;
    if (!opened(o) || send(o->netlink, q, sizeof(*q), 0) != sizeof(*q))
        return false;
    ssize_t n =
        recv(o->netlink, &answer, sizeof(answer), MSG_DONTWAIT); /* the kernel has answered before send returned */
    if (n < (ssize_t)sizeof(answer.header) || answer.header.nlmsg_seq != o->asked) {
        owners_release(o); /* whatever comes there is of another question */
        return false;
    }
    if (n < (ssize_t)NLMSG_LENGTH(sizeof(*ret_m)) || answer.header.nlmsg_type != SOCK_DIAG_BY_FAMILY)
        return false;
    memcpy(ret_m, NLMSG_DATA(&answer.header), sizeof(*ret_m));
    return true;
}

static enum owner judge(const struct inet_diag_msg *m)
{
    if (m->idiag_inode == 0 || m->idiag_uid == OVERFLOW_UID)
        return OWNER_UNKNOWN;
    return m->idiag_uid == geteuid() ? OWNER_SAME : m->idiag_uid == 0 ? OWNER_ROOT : OWNER_OTHER;
}

/* A peer that has reset the connection may have left its addresses to another process: then ours is not established any more. */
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
    struct ends e;
    struct inet_diag_msg m;
    if (!ends_of(accepted, &e) || !within_machine(&e))
        return OWNER_UNKNOWN;
    struct question q = question_of(&e.theirs, &e.ours);
    bool known = ask(o, &q, &m) && m.idiag_state != TCP_LISTEN && established(accepted);
    return known ? judge(&m) : OWNER_UNKNOWN;
}

/* First the listening socket, then the accepted one. If another process had accepted us and then closed its port, the second answer would show that
 * process's user. */
enum owner owner_of_server(struct owners *o, const uv_tcp_t *connected)
{
    struct ends e;
    struct inet_diag_msg listener, accepted;
    if (!ends_of(connected, &e) || !within_machine(&e))
        return OWNER_UNKNOWN;
    struct question who_listens = question_of(&e.theirs, NULL), who_accepted = question_of(&e.theirs, &e.ours);
    bool listens = ask(o, &who_listens, &listener) && listener.idiag_state == TCP_LISTEN;
    if (!ask(o, &who_accepted, &accepted) || accepted.idiag_state == TCP_LISTEN || !established(connected))
        return OWNER_UNKNOWN;
    return accepted.idiag_inode ? judge(&accepted) : listens ? judge(&listener) : OWNER_UNKNOWN;
}
