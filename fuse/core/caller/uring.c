#include "fuse/core/caller/uring.h"

#include <errno.h>
#include <linux/io_uring.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <sys/utsname.h>

#include "fuse/core/caller/procfs.h"

#define AT_POSITION UINT64_MAX
#define QUEUE_BYTES_MAX (32768u * 128u) /* the kernel's limit: IORING_MAX_ENTRIES of the larger size */
#define DESCRIPTORS_MAX 64u             /* distinct descriptors that one search examines */
#define TRIES_MAX 8u                    /* Every eighth try of a refused call fails with EINVAL. */
#define OP_READV_FIXED 60u              /* older kernel headers lack these two names */
#define OP_WRITEV_FIXED 61u

bool uring_loses_position(void)
{
    static int loses = -1;
    struct utsname system;
    if (loses < 0 && !uname(&system))
        loses = strverscmp(system.release, "6.13") >= 0;
    return loses != 0;
}

bool uring_is_poll(uint32_t events, bool *ret_write)
{
    *ret_write = events == POLLOUT;
    return events == POLLIN || events == POLLOUT;
}

/* ---- the search ---- */

struct search {
    int tid;
    uint64_t st_ino;
    bool write;
    int examined[DESCRIPTORS_MAX];
    unsigned n_examined;
    bool unsure;
    bool found;        /* An entry at the position names the file. */
    uint64_t position; /* That position. */
};

static bool transfers(const struct io_uring_sqe *e, bool write)
{
    uint8_t op = e->opcode;
    if (write)
        return op == IORING_OP_WRITE || op == IORING_OP_WRITEV || op == IORING_OP_WRITE_FIXED || op == OP_WRITEV_FIXED;
    return op == IORING_OP_READ || op == IORING_OP_READV || op == IORING_OP_READ_FIXED || op == OP_READV_FIXED;
}

static bool was_examined(const struct search *s, int fd)
{
    for (unsigned i = 0; i < s->n_examined; i++)
        if (s->examined[i] == fd)
            return true;
    return false;
}

/* Most entries at the position are for sockets and pipes. */
static bool names_the_file(struct search *s, const struct io_uring_sqe *e)
{
    if (e->flags & IOSQE_FIXED_FILE || s->n_examined == DESCRIPTORS_MAX) {
        s->unsure = true;
        return false;
    }
    if (was_examined(s, e->fd))
        return false;
    s->examined[s->n_examined++] = e->fd;

    char file[32];
    struct buf text = {0};
    snprintf(file, sizeof file, "fdinfo/%d", e->fd);
    const char *info = procfs_read(s->tid, file, &text) ? (const char *)text.data : "", *ino = strstr(info, "\nino:");
    bool names = ino && strtoull(ino + strlen("\nino:"), NULL, 10) == s->st_ino;
    if (names)
        s->position = strtoull(info + strlen("pos:"), NULL, 10);
    buf_release(&text);
    return names;
}

/* A queue also holds the entries of calls that have ended, perhaps on an earlier file with the same descriptor. So an
 * entry with the position as its explicit offset may be the current one. */
static void search_entries(struct search *s, const struct io_uring_sqe *entries, size_t count)
{
    const struct io_uring_sqe *end = entries + count;
    for (const struct io_uring_sqe *e = entries; e < end; e++) {
        if (!transfers(e, s->write) || e->off != AT_POSITION || !names_the_file(s, e))
            continue;
        s->found = true;
        for (const struct io_uring_sqe *other = entries; other < end; other++)
            s->unsure |= transfers(other, s->write) && other->fd == e->fd && other->off == s->position;
    }
}

/* Returns false if this line of /proc/TID/maps is no submission queue. */
static bool search_mapping(struct search *s, const char *line)
{
    if (!strstr(line, " anon_inode:[io_uring]"))
        return false;
    char *at;
    uintptr_t from = strtoull(line, &at, 16);
    size_t bytes = strtoull(at + 1, &at, 16) - from;
    if (strtoull(at + strlen(" rw-s "), NULL, 16) != IORING_OFF_SQES || bytes > QUEUE_BYTES_MAX)
        return false;

    struct iovec here = {mem_zalloc(bytes), bytes};
    struct iovec there = {(void *)from, bytes}; /* NOLINT(performance-no-int-to-ptr): an address in another process */
    if (process_vm_readv(s->tid, &here, 1, &there, 1, 0) == (ssize_t)bytes)
        search_entries(s, here.iov_base, bytes / sizeof(struct io_uring_sqe));
    else
        s->unsure = true;
    free(here.iov_base);
    return true;
}

struct uring_finding uring_search(int tid, uint64_t st_ino, bool write)
{
    struct search s = {.tid = tid, .st_ino = st_ino, .write = write};
    char line[256];
    FILE *maps = procfs_open(tid, "maps");
    if (!maps)
        return (struct uring_finding){ANSWER_UNKNOWN};
    bool has_queue = false;
    while (fgets(line, sizeof line, maps))
        has_queue |= search_mapping(&s, line);
    fclose(maps);
    if (!has_queue || s.unsure)
        return (struct uring_finding){ANSWER_UNKNOWN};
    return (struct uring_finding){answer_of(s.found), s.position};
}

/* ---- the decision ---- */

void uring_announce(struct uring_stream *s, int tid, struct uring_finding finding)
{
    s->finding = finding;
    s->announced = true;
    s->announcer = tid;
}

/* A call that the polling thread does not make itself, as most writes, comes from one of these threads. */
static enum answer is_worker(int tid)
{
    struct buf name = {0};
    bool seen = procfs_read_name(tid, &name), is = bytes_starts(buf_bytes(&name), bytes_str("iou-wrk-"));
    buf_release(&name);
    return seen ? answer_of(is) : ANSWER_UNKNOWN;
}

static bool must_fail(struct uring_stream *s, int tid, uint64_t offset)
{
    bool announced = s->announced && s->announcer == tid;
    enum question q = s->last == offset + 1 ? CALLER_USES_POSITION_AT_SAME_OFFSET : CALLER_USES_POSITION_AT_NEW_OFFSET;
    enum answer uses = s->finding.uses_position;
    bool suspect = believe(q, uses == ANSWER_YES ? answer_of(s->finding.position == offset) : uses);
    s->announced = false;
    s->last = offset + 1;
    return suspect && (announced || believe(CALLER_IS_URING_WORKER, is_worker(tid)));
}

int uring_refusal(struct uring_stream *s, int tid, uint64_t offset)
{
    if (must_fail(s, tid, offset)) {
        s->refused_at = offset;
        return ++s->refusals % TRIES_MAX ? EOPNOTSUPP : EINVAL;
    }
    if (offset == s->refused_at) /* The program has fallen back to an ordinary call. */
        s->refusals = 0;
    return 0;
}
