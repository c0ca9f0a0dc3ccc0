#include "node/lock/lock_list.h"

#include "kv/lock/listing.h"
#include "node/core/list_guard.h"
#include "node/internal.h"

#define PAGE_STEPS_MAX 512u /* Sessions and locks that one page looks at. Each lock may need rows. */
/* A path has the client's key for its directory, and the rest. */
#define LOCK_ENTRY_BYTES_MAX (sizeof(struct lock_entry) + LOCK_HOST_BYTES_MAX + 2 * (size_t)KEY_BYTES_MAX + 1)
static_assert(sizeof(struct lock_page) + NSHARDS_MAX * sizeof(uint32_t) + LIST_BYTES_MAX + 2 * LOCK_ENTRY_BYTES_MAX <=
                  DATA_BYTES_MAX,
              "a full page and the entries of its last step fit into a reply");

struct page { /* One that is being made. */
    const struct node *node;
    const struct replica *replica;
    uint64_t client, within;
    struct lock_list_request request;
    struct buf *misses;
    struct lock_cursor next;
    unsigned steps;
    bool lists_files; /* KV_LIFETIMES */
    bool full;
    enum rgkv_err err; /* PENDING, or the disk's error. The page goes on, so that one prefetch gets many rows. */
    struct buf shards, entries, path;
};

/* False: the page ends here. */
static bool take_step(struct page *p)
{
    p->full |= p->steps++ >= PAGE_STEPS_MAX || p->entries.len >= LIST_BYTES_MAX;
    return !p->full;
}

/* False: the client must not see the file. */
static bool find_path(struct page *p, const struct lock_session *s, uint64_t ino)
{
    struct kv *kv = p->replica->kv;
    buf_clear(&p->path);
    if (p->within && p->request.within_key.len) {
        buf_put(&p->path, p->request.within_key);
        buf_put_u8(&p->path, '/');
    }
    enum rgkv_err err = kv_lock_path(kv, s->shard, ino, p->within, &p->path, p->misses);
    if (err == RGKV_NOT_FOUND) {
        buf_clear(&p->path);
        return !p->within;
    }
    if (err && (!p->err || p->err == RGKV_PENDING))
        p->err = err;
    return !err && (p->within || list_guard_show_key(&p->path, kv_nshards(kv)));
}

static void put_entry(struct page *p, const struct lock_session *s, struct lock_entry e)
{
    if (e.kind != LOCK_ENTRY_OMITTED && !find_path(p, s, e.ino))
        return;
    e.shard = s->shard;
    e.client = p->request.hide_clients && s->client != p->client ? 0 : s->client;
    e.host = s->host;
    e.path = buf_bytes(&p->path);
    lock_entry_put(&p->entries, &e);
}

static bool has_claim(const struct lock_session *s, uint64_t ino)
{
    const struct lock_claim *claim = ino ? kv_lock_claim_after(s, ino - 1) : NULL;
    return claim && claim->ino == ino;
}

static void list_reports(struct page *p, const struct lock_session *s, const struct lease_report *report)
{
    size_t count = report->locks.len / LOCK_REPORT_BYTES;
    for (; p->next.entry < count && take_step(p); p->next.entry++) {
        struct lock_report lock;
        struct reader in = reader_of(bytes_from(buf_bytes(&report->locks), (size_t)p->next.entry * LOCK_REPORT_BYTES));
        lock_report_read(&in, &lock);
        if (!has_claim(s, lock.ino))
            continue;
        put_entry(p, s,
                  (struct lock_entry){.kind = lock.waiting ? LOCK_ENTRY_WAITING : LOCK_ENTRY_HELD,
                                      .ino = lock.ino,
                                      .range = lock.range,
                                      .pid = lock.pid,
                                      .age_us = lock.age_us + (p->node->now_us - report->received_us)});
    }
    /* The omitted locks may be anywhere in the session's directory. */
    if (!p->full && report->n_omitted && (!p->within || p->within == s->dir))
        put_entry(p, s, (struct lock_entry){.kind = LOCK_ENTRY_OMITTED, .n_omitted = report->n_omitted});
}

/* LOCK_MAPPING is not listed, because no program has locked it. */
static unsigned count_listed(const struct range_set *holdings) { return holdings->n - range_set_has_mapping(holdings); }

static struct lock_range span_of(const struct range_set *holdings)
{
    unsigned n = count_listed(holdings);
    struct lock_range span = {holdings->ranges[0].first, holdings->ranges[n - 1].last, LOCK_SHARED};
    for (unsigned i = 0; i < n; i++)
        span.type = MAX(span.type, holdings->ranges[i].type);
    return span;
}

static void list_holdings(struct page *p, const struct lock_session *s)
{
    const struct lock_claim *claim = kv_lock_claim_after(s, 0);
    for (uint32_t i = 0; claim && i < p->next.entry; i++)
        claim = kv_lock_claim_after(s, claim->ino);
    for (; claim && take_step(p); p->next.entry++, claim = kv_lock_claim_after(s, claim->ino))
        if (count_listed(&claim->holdings))
            put_entry(p, s,
                      (struct lock_entry){.kind = LOCK_ENTRY_HOLDINGS,
                                          .ino = claim->ino,
                                          .range = span_of(&claim->holdings)});
}

static void list_files(struct page *p, const struct lock_session *s)
{
    const struct kv *kv = p->replica->kv;
    uint64_t ino = p->lists_files ? kv_owned_file_after(kv, s, 0) : 0;
    for (uint32_t i = 0; ino && i < p->next.entry; i++)
        ino = kv_owned_file_after(kv, s, ino);
    for (; ino && take_step(p); p->next.entry++, ino = kv_owned_file_after(kv, s, ino))
        put_entry(p, s,
                  (struct lock_entry){.kind = LOCK_ENTRY_OWNED, .ino = ino, .range = lock_everything(LOCK_EXCLUSIVE)});
}

static void list_shard(struct page *p)
{
    const struct replica *r = p->replica;
    const struct lock_session *s = kv_lock_session_after(r->kv, p->next.shard, p->next.token ? p->next.token - 1 : 0);
    for (; s && !p->full; s = kv_lock_session_after(r->kv, s->shard, s->token)) {
        if (s->token != p->next.token)
            p->next = (struct lock_cursor){.shard = s->shard, .token = s->token};
        if (!take_step(p))
            return;
        const struct lease *lease = leases_find(&r->leases, s->shard, s->token);
        if (s->dir == LOCK_OWNER)
            list_files(p, s);
        else if (lease && lease->report.known)
            list_reports(p, s, &lease->report);
        else
            list_holdings(p, s);
    }
}

static void list_shards(struct page *p)
{
    uint32_t nshards = kv_nshards(p->replica->kv);
    for (p->next = p->request.from; p->next.shard < nshards;
         p->next = (struct lock_cursor){.shard = p->next.shard + 1}) {
        if (!replica_serves_shard(p->replica, p->next.shard))
            continue;
        if (!p->within || kv_ino_shard(p->within, nshards) == p->next.shard)
            list_shard(p);
        if (p->full)
            return;
        buf_put_le32(&p->shards, p->next.shard);
    }
}

enum rgkv_err lock_list_read(struct node *n, struct replica *r, const struct kv_request *q, struct kv_reply *ret_reply,
                             struct buf *misses)
{
    struct page p = {.node = n,
                     .replica = r,
                     .client = q->client,
                     .within = q->within,
                     .misses = misses,
                     .lists_files = q->flags & KV_LIFETIMES};
    struct kv_reply reply; /* The reply to KV_TIME says whether the group serves the shard. */
    enum rgkv_err err = kv_read(r->kv, &(struct kv_request){.op = KV_TIME, .shard = q->shard}, &n->scratch, &reply);
    if (err)
        return err;
    if (!reply.err && !lock_list_request_parse(q->shard, q->data, &p.request))
        reply.err = RGKV_INVALID;
    if (!reply.err)
        list_shards(&p);
    if (!reply.err && !p.err) {
        struct lock_page page = {buf_bytes(&p.shards), p.full, p.next, buf_bytes(&p.entries)};
        lock_page_put(&n->scratch, &page);
        reply.data = buf_bytes(&n->scratch);
    }
    if (!p.err)
        *ret_reply = reply;
    buf_release(&p.shards);
    buf_release(&p.entries);
    buf_release(&p.path);
    return p.err;
}
