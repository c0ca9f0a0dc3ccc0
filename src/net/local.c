#include "net/local.h"

#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "loop/boot_id.h"
#include "loop/clock.h"
#include "net/owner.h"

#define PREFIX "@rgkvd/"
#define BACKLOG 1024

static int socket_new(void) { return socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0); }

/* An abstract name has a NUL in place of the @, and none at its end. */
static socklen_t address_of(const char *addr, struct sockaddr_un *ret_sa)
{
    static_assert(ADDR_BYTES_MAX <= sizeof(ret_sa->sun_path), "each address fits");
    size_t len = strlen(addr);
    ASSERT(len > 0 && len < ADDR_BYTES_MAX);
    *ret_sa = (struct sockaddr_un){.sun_family = AF_UNIX};
    memcpy(ret_sa->sun_path + 1, addr + 1, len - 1);
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len);
}

/* Returns 0 or an error of libuv, which cannot bind an abstract name itself before its release 1.46. */
static int bind_pipe(uv_pipe_t *pipe, const char *addr)
{
    struct sockaddr_un sa;
    socklen_t len = address_of(addr, &sa);
    int fd = socket_new();
    if (fd < 0)
        return uv_translate_sys_error(errno);
    int rc = bind(fd, (struct sockaddr *)&sa, len) ? uv_translate_sys_error(errno) : uv_pipe_open(pipe, fd);
    if (rc < 0)
        close(fd);
    return rc;
}

enum rgkv_err local_listen(uv_pipe_t *pipe, uv_connection_cb on_connection, char ret_addr[static ADDR_BYTES_MAX],
                           struct buf *why)
{
    char addr[ADDR_BYTES_MAX];
    snprintf(addr, sizeof(addr), PREFIX "%u/%016llx", geteuid(), (unsigned long long)clock_random());
    int rc = bind_pipe(pipe, addr);
    if (rc == 0)
        rc = uv_listen((uv_stream_t *)pipe, BACKLOG, on_connection);
    if (rc < 0)
        return FAILURE(why, RGKV_IO, "cannot listen on the Unix socket %s: %s", addr, uv_strerror(rc));
    memcpy(ret_addr, addr, sizeof(addr));
    return RGKV_OK;
}

/* Behind a tunnel the name is that of a socket on another machine, so any user of this one can take it. */
static bool is_trusted(int fd, const char *addr)
{
    char start[ADDR_BYTES_MAX];
    struct ucred peer;
    if (owner_of_local(fd, &peer) == OWNER_SAME)
        return true;
    snprintf(start, sizeof(start), PREFIX "%u/", peer.uid);
    return geteuid() == 0 && bytes_starts(bytes_str(addr), bytes_str(start));
}

/* A Unix socket connects at once or not at all. */
int local_connect_any(const char *addr)
{
    struct sockaddr_un sa;
    if (!bytes_starts(bytes_str(addr), bytes_str(PREFIX)))
        return -1;
    socklen_t len = address_of(addr, &sa);
    int fd = socket_new();
    if (fd < 0 || connect(fd, (struct sockaddr *)&sa, len) == 0)
        return fd;
    close(fd);
    return -1;
}

int local_connect(const char *addr)
{
    int fd = local_connect_any(addr);
    if (fd < 0 || is_trusted(fd, addr))
        return fd;
    close(fd);
    return -1;
}

bool local_peer_is_root(const uv_pipe_t *connected)
{
    struct ucred peer;
    int fd;
    return !uv_fileno((const uv_handle_t *)connected, &fd) && owner_of_local(fd, &peer) != OWNER_UNKNOWN && !peer.uid;
}

/* The device and the inode number identify a namespace: see namespaces(7). */
static uint64_t netns_of_boot(uint64_t boot)
{
    struct stat st;
    if (!boot || stat("/proc/self/ns/net", &st) != 0)
        return 0;
    const uint64_t id[] = {st.st_dev, st.st_ino};
    return hash64_seeded(bytes_of(id, sizeof(id)), boot) | 1;
}

uint64_t local_netns(void) { return netns_of_boot(boot_id_hash()); }
uint64_t local_netns_outside_sandbox(void) { return netns_of_boot(boot_id_hash_outside_sandbox()); }
