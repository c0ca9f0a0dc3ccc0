/* A snapshot is le64 id, le64 time, u8 flags, u8 length and the name. An entry adds le64 held bytes. */
#include "ctrl/snapshot/list.h"

enum { FLAG_SCHEDULED = 1, FLAG_INCOMPLETE = 2 }; /* A reader ignores other flags, so later releases may add some. */

void fs_snapshot_put(struct buf *out, const struct fs_snapshot *s)
{
    buf_put_le64(out, s->id);
    buf_put_le64(out, s->time_s);
    buf_put_u8(out, (s->scheduled ? FLAG_SCHEDULED : 0) | (s->incomplete ? FLAG_INCOMPLETE : 0));
    buf_put_u8(out, (uint8_t)strlen(s->name));
    buf_put(out, bytes_str(s->name));
}

void fs_snapshot_read(struct reader *r, struct fs_snapshot *ret_s)
{
    *ret_s = (struct fs_snapshot){.id = read_le64(r)};
    ret_s->time_s = read_le64(r);
    uint8_t flags = read_u8(r);
    ret_s->scheduled = flags & FLAG_SCHEDULED;
    ret_s->incomplete = flags & FLAG_INCOMPLETE;
    struct bytes name = read_bytes(r, read_u8(r));
    struct buf why = {0};
    if (ret_s->id == 0 || fs_snapshot_name_check(name, &why))
        r->ok = false;
    else if (name.len)
        memcpy(ret_s->name, name.data, name.len);
    buf_release(&why);
}

void fs_snapshot_list_put(struct buf *out, const struct fs_snapshot_entry *e)
{
    fs_snapshot_put(out, &e->snapshot);
    buf_put_le64(out, e->held_bytes);
}

bool fs_snapshot_list_next(struct reader *r, struct fs_snapshot_entry *ret_e)
{
    if (!r->ok || r->rest.len == 0)
        return false;
    fs_snapshot_read(r, &ret_e->snapshot);
    ret_e->held_bytes = read_le64(r);
    return r->ok;
}
