#include "kv/lock/fence.h"

void fence_put(struct buf *out, const struct fence *f)
{
    buf_put_le64(out, f->client);
    buf_put_le64(out, f->root_epoch);
    buf_put_le64(out, f->file_token);
    buf_put(out, f->entries);
}

void fence_entry_put(struct buf *out, const struct fence_entry *e)
{
    buf_put_le32(out, e->shard);
    buf_put_le64(out, e->token);
    buf_put_le64(out, e->dir);
}

bool fence_parse(struct bytes in, struct fence *ret_f)
{
    struct reader r = reader_of(in);
    ret_f->client = read_le64(&r);
    ret_f->root_epoch = read_le64(&r);
    ret_f->file_token = read_le64(&r);
    ret_f->entries = r.rest;
    return in.len == 0 || (r.ok && in.len <= FENCE_BYTES_MAX && r.rest.len % FENCE_ENTRY_BYTES == 0);
}

bool fence_next(struct fence *f, struct fence_entry *ret_e)
{
    struct reader r = reader_of(f->entries);
    ret_e->shard = read_le32(&r);
    ret_e->token = read_le64(&r);
    ret_e->dir = read_le64(&r);
    f->entries = r.rest;
    return r.ok;
}

void fence_narrow(struct bytes in, uint32_t shard, struct buf *out)
{
    struct fence f;
    size_t before = out->len;
    bool valid = fence_parse(in, &f);
    ASSERT(valid);
    fence_put(out, &(struct fence){.client = f.client, .root_epoch = f.root_epoch, .file_token = f.file_token});
    for (struct fence_entry e; fence_next(&f, &e);)
        if (e.shard == shard)
            fence_entry_put(out, &e);
    if (out->len == before + FENCE_HEAD_BYTES && !f.root_epoch && !f.file_token)
        out->len = before;
}
