#include "kv/scan/protocol.h"

enum { APPLIES_ACLS = 1 << 0, HAS_VALUES = 1 << 1, CONTINUES = 1 << 2, REQUEST_FLAGS = (1 << 3) - 1 };

static_assert(SCAN_PAGE_HEAD_BYTES + SCAN_ENTRY_HEAD_BYTES + SCAN_PATH_BYTES_MAX < SCAN_PAGE_BYTES_MIN,
              "each page makes progress");

static void put_path(struct buf *out, struct bytes path)
{
    buf_put_le16(out, (uint16_t)path.len);
    buf_put(out, path);
}

static struct bytes read_path(struct reader *r)
{
    struct bytes path = read_bytes(r, read_le16(r));
    r->ok &= path.len <= SCAN_PATH_BYTES_MAX && (!path.len || !memchr(path.data, 0, path.len));
    return path;
}

void snapshot_lease_put(struct buf *out, const struct snapshot_lease *l)
{
    buf_put_u8(out, l->action);
    buf_put_le64(out, l->id);
}

bool snapshot_lease_parse(struct bytes in, struct snapshot_lease *ret_l)
{
    struct reader r = reader_of(in);
    ret_l->action = read_u8(&r);
    ret_l->id = read_le64(&r);
    return r.ok && !r.rest.len && ret_l->action <= SNAPSHOT_LEASE_DROP && snapshot_is_leased(ret_l->id);
}

void scan_request_put(struct buf *out, const struct scan_request *s)
{
    txn_caller_put(out, &s->caller);
    buf_put_u8(out, (s->applies_acls ? APPLIES_ACLS : 0) | (s->has_values ? HAS_VALUES : 0) |
                        (s->continues ? CONTINUES : 0));
    buf_put_le64(out, s->snapshot);
    buf_put_le32(out, s->names_max);
    buf_put_le32(out, s->bytes_max);
    buf_put_le64(out, s->offset);
    put_path(out, s->prefix);
    put_path(out, s->after);
    buf_put(out, s->hidden);
}

bool scan_request_parse(struct bytes in, struct scan_request *ret_s)
{
    struct reader r = reader_of(in);
    if (!txn_caller_read(&r, &ret_s->caller))
        return false;
    const uint8_t flags = read_u8(&r);
    ret_s->applies_acls = flags & APPLIES_ACLS;
    ret_s->has_values = flags & HAS_VALUES;
    ret_s->continues = flags & CONTINUES;
    ret_s->snapshot = read_le64(&r);
    ret_s->names_max = read_le32(&r);
    ret_s->bytes_max = read_le32(&r);
    ret_s->offset = read_le64(&r);
    ret_s->prefix = read_path(&r);
    ret_s->after = read_path(&r);
    ret_s->hidden = r.rest;
    return r.ok && flags <= REQUEST_FLAGS && (!ret_s->snapshot || snapshot_is_leased(ret_s->snapshot)) &&
           ret_s->prefix.len <= KEY_COMPONENT_BYTES_MAX && ret_s->names_max &&
           ret_s->bytes_max >= SCAN_PAGE_BYTES_MIN && (ret_s->continues || (!ret_s->after.len && !ret_s->offset));
}

void scan_page_put(struct buf *out, const struct scan_page *p)
{
    buf_put_le64(out, p->revision);
    buf_put_le32(out, p->shard);
    buf_put_le32(out, p->nshards);
    buf_put_u8(out, p->has_more);
}

struct scan_page scan_page_read(struct reader *r)
{
    struct scan_page p;
    p.revision = read_le64(r);
    p.shard = read_le32(r);
    p.nshards = read_le32(r);
    p.has_more = read_u8(r);
    return p;
}

void scan_entry_put(struct buf *out, const struct scan_entry *e)
{
    buf_put_u8(out, e->err);
    buf_put_u8(out, e->attr.type);
    buf_put_u8(out, e->is_removable);
    buf_put_le32(out, e->attr.mode);
    buf_put_le32(out, e->ttl_s);
    buf_put_le64(out, e->attr.size);
    buf_put_le64(out, e->attr.version);
    buf_put_le64(out, e->attr.ino);
    buf_put_le64(out, e->offset);
    put_path(out, e->path);
    buf_put_le32(out, (uint32_t)e->data.len);
    buf_put(out, e->data);
}

bool scan_entry_next(struct reader *r, struct scan_entry *ret_e)
{
    if (!r->ok || !r->rest.len)
        return false;
    *ret_e = (struct scan_entry){.err = read_u8(r)};
    ret_e->attr.type = read_u8(r);
    ret_e->is_removable = read_u8(r);
    ret_e->attr.mode = read_le32(r);
    ret_e->ttl_s = read_le32(r);
    ret_e->attr.size = read_le64(r);
    ret_e->attr.version = read_le64(r);
    ret_e->attr.ino = read_le64(r);
    ret_e->offset = read_le64(r);
    ret_e->path = read_path(r);
    ret_e->data = read_bytes(r, read_le32(r));
    return r->ok;
}

void scan_request_continue(struct scan_request *s, const struct scan_entry *last)
{
    const uint64_t end = last->offset + last->data.len;
    s->continues = true;
    s->after = last->path;
    s->offset = last->data.len && end < last->attr.size ? end : 0;
}
