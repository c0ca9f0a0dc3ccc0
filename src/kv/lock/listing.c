#include "kv/lock/listing.h"

static bool has_range(enum lock_entry_kind kind) { return kind != LOCK_ENTRY_OMITTED; }

void lock_entry_put(struct buf *out, const struct lock_entry *e)
{
    ASSERT(e->host.len <= LOCK_HOST_BYTES_MAX && e->path.len <= UINT32_MAX);
    buf_put_u8(out, (uint8_t)e->kind);
    buf_put_le32(out, e->shard);
    buf_put_le64(out, e->client);
    buf_put_u8(out, (uint8_t)e->host.len);
    buf_put(out, e->host);
    if (!has_range(e->kind)) {
        buf_put_le32(out, e->n_omitted);
        return;
    }
    buf_put_le32(out, (uint32_t)e->path.len);
    buf_put(out, e->path);
    buf_put_le64(out, e->ino);
    lock_range_put(out, e->range);
    buf_put_le32(out, e->pid);
    buf_put_le64(out, e->age_us);
}

bool lock_entry_next(struct reader *r, struct lock_entry *ret_e)
{
    if (!r->ok || r->rest.len == 0)
        return false;
    uint8_t kind = read_u8(r);
    r->ok &= kind <= LOCK_ENTRY_OWNED;
    *ret_e = (struct lock_entry){.kind = r->ok ? (enum lock_entry_kind)kind : LOCK_ENTRY_OMITTED};
    ret_e->shard = read_le32(r);
    ret_e->client = read_le64(r);
    ret_e->host = read_bytes(r, read_u8(r));
    if (!has_range(ret_e->kind)) {
        ret_e->n_omitted = read_le32(r);
        return r->ok;
    }
    ret_e->path = read_bytes(r, read_le32(r));
    ret_e->ino = read_le64(r);
    ret_e->range = lock_range_read(r);
    ret_e->pid = read_le32(r);
    ret_e->age_us = read_le64(r);
    return r->ok;
}

static void cursor_put(struct buf *out, const struct lock_cursor *c)
{
    buf_put_le64(out, c->token);
    buf_put_le32(out, c->entry);
}

static void cursor_read(struct reader *r, struct lock_cursor *c)
{
    c->token = read_le64(r);
    c->entry = read_le32(r);
}

void lock_list_request_put(struct buf *out, const struct lock_list_request *q)
{
    cursor_put(out, &q->from);
    buf_put_u8(out, q->hide_clients);
    buf_put(out, q->within_key);
}

bool lock_list_request_parse(uint32_t shard, struct bytes in, struct lock_list_request *ret_q)
{
    struct reader r = reader_of(in);
    ret_q->from.shard = shard;
    cursor_read(&r, &ret_q->from);
    ret_q->hide_clients = read_u8(&r);
    ret_q->within_key = r.rest;
    return r.ok && r.rest.len <= KEY_BYTES_MAX;
}

void lock_page_put(struct buf *out, const struct lock_page *page)
{
    buf_put_le32(out, (uint32_t)(page->shards.len / sizeof(uint32_t)));
    buf_put(out, page->shards);
    buf_put_u8(out, page->more);
    if (page->more) {
        buf_put_le32(out, page->next.shard);
        cursor_put(out, &page->next);
    }
    buf_put(out, page->entries);
}

bool lock_page_parse(struct bytes in, struct lock_page *ret_page)
{
    struct reader r = reader_of(in);
    *ret_page = (struct lock_page){0};
    ret_page->shards = read_bytes(&r, (size_t)read_le32(&r) * sizeof(uint32_t));
    ret_page->more = read_u8(&r);
    if (ret_page->more) {
        ret_page->next.shard = read_le32(&r);
        cursor_read(&r, &ret_page->next);
    }
    ret_page->entries = r.rest;
    return r.ok;
}

void lock_scan_init(struct lock_scan *s, uint32_t nshards)
{
    *s = (struct lock_scan){.nshards = nshards, .done = mem_zalloc(nshards * sizeof(bool))};
}

void lock_scan_release(struct lock_scan *s)
{
    mem_free(s->done);
    buf_release(&s->entries);
}

bool lock_scan_request(const struct lock_scan *s, uint32_t *ret_shard, struct buf *data)
{
    if (s->next.shard == s->nshards)
        return false;
    *ret_shard = s->next.shard;
    buf_clear(data);
    lock_list_request_put(data, &(struct lock_list_request){.from = s->next});
    return true;
}

/* A shard that moves during the scan can be in the pages of two groups. */
static bool take_entries(struct lock_scan *s, struct bytes entries)
{
    struct reader r = reader_of(entries);
    for (struct lock_entry e; lock_entry_next(&r, &e);)
        if (e.shard < s->nshards && !s->done[e.shard])
            lock_entry_put(&s->entries, &e);
    return r.ok;
}

static bool cursor_before(const struct lock_cursor *a, const struct lock_cursor *b)
{
    if (a->shard != b->shard)
        return a->shard < b->shard;
    return a->token != b->token ? a->token < b->token : a->entry < b->entry;
}

bool lock_scan_reply(struct lock_scan *s, struct bytes data)
{
    struct lock_page page;
    ASSERT(s->next.shard < s->nshards);
    if (!lock_page_parse(data, &page) || !take_entries(s, page.entries))
        return false;
    for (struct reader r = reader_of(page.shards); r.rest.len;) {
        uint32_t shard = read_le32(&r);
        if (shard >= s->nshards)
            return false;
        s->done[shard] = true;
    }
    if (page.more) {
        if (page.next.shard >= s->nshards || !cursor_before(&s->next, &page.next))
            return false;
        s->next = page.next;
        return true;
    }
    if (!s->done[s->next.shard])
        return false;
    s->next = (struct lock_cursor){0};
    while (s->next.shard < s->nshards && s->done[s->next.shard])
        s->next.shard++;
    return true;
}
