/* The value of a part's row, little-endian:
 *
 *     u8 state, le64 client, seq, session floor, within, now, u8 error, le32 line, shard
 *     le16 count, and of each participant le32 shard
 *     le16 count, and of each reservation u8 use, le64 name, parent, ino
 *     le32 length and the fence, then the transaction */
#include "kv/txn/parts.h"

#include "base/mutant.h"

#define ID_KEY_BYTES (3u + 2u + 8u)

static void part_free(struct txn_part *p)
{
    mem_free((void *)(uintptr_t)p->head.participants);
    mem_free(p->reserved.all);
    buf_release(&p->fence);
    buf_release(&p->txn);
    mem_free(p);
}

/* ---- rows ---- */

static void part_encode(const struct txn_part *p, struct buf *out)
{
    const uint64_t numbers[] = {p->head.client, p->head.seq, p->session_floor, p->within, (uint64_t)p->now_ns};
    buf_put_u8(out, (uint8_t)p->head.state);
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
        buf_put_le64(out, numbers[i]);
    buf_put_u8(out, (uint8_t)p->result.err);
    buf_put_le32(out, p->result.line);
    buf_put_le32(out, p->result.shard);
    buf_put_le16(out, (uint16_t)p->head.n_participants);
    for (unsigned i = 0; i < p->head.n_participants; i++)
        buf_put_le32(out, p->head.participants[i]);
    buf_put_le16(out, (uint16_t)p->reserved.n);
    for (unsigned i = 0; i < p->reserved.n; i++) {
        const struct reservation *r = &p->reserved.all[i];
        buf_put_u8(out, (uint8_t)r->use);
        buf_put_le64(out, r->name);
        buf_put_le64(out, r->parent);
        buf_put_le64(out, r->ino);
    }
    buf_put_le32(out, (uint32_t)p->fence.len);
    buf_put(out, buf_bytes(&p->fence));
    buf_put(out, buf_bytes(&p->txn));
}

static void participants_read(struct reader *r, uint32_t nshards, struct kv_txn *head)
{
    uint32_t *shards = mem_alloc(TXN_LINES_MAX * sizeof(*shards));
    head->participants = shards;
    head->n_participants = read_le16(r);
    r->ok &= head->n_participants <= TXN_LINES_MAX;
    for (unsigned i = 0; r->ok && i < head->n_participants; i++) {
        shards[i] = read_le32(r);
        r->ok &= shards[i] < nshards && shards[i] != head->shard;
    }
}

static void reservations_read(struct reader *r, struct reservations *set)
{
    for (unsigned n = read_le16(r); r->ok && n; n--) {
        ARRAY_RESERVE_ONE(set->all, set->n, set->room);
        struct reservation *one = &set->all[set->n++];
        one->use = read_u8(r);
        one->name = read_le64(r);
        one->parent = read_le64(r);
        one->ino = read_le64(r);
        r->ok &= one->use >= RESERVED_TO_CHECK && one->use <= RESERVED_AS_PARENT;
    }
}

static bool state_fits(const struct txn_part *p)
{
    struct txn t;
    enum txn_state state = p->head.state;
    if ((state == TXN_PREPARED) == (p->head.shard == p->head.id.coordinator) || p->result.err >= RGKV_ERR_COUNT)
        return false;
    if (state == TXN_OPEN || state == TXN_PREPARED)
        return txn_parse(buf_bytes(&p->txn), &t);
    return state == (p->result.err ? TXN_ABORTED : TXN_COMMITTED);
}

/* NULL: the row is malformed. */
static struct txn_part *part_decode(uint32_t nshards, struct bytes key, struct bytes value)
{
    struct txn_part *p = mem_zalloc(sizeof(*p));
    struct reader name = reader_of(key), r = reader_of(value);
    p->head.shard = read_be16(&name);
    read_u8(&name);
    p->head.id.coordinator = read_be16(&name);
    p->head.id.number = read_be64(&name);
    p->head.state = read_u8(&r);
    p->head.client = read_le64(&r);
    p->head.seq = read_le64(&r);
    p->session_floor = read_le64(&r);
    p->within = read_le64(&r);
    p->now_ns = (int64_t)read_le64(&r);
    p->result.err = read_u8(&r);
    p->result.line = read_le32(&r);
    p->result.shard = read_le32(&r);
    participants_read(&r, nshards, &p->head);
    reservations_read(&r, &p->reserved);
    buf_put(&p->fence, read_bytes(&r, read_le32(&r)));
    buf_put(&p->txn, r.rest);
    if (r.ok && key.len == ID_KEY_BYTES && p->head.id.coordinator < nshards && state_fits(p))
        return p;
    part_free(p);
    return NULL;
}

bool txn_row_valid(uint32_t nshards, struct bytes key, struct bytes value)
{
    if (key.data[2] == ROW_TXN_OUTCOME)
        return key.len == ID_KEY_BYTES ? !value.len : key.len == 3 + 2 && value.len == sizeof(uint64_t);
    struct txn_part *p = part_decode(nshards, key, value);
    if (!p)
        return false;
    part_free(p);
    return true;
}

static struct rowkey part_row(const struct txn_part *p)
{
    return row_txn(p->head.shard, p->head.id.coordinator, p->head.id.number);
}

static void part_store(struct kv *k, const struct txn_part *p)
{
    buf_clear(&k->row);
    part_encode(p, &k->row);
    memcpy(row_put(k, part_row(p), k->row.len), k->row.data, k->row.len);
}

/* ---- the list ---- */

struct txn_parts *txn_parts_new(uint32_t nshards)
{
    return mem_zalloc(sizeof(struct txn_parts) + nshards * sizeof(unsigned));
}

static void list_add(struct txn_parts *all, struct txn_part *p)
{
    ARRAY_RESERVE_ONE(all->all, all->n, all->room); /* NOLINT(bugprone-sizeof-expression): an array of pointers */
    all->all[all->n++] = p;
    all->n_in_shard[p->head.shard]++;
}

static void list_remove(struct txn_parts *all, unsigned at)
{
    all->n_in_shard[all->all[at]->head.shard]--;
    part_free(all->all[at]);
    all->all[at] = all->all[--all->n];
}

void txn_parts_free(struct txn_parts *all)
{
    for (unsigned i = 0; i < all->n; i++)
        part_free(all->all[i]);
    mem_free(all->all);
    mem_free(all);
}

void txn_parts_forget_shard(struct txn_parts *all, uint32_t shard)
{
    for (unsigned i = all->n; i > 0 && all->n_in_shard[shard]; i--)
        if (all->all[i - 1]->head.shard == shard)
            list_remove(all, i - 1);
}

void txn_parts_load(struct kv *k, uint32_t shard, struct scan *s)
{
    struct rowkey from = row_kind(shard, ROW_TXN), to = rowkey_end(from);
    txn_parts_forget_shard(k->txns, shard);
    scan_seek(s, rowkey_bytes(&from), rowkey_bytes(&to));
    while (scan_next(s)) {
        struct txn_part *p = part_decode(k->nshards, s->key, s->value);
        if (p)
            list_add(k->txns, p);
        else
            k->rows.err = RGKV_DAMAGED;
    }
}

struct txn_part *txn_part_next(const struct kv *k, uint32_t shard, unsigned *cursor)
{
    while (k->txns->n_in_shard[shard] && *cursor < k->txns->n) {
        struct txn_part *p = k->txns->all[(*cursor)++];
        if (p->head.shard == shard)
            return p;
    }
    return NULL;
}

struct txn_part *txn_part_find(const struct kv *k, uint32_t shard, struct txn_id id)
{
    unsigned cursor = 0;
    for (struct txn_part *p; (p = txn_part_next(k, shard, &cursor));)
        if (p->head.id.coordinator == id.coordinator && p->head.id.number == id.number)
            return p;
    return NULL;
}

const struct kv_txn *kv_txn_at(const struct kv *k, unsigned i)
{
    return i < k->txns->n ? &k->txns->all[i]->head : NULL;
}

/* ---- one part ---- */

struct kv_request txn_part_request(const struct txn_part *p)
{
    return (struct kv_request){.op = KV_TXN,
                               .client = p->head.client,
                               .seq = p->head.seq,
                               .floor = p->session_floor,
                               .shard = p->head.shard,
                               .data = buf_bytes(&p->txn),
                               .fence = buf_bytes(&p->fence),
                               .within = p->within,
                               .now_ns = p->now_ns};
}

static void participants_find(struct bytes txn, struct kv_txn *head)
{
    uint32_t *shards = mem_alloc(TXN_LINES_MAX * sizeof(*shards));
    struct txn t = txn_of(txn);
    for (struct txn_line l; txn_next(&t.lines, &l);) {
        bool known = l.shard == head->shard;
        for (unsigned i = 0; i < head->n_participants; i++)
            known |= shards[i] == l.shard;
        if (!known)
            shards[head->n_participants++] = l.shard;
    }
    head->participants = shards;
}

void txn_part_add(struct kv *k, const struct kv_request *q, struct txn_id id, struct txn_result vote,
                  struct reservations *reserved)
{
    struct txn_part *p = mem_zalloc(sizeof(*p));
    p->head = (struct kv_txn){.shard = q->shard, .id = id, .state = TXN_PREPARED, .client = q->client, .seq = q->seq};
    p->reserved = *reserved;
    *reserved = (struct reservations){0};
    p->within = q->within;
    p->now_ns = q->now_ns;
    p->result = vote;
    buf_put(&p->txn, q->data);
    if (q->shard == id.coordinator) {
        p->head.state = TXN_OPEN;
        p->session_floor = dedup_floor(k, q); /* The session may have expired when the result is recorded. */
        buf_put(&p->fence, q->fence);
        participants_find(q->data, &p->head);
    }
    list_add(k->txns, p);
    if (!MUTANT(txn_rowstay) || p->head.state != TXN_PREPARED)
        part_store(k, p);
}

void txn_part_decide(struct kv *k, struct txn_part *p, const struct txn_result *result)
{
    p->head.state = result->err ? TXN_ABORTED : TXN_COMMITTED;
    p->result = *result;
    p->reserved.n = 0;
    buf_release(&p->fence);
    buf_release(&p->txn);
    part_store(k, p);
}

void txn_part_remove(struct kv *k, struct txn_part *p)
{
    unsigned at = 0;
    while (k->txns->all[at] != p)
        at++;
    row_delete(k, part_row(p));
    list_remove(k->txns, at);
}
