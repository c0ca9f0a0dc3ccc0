#include "fuse/open/retain.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>
#include <utlist.h>

#include "fuse/open/orphan.h"
#include "fuse/open/version.h"

/* A copy of one version, for one open file: two programs that read the same old version have two. */
struct kept {
    int fd; /* -1: it could not be had */
    uint64_t version, size, have;
};

struct keep_call {
    struct call call; /* nobody's */
    struct handle *h; /* held */
};

static const struct pin *read_version(const struct handle *h) { return h->opened.set ? &h->opened : &h->pin; }

void keep_watch(struct handle *h)
{
    if (h->pin.roams || !h->pin.set || h->pin.size <= PIN_HEAD_BYTES_MAX || h->m->options->cache_s > 0)
        return;
    h->watched = true;
    DL_APPEND2(h->m->watched, h, watched_prev, watched_next);
    if (!uv_is_active((uv_handle_t *)h->m->keep))
        uv_timer_start(h->m->keep, keep_look, KEEP_LOOK_MS, KEEP_LOOK_MS);
}

static void done(struct keep_call *c)
{
    struct handle *h = c->h;
    h->looking = false;
    call_end(&c->call);
    handle_let_go(h);
}

static int open_nameless(int dir) { return openat(dir, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600); }

int keep_open_dir(void)
{
    const char *paths[] = {getenv("TMPDIR"), "/var/tmp", "/tmp"};
    for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
        int dir = paths[i] ? open(paths[i], O_PATH | O_DIRECTORY | O_CLOEXEC) : -1,
            file = dir >= 0 ? open_nameless(dir) : -1;
        if (file >= 0) {
            close(file);
            return dir;
        }
        if (dir >= 0)
            close(dir);
    }
    return -1;
}

static void give_up(struct kept *k)
{
    if (k->fd >= 0)
        close(k->fd);
    k->fd = -1;
}

static void next_piece(struct keep_call *c);

static void piece_done(struct call *call, const struct client_effect *e)
{
    struct keep_call *c = (struct keep_call *)call;
    struct kept *k = c->h->kept;
    struct bytes data = e->err ? BYTES_EMPTY : e->reply->data;
    if (!data.len || pwrite(k->fd, data.data, data.len, (off_t)k->have) != (ssize_t)data.len) {
        call_record(call, e->err ? rgkv_err_errno(e->err) : ENOSPC,
                    "a program still reads a file that was replaced, and its old version could not be kept");
        give_up(k);
        done(c);
        return;
    }
    k->have += data.len;
    next_piece(c);
}

static void next_piece(struct keep_call *c)
{
    struct kept *k = c->h->kept;
    if (c->h->released || k->have >= k->size) {
        done(c);
        return;
    }
    struct kv_request q = {.op = KV_GET,
                           .flags = KV_IF_VERSION,
                           .version = k->version,
                           .offset = k->have,
                           .length = MIN(k->size - k->have, DATA_BYTES_MAX)};
    call_ask_node(&c->call, c->h->node, &q, piece_done);
}

static void keep(struct keep_call *c)
{
    struct handle *h = c->h;
    const struct pin *p = read_version(h);
    struct kept *k = h->kept = mem_zalloc(sizeof *k);
    *k = (struct kept){.fd = open_nameless(h->m->keep_dir), .version = p->version, .size = p->size};
    next_piece(c);
}

static void looked(struct call *call, const struct client_effect *e)
{
    struct keep_call *c = (struct keep_call *)call;
    const struct pin *p = read_version(c->h);
    bool gone = e->err == RGKV_NOT_FOUND || (!e->err && version_replaced(c->h->node, p, &e->reply->attr));
    if (gone && p->set && !c->h->released &&
        (!c->h->node->orphan || version_replaced(c->h->node, p, orphan_attr(c->h->node))))
        keep(c);
    else
        done(c);
}

static void look(struct handle *h)
{
    struct keep_call *c = call_begin(h->m, NULL, "keep", sizeof *c);
    c->h = handle_hold(h);
    h->looking = true;
    call_node(&c->call, h->node);
    call_ask_node(&c->call, h->node, &(struct kv_request){.op = KV_STAT}, looked);
}

void keep_look(uv_timer_t *timer)
{
    struct mount *m = timer->data;
    struct handle *h;
    if (!m->watched || m->stopping)
        uv_timer_stop(timer);
    DL_FOREACH2(m->stopping ? NULL : m->watched, h, watched_next)
    if (!h->kept && !h->looking && !h->released)
        look(h);
}

bool keep_read(const struct handle *h, uint64_t offset, uint64_t length, struct buf *out)
{
    const struct kept *k = h->kept;
    if (!k || k->fd < 0 || k->version != h->pin.version || offset + length > k->have || !length)
        return false;
    size_t before = out->len;
    bool all = pread(k->fd, buf_grow(out, length), length, (off_t)offset) == (ssize_t)length;
    if (!all)
        out->len = before;
    return all;
}

void keep_release(struct handle *h)
{
    if (h->watched)
        DL_DELETE2(h->m->watched, h, watched_prev, watched_next);
    h->watched = false;
    if (!h->kept)
        return;
    give_up(h->kept);
    mem_free(h->kept);
    h->kept = NULL;
}
