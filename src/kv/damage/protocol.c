#include "kv/damage/protocol.h"

#include "rows/rows.h"

void damage_cursor_put(struct buf *out, const struct damage_cursor *c)
{
    buf_put_u8(out, (uint8_t)c->pass);
    buf_put_le32(out, c->chunk);
    buf_put(out, c->key);
}

bool damage_cursor_parse(struct bytes in, struct damage_cursor *ret_c)
{
    struct reader r = reader_of(in);
    ret_c->pass = read_at_most(&r, 1, DAMAGE_PASS_LINKS);
    ret_c->chunk = read_le32(&r);
    ret_c->key = r.rest;
    uint8_t kind = r.rest.len ? r.rest.data[0] : ROW_META;
    return r.ok && r.rest.len <= ROW_KEY_BYTES_MAX && (kind == ROW_META || kind == ROW_OLD || kind == ROW_PIN);
}

void damage_record_put(struct buf *out, const struct damage_record *d)
{
    buf_put_u8(out, (uint8_t)d->kind);
    buf_put_le64(out, d->ino);
    buf_put_le64(out, d->born);
    buf_put_le64(out, d->died);
    buf_put_le16(out, (uint16_t)d->dentry.len);
    buf_put(out, d->dentry);
    buf_put_le16(out, (uint16_t)d->prefix.len);
    buf_put(out, d->prefix);
}

bool damage_record_next(struct reader *r, struct damage_record *ret_d)
{
    if (!r->rest.len)
        return false;
    ret_d->kind = read_at_most(r, 1, DAMAGE_KINDS - 1);
    ret_d->ino = read_le64(r);
    ret_d->born = read_le64(r);
    ret_d->died = read_le64(r);
    ret_d->dentry = read_bytes(r, read_le16(r));
    ret_d->prefix = read_bytes(r, read_le16(r));
    return r->ok;
}
