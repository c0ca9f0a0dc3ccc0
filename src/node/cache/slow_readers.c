#include "node/cache/slow_readers.h"

#include "base/array.h"
#include "kv/cache/facts.h"

#define RECORDS_MAX (4 * LEASE_HOLDERS_MAX)

struct slow_reader {
    uint64_t client;
    uint64_t drained_us; /* The debt is 0 from this time on. */
    uint64_t blocked_until_us;
    uint64_t block_us;        /* Length of the last block. */
    struct read_recall scope; /* Of the last block: RECALL_SHARD or RECALL_ALL. */
};

static uint64_t time_to_drain_us(uint64_t debt_us) { return debt_us * SLOW_BLOCK_US_MIN / RECALL_DEBT_US_MAX; }

static struct slow_reader *find(const struct slow_readers *s, uint64_t client)
{
    unsigned at = ARRAY_SEARCH(s->all, s->n, client, client);
    return at < s->n && s->all[at].client == client ? &s->all[at] : NULL;
}

static bool was_blocked_lately(const struct slow_reader *r, uint64_t now_us)
{
    return now_us < r->blocked_until_us + r->block_us;
}

static void forget_settled(struct slow_readers *s, uint64_t now_us)
{
    unsigned kept = 0;
    for (unsigned i = 0; i < s->n; i++)
        if (now_us < s->all[i].drained_us || was_blocked_lately(&s->all[i], now_us))
            s->all[kept++] = s->all[i];
    s->n = kept;
}

/* NULL: there are too many. */
static struct slow_reader *add(struct slow_readers *s, uint64_t client, uint64_t now_us)
{
    forget_settled(s, now_us);
    if (s->n == RECORDS_MAX)
        return NULL;
    unsigned at = ARRAY_SEARCH(s->all, s->n, client, client);
    s->all = array_insert(s->all, &s->n, sizeof(*s->all), at);
    s->all[at].client = client;
    return &s->all[at];
}

void slow_readers_charge(struct slow_readers *s, uint64_t client, uint64_t opened_us, uint64_t now_us)
{
    if (now_us <= opened_us + RECALL_FREE_US)
        return;
    struct slow_reader *r = find(s, client);
    if (!r && !(r = add(s, client, now_us)))
        return;
    uint64_t charge_us = MIN(now_us - opened_us - RECALL_FREE_US, RECALL_CHARGE_US_MAX);
    r->drained_us = MIN(MAX(r->drained_us, now_us) + time_to_drain_us(charge_us), now_us + 2 * SLOW_BLOCK_US_MIN);
}

bool slow_readers_conflict(struct slow_readers *s, uint64_t client, uint32_t shard, uint64_t now_us,
                           struct read_recall *ret_recall)
{
    struct slow_reader *r = find(s, client);
    if (!r || r->drained_us < now_us + time_to_drain_us(RECALL_DEBT_US_MAX))
        return false;
    if (now_us < r->blocked_until_us) {
        r->scope = (struct read_recall){.kind = RECALL_ALL};
    } else {
        r->scope = (struct read_recall){.kind = RECALL_SHARD, .shard = shard};
        r->block_us = was_blocked_lately(r, now_us) ? MIN(2 * r->block_us, SLOW_BLOCK_US_MAX) : SLOW_BLOCK_US_MIN;
    }
    r->blocked_until_us = now_us + r->block_us;
    *ret_recall = r->scope;
    return true;
}

bool slow_readers_blocks(const struct slow_readers *s, uint64_t client, uint32_t shard, uint64_t now_us)
{
    const struct slow_reader *r = find(s, client);
    return r && now_us < r->blocked_until_us && (r->scope.kind == RECALL_ALL || r->scope.shard == shard);
}

void slow_readers_release(struct slow_readers *s)
{
    mem_free(s->all);
    *s = (struct slow_readers){0};
}
