#include "fuse/shared/open/pin.h"

#include "fuse/shared/open/read_rule.h"

void pin_release(struct pin *p)
{
    buf_release(&p->head);
    memset(p, 0, sizeof *p);
}

void pin_drop(struct pin *p)
{
    p->set = p->served = p->renew = p->outdated = false;
    p->ended = p->awaits_end = p->end_seen = p->end_maybe_seen = false;
    p->since_us = 0;
    buf_release(&p->head);
}

bool pin_rests(const struct pin *p, uint64_t now_us)
{
    return (!p->served || (p->next >= p->size && !p->awaits_end)) && now_us - p->used_us > PIN_REST_US;
}

bool pin_is_fresh(const struct pin *p, uint64_t now_us) { return p->since_us && now_us - p->since_us <= PIN_FRESH_US; }

bool pin_replaced(const struct pin *p, const struct lineage *l, const struct kv_attr *a)
{
    if (a->version > p->version)
        return p->size && lineage_base(l, kv_attr_origin(a)) > p->version;
    return lineage_base(l, p->origin) > a->version;
}

bool pin_lags(const struct pin *p, const struct kv_attr *a, uint64_t end)
{
    return a->base > p->version || (a->size > p->size && end > p->size);
}

unsigned pin_facts(const struct pin *p, uint64_t offset, uint64_t now_us)
{
    bool goes_on = offset == p->next, fresh = pin_is_fresh(p, now_us);
    if (!p->set)
        return READ_UNPINNED;
    return (p->renew ? READ_RENEWED : 0) | (fresh ? READ_JUST_SHOWN : 0) | (offset ? 0 : READ_AT_START) |
           (p->may_write ? READ_MAY_WRITE : 0) | (p->served ? 0 : READ_NOTHING_READ) | (goes_on ? 0 : READ_SEEKS) |
           (offset >= p->size ? READ_AT_END : 0) | (p->end_seen ? READ_END_SEEN : 0);
}

struct kv_range pin_range(uint64_t offset, uint32_t size)
{
    if (offset >= VALUE_INLINE_BYTES)
        return (struct kv_range){offset, size};
    uint64_t end = MAX(offset + size, 2 * VALUE_INLINE_BYTES);
    return end <= DATA_BYTES_MAX ? (struct kv_range){0, (uint32_t)end} : (struct kv_range){offset, size};
}

bool pin_cached(const struct pin *p, uint64_t offset, uint32_t size, struct bytes *ret_data)
{
    uint64_t len = offset < p->size ? MIN(size, p->size - offset) : 0;
    if (len && offset + len > p->head.len)
        return false;
    *ret_data = len ? bytes_of(p->head.data + offset, len) : BYTES_EMPTY;
    return true;
}

static void describe(struct pin *p, const struct kv_attr *a)
{
    p->set = true;
    p->version = a->version;
    p->origin = kv_attr_origin(a);
    p->size = a->size;
    p->head_is_cache = a->size > VALUE_INLINE_BYTES;
    p->hole_bytes = a->hole_bytes;
    p->mtime_ns = a->mtime_ns;
    p->ctime_ns = a->ctime_ns;
}

static void add_to_head(struct pin *p, uint64_t offset, struct bytes data)
{
    if (offset > p->head.len || p->head.len - offset >= data.len)
        return;
    data = bytes_from(data, p->head.len - offset);
    buf_put(&p->head, bytes_first(data, MIN(data.len, PIN_HEAD_BYTES_MAX - p->head.len)));
}

void pin_take(struct pin *p, const struct kv_attr *a, uint64_t offset, struct bytes data, uint64_t since_us)
{
    pin_drop(p);
    describe(p, a);
    p->since_us = since_us;
    p->used_us = MAX(p->used_us, since_us);
    add_to_head(p, offset, data);
}

void pin_continue(struct pin *p, const struct kv_attr *a, uint64_t offset, struct bytes data)
{
    if (a->base > p->version)
        buf_release(&p->head); /* the value was changed in place */
    p->renew = false;
    describe(p, a);
    add_to_head(p, offset, data);
}

void pin_gave(struct pin *p, uint64_t offset, size_t len, enum answer copies)
{
    if (len || offset != p->next)
        p->end_seen = p->end_maybe_seen = false;
    if (!len) {
        p->end_seen |= !believe(p->end_maybe_seen ? CALLER_COPIES_AT_LATER_END : CALLER_COPIES_AT_FIRST_END, copies);
        p->end_maybe_seen |= copies == ANSWER_UNKNOWN;
    }
    p->since_us = 0;
    p->next = offset + len;
    p->served |= len > 0;
    p->ended = !len;
}
