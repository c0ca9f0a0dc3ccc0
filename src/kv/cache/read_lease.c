#include "kv/cache/read_lease.h"

#include "rows/key.h"

static_assert(64 - 14 <= INO_SHARD_BIT, "the key of a name in the root is no inode number");

void lease_request_put(struct buf *out, const struct lease_request *q)
{
    buf_put_le64(out, q->stream);
    for (unsigned i = 0; i < q->n_suspended; i++)
        buf_put_le64(out, q->suspended[i]);
}

bool lease_request_parse(struct bytes in, struct lease_request *ret_q)
{
    struct reader r = reader_of(in);
    *ret_q = (struct lease_request){.stream = read_le64(&r)};
    while (r.ok && r.rest.len && ret_q->n_suspended < SUSPENDED_KEYS_MAX)
        ret_q->suspended[ret_q->n_suspended++] = read_le64(&r);
    return in.len == 0 || reader_done(&r);
}

static void name_put(struct buf *out, struct bytes name)
{
    ASSERT(name.len <= KEY_COMPONENT_BYTES_MAX);
    buf_put_u8(out, (uint8_t)name.len);
    buf_put(out, name);
}

static struct bytes name_read(struct reader *r) { return read_bytes(r, read_u8(r)); }

static uint8_t read_between(struct reader *r, uint8_t min, uint8_t max)
{
    uint8_t value = read_u8(r);
    r->ok &= value >= min && value <= max;
    return r->ok ? value : min;
}

static void attr_put(struct buf *out, const struct kv_attr *a)
{
    buf_put_u8(out, (uint8_t)a->type);
    buf_put_u8(out, (uint8_t)(a->indexed | a->xattrs << 1 | (a->hole_bytes != 0) << 2 | (a->security != 0) << 3 |
                              (a->origin != 0) << 4));
    buf_put_le16(out, (uint16_t)a->mode);
    buf_put_le32(out, a->uid);
    buf_put_le32(out, a->gid);
    buf_put_le32(out, a->links);
    buf_put_le64(out, a->size);
    buf_put_le64(out, a->version);
    buf_put_le64(out, a->base);
    buf_put_le64(out, (uint64_t)a->atime_ns);
    buf_put_le64(out, (uint64_t)a->mtime_ns);
    buf_put_le64(out, (uint64_t)a->ctime_ns);
    if (a->hole_bytes)
        buf_put_le64(out, a->hole_bytes);
    if (a->security)
        buf_put_le16(out, a->security);
    if (a->origin)
        buf_put_le64(out, a->origin);
}

static void attr_read(struct reader *r, struct kv_attr *a)
{
    a->type = (enum kv_type)read_between(r, KV_FILE, KV_LINK);
    uint8_t flags = read_between(r, 0, 31);
    a->indexed = flags & 1;
    a->xattrs = flags & 2;
    a->mode = read_le16(r);
    a->uid = read_le32(r);
    a->gid = read_le32(r);
    a->links = read_le32(r);
    a->size = read_le64(r);
    a->version = read_le64(r);
    a->base = read_le64(r);
    a->atime_ns = (int64_t)read_le64(r);
    a->mtime_ns = (int64_t)read_le64(r);
    a->ctime_ns = (int64_t)read_le64(r);
    a->hole_bytes = flags & 4 ? read_le64(r) : 0;
    a->security = flags & 8 ? read_le16(r) : 0;
    a->origin = flags & 16 ? read_le64(r) : 0;
    r->ok &= (!(flags & 4) || a->hole_bytes) && (!(flags & 8) || a->security) && (!(flags & 16) || a->origin);
}

void fact_put(struct buf *out, const struct fact *f)
{
    buf_put_u8(out, (uint8_t)f->kind);
    buf_put_le64(out, f->key);
    if (f->kind == FACT_ATTR)
        attr_put(out, &f->attr);
    if (f->kind == FACT_NAME || f->kind == FACT_PAGE)
        name_put(out, f->name);
    if (f->kind == FACT_NAME)
        buf_put_le64(out, f->ino);
    if (f->kind == FACT_VALUE || f->kind == FACT_ACL) {
        ASSERT(f->value.len <= VALUE_INLINE_BYTES);
        buf_put_le16(out, (uint16_t)f->value.len);
        buf_put(out, f->value);
    }
}

void fact_read(struct reader *r, struct fact *ret_f)
{
    *ret_f = (struct fact){.kind = (enum fact_kind)read_between(r, FACT_ATTR, FACT_ACL)};
    ret_f->key = read_le64(r);
    if (ret_f->kind == FACT_ATTR) {
        attr_read(r, &ret_f->attr);
        ret_f->attr.ino = ret_f->key;
    }
    if (ret_f->kind == FACT_NAME || ret_f->kind == FACT_PAGE)
        ret_f->name = name_read(r);
    if (ret_f->kind == FACT_NAME)
        ret_f->ino = read_le64(r);
    if (ret_f->kind == FACT_VALUE || ret_f->kind == FACT_ACL)
        ret_f->value = read_bytes(r, read_le16(r));
}

void facts_head_put(struct buf *out, const struct facts_head *h)
{
    buf_put_le64(out, h->gid);
    buf_put_le64(out, h->stream);
    buf_put_le64(out, h->number);
}

void facts_head_read(struct reader *r, struct facts_head *ret_h)
{
    ret_h->gid = read_le64(r);
    ret_h->stream = read_le64(r);
    ret_h->number = read_le64(r);
}

void read_recall_put(struct buf *out, const struct read_recall *recall)
{
    buf_put_u8(out, (uint8_t)recall->kind);
    if (recall->kind == RECALL_KEY || recall->kind == RECALL_NAME)
        buf_put_le64(out, recall->key);
    if (recall->kind == RECALL_NAME)
        name_put(out, recall->name);
    if (recall->kind == RECALL_SHARD)
        buf_put_le32(out, recall->shard);
}

void read_recall_read(struct reader *r, struct read_recall *ret_recall)
{
    enum recall_kind kind = (enum recall_kind)read_between(r, RECALL_KEY, RECALL_ALL);
    *ret_recall = (struct read_recall){.kind = kind};
    if (kind == RECALL_KEY || kind == RECALL_NAME)
        ret_recall->key = read_le64(r);
    if (kind == RECALL_NAME)
        ret_recall->name = name_read(r);
    if (kind == RECALL_SHARD)
        ret_recall->shard = read_le32(r);
}

void recalls_head_put(struct buf *out, const struct recalls_head *h)
{
    buf_put_le64(out, h->gid);
    buf_put_le64(out, h->stream);
    buf_put_le64(out, h->first);
}

void recalls_head_read(struct reader *r, struct recalls_head *ret_h)
{
    ret_h->gid = read_le64(r);
    ret_h->stream = read_le64(r);
    ret_h->first = read_le64(r);
}

void stream_renewal_put(struct buf *out, const struct stream_renewal *q)
{
    buf_put_le64(out, q->gid);
    buf_put_le64(out, q->stream);
    buf_put_le64(out, q->acked);
    buf_put_u8(out, q->flags);
}

bool stream_renewal_parse(struct bytes in, struct stream_renewal *ret_q)
{
    struct reader r = reader_of(in);
    ret_q->gid = read_le64(&r);
    ret_q->stream = read_le64(&r);
    ret_q->acked = read_le64(&r);
    ret_q->flags = read_between(&r, 0, STREAM_FLAGS_ALL);
    return reader_done(&r);
}
