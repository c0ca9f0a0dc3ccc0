#include "rgkvd/known_groups.h"

#include "store/smallfile.h"

#define FILE_NAME "groups"
#define CHECK_MS 1000u
#define RETRY_MS 30000u

/* ---- the file ---- */

static void encode(const struct ctrl_view *v, struct buf *out)
{
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(v, i, &g); i++) {
        struct addr_list members = {0};
        ARRAY_FOR_EACH(const struct ctrl_member, m, g.members, g.n)
            if (m->state != CTRL_MEMBER_JOINING)
                addr_list_add(&members, m->addr);
        buf_put_le64(out, g.gid);
        buf_put_u8(out, (uint8_t)members.n);
        for (unsigned k = 0; k < members.n; k++)
            buf_put(out, bytes_of(members.addrs[k], strlen(members.addrs[k]) + 1));
    }
}

bool known_groups_next(struct bytes *content, struct known_group *ret_g)
{
    struct reader r = reader_of(*content);
    struct known_group g = {.gid = read_le64(&r)};
    g.members.n = read_u8(&r);
    if (!r.ok || g.members.n > ARRAY_LEN(g.members.addrs))
        return false;
    *content = bytes_from(*content, sizeof(g.gid) + 1);
    for (unsigned i = 0; i < g.members.n; i++) {
        struct bytes addr = bytes_take_field(content, 0);
        if (!addr.len || addr.len >= ADDR_BYTES_MAX)
            return false;
        memcpy(g.members.addrs[i], addr.data, addr.len);
    }
    *ret_g = g;
    return true;
}

void known_groups_load(struct vfs *v, const char *data, struct buf *out)
{
    char path[VFS_PATH_BYTES];
    vfs_path(path, data, FILE_NAME);
    enum rgkv_err ignored = small_file_read(v, path, out, NULL);
    (void)ignored;
}

/* ---- the writer ---- */

static void write_file(uv_work_t *job)
{
    struct known_groups_writer *w = job->data;
    char path[VFS_PATH_BYTES];
    vfs_path(path, w->data, FILE_NAME);
    w->has_failed = small_file_write(w->vfs, path, buf_bytes(&w->content), NULL) != RGKV_OK;
}

static void on_timer(uv_timer_t *timer);

static void on_written(uv_work_t *job, int status)
{
    struct known_groups_writer *w = job->data;
    if (!uv_is_closing((uv_handle_t *)&w->timer))
        uv_timer_start(&w->timer, on_timer, w->has_failed ? RETRY_MS : CHECK_MS, CHECK_MS);
}

/* Returns true if the content has changed. */
static bool follow_view(struct known_groups_writer *w, const struct ctrl_view *v)
{
    struct buf content = {0};
    if (!v->version || v->version == w->view_version || (v->n_groups < 2 && !w->content.len))
        return false;
    encode(v, &content);
    bool has_changed = !bytes_eq(buf_bytes(&content), buf_bytes(&w->content));
    buf_release(&w->content);
    w->content = content;
    w->view_version = v->version;
    return has_changed;
}

static void on_timer(uv_timer_t *timer)
{
    struct known_groups_writer *w = timer->data;
    if (!follow_view(w, server_view(w->server)) && !w->has_failed)
        return;
    uv_timer_stop(timer);
    int rc = uv_queue_work(timer->loop, &w->job, write_file, on_written);
    ASSERT(rc == 0);
}

void known_groups_start(struct known_groups_writer *w, uv_loop_t *loop, const struct server *server, struct vfs *v,
                        const char *data)
{
    *w = (struct known_groups_writer){.server = server, .vfs = v, .data = data};
    known_groups_load(v, data, &w->content);
    uv_timer_init(loop, &w->timer);
    w->timer.data = w->job.data = w;
    uv_timer_start(&w->timer, on_timer, CHECK_MS, CHECK_MS);
}

void known_groups_close(struct known_groups_writer *w) { uv_close((uv_handle_t *)&w->timer, NULL); }
void known_groups_release(struct known_groups_writer *w) { buf_release(&w->content); }
