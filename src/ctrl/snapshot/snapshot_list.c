/* A snapshot is le64 id, le64 time, u8 flags, u8 length and the name. With FLAG_SCOPE, le64 inode number, le32
 * shard, u8 length and the directory follow. An entry adds le64 held bytes.
 * A note is le32 shard, and two names with a length byte each. */
#include "ctrl/snapshot/list.h"

/* A reader ignores other flags, so later releases may add some. */
enum { FLAG_SCHEDULED = 1, FLAG_INCOMPLETE = 2, FLAG_SCOPE = 4 };

static_assert(KEY_COMPONENT_BYTES_MAX <= UINT8_MAX, "a name has one length byte");

static void name_put(struct buf *out, struct bytes name)
{
    buf_put_u8(out, (uint8_t)name.len);
    buf_put(out, name);
}

static struct bytes name_read(struct reader *r) { return read_bytes(r, read_u8(r)); }

static void scope_read(struct reader *r, struct fs_snapshot_scope *scope)
{
    scope->ino = read_le64(r);
    scope->shard = read_le32(r);
    struct bytes directory = name_read(r);
    if (!scope->ino || !directory.len)
        r->ok = false;
    else
        memcpy(scope->directory, directory.data, directory.len);
}

void fs_snapshot_put(struct buf *out, const struct fs_snapshot *s)
{
    buf_put_le64(out, s->id);
    buf_put_le64(out, s->time_s);
    buf_put_u8(out, (s->scheduled ? FLAG_SCHEDULED : 0) | (s->incomplete ? FLAG_INCOMPLETE : 0) |
                        (s->scope.ino ? FLAG_SCOPE : 0));
    name_put(out, bytes_str(s->name));
    if (!s->scope.ino)
        return;
    buf_put_le64(out, s->scope.ino);
    buf_put_le32(out, s->scope.shard);
    name_put(out, bytes_str(s->scope.directory));
}

void fs_snapshot_read(struct reader *r, struct fs_snapshot *ret_s)
{
    *ret_s = (struct fs_snapshot){.id = read_le64(r)};
    ret_s->time_s = read_le64(r);
    uint8_t flags = read_u8(r);
    ret_s->scheduled = flags & FLAG_SCHEDULED;
    ret_s->incomplete = flags & FLAG_INCOMPLETE;
    struct bytes name = name_read(r);
    struct buf why = {0};
    if (ret_s->id == 0 || fs_snapshot_name_check(name, &why))
        r->ok = false;
    else if (name.len)
        memcpy(ret_s->name, name.data, name.len);
    buf_release(&why);
    if (flags & FLAG_SCOPE)
        scope_read(r, &ret_s->scope);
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

void fs_shard_note_put(struct buf *out, const struct fs_shard_note *note)
{
    buf_put_le32(out, note->shard);
    name_put(out, note->off);
    name_put(out, note->neighbour);
}

bool fs_shard_note_next(struct reader *r, struct fs_shard_note *ret_note)
{
    if (!r->ok || r->rest.len == 0)
        return false;
    ret_note->shard = read_le32(r);
    ret_note->off = name_read(r);
    ret_note->neighbour = name_read(r);
    return r->ok;
}
