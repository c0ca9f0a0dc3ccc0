/* Tells the groups which holds have ended (kv/hold.h).
 *
 * Only the leader gets a notice, but every replica has the holds. The client therefore repeats its notice until the
 * followers have let those holds lapse, so that a new leader does not delay the readers of finished files. */
#include "client/holds.h"

#include "base/mutant.h"
#include "client/engine.h"
#include "kv/hold.h"

#define REPEAT_US 100000u
#define NOTICE_TIMEOUT_US 2000000u
#define FOLLOWER_LAG_US 500000u /* A follower applies an entry, and so lets its hold lapse, later than the leader. */

struct open_hold {
    uint64_t number;
    UT_hash_handle hh;
    struct hold_group **groups; /* The groups to which it was sent. */
    unsigned n_groups, cap_groups;
};

/* A group whose replicas may have holds of this client. */
struct hold_group {
    uint64_t gid;
    UT_hash_handle hh;
    uint32_t shard;   /* A shard of the group, by which the notice is routed. */
    unsigned n_open;  /* The number of open holds that were sent to the group. */
    uint64_t used_us; /* When a request with a hold was last sent to the group, or ended there. */
    uint64_t notice;  /* The id of the notice in flight. 0: none. */
    uint64_t leader;  /* A hash of the address that has answered last. 0: none has. */
    bool has_news;    /* A hold has ended since the last notice was made. */
    struct timer repeat;
    struct hold_group *prev, *next; /* In `due_hold_groups`. Otherwise `prev` is NULL. */
};

static struct open_hold *hold_find(const struct client *c, uint64_t number)
{
    struct open_hold *h;
    HASH_FIND(hh, c->open_holds, &number, sizeof(number), h);
    return h;
}

static void hold_free(struct client *c, struct open_hold *h)
{
    HASH_DEL(c->open_holds, h);
    mem_free(h->groups);
    mem_free(h);
}

static struct hold_group *hold_group_find(const struct client *c, uint64_t gid)
{
    struct hold_group *g;
    HASH_FIND(hh, c->hold_groups, &gid, sizeof(gid), g);
    return g;
}

static struct hold_group *hold_group_of(struct client *c, uint64_t gid)
{
    struct hold_group *g = hold_group_find(c, gid);
    if (g)
        return g;
    g = mem_alloc(sizeof(*g));
    *g = (struct hold_group){.gid = gid, .repeat.owner = TIMER_HOLDS};
    HASH_ADD(hh, c->hold_groups, gid, sizeof(g->gid), g);
    timer_set(&c->timers, &g->repeat, c->now_us + REPEAT_US);
    return g;
}

static void hold_group_free(struct client *c, struct hold_group *g)
{
    timer_clear(&c->timers, &g->repeat);
    HASH_DEL(c->hold_groups, g);
    mem_free(g);
}

void holds_free(struct client *c)
{
    while (c->open_holds)
        hold_free(c, c->open_holds);
    while (c->hold_groups)
        hold_group_free(c, c->hold_groups);
}

/* ---- notices ---- */

/* Appends the data of a notice. If too many holds are open, the notice covers only the numbers below the first open
 * hold that does not fit. */
static void notice_put(const struct client *c, struct buf *data)
{
    const struct open_hold *h = c->open_holds; /* The table keeps the order of insertion, which is ascending. */
    buf_put_le64(data, 0);
    for (unsigned i = 0; h && i < HOLD_NOTICE_OPEN_MAX; i++, h = h->hh.next)
        buf_put_le64(data, h->number);
    le_write(data->data, h ? h->number : c->next_id + 1, 8);
}

/* Makes `g->shard` a shard of the group. Returns false if the group has none, and therefore no holds either. */
static bool choose_shard(const struct client *c, struct hold_group *g)
{
    for (uint32_t i = 0; i < c->view.nshards; i++, g->shard = (g->shard + 1) % c->view.nshards)
        if (c->view.shards[g->shard].holder == g->gid)
            return true;
    return false;
}

static void make_due(struct client *c, struct hold_group *g)
{
    timer_clear(&c->timers, &g->repeat);
    if (!g->prev)
        DL_APPEND(c->due_hold_groups, g);
}

void holds_timer(struct client *c, struct timer *t) { make_due(c, CONTAINER_OF(t, hold_group, repeat)); }

/* Stops the notices to a group if `is_over` and none of its holds is open. Otherwise schedules the next notice. */
static void schedule(struct client *c, struct hold_group *g, bool is_over)
{
    if (g->has_news)
        make_due(c, g);
    else if (is_over && !g->n_open)
        hold_group_free(c, g);
    else
        timer_set(&c->timers, &g->repeat, c->now_us + REPEAT_US);
}

static struct request *notice_new(struct client *c, struct hold_group *g)
{
    struct buf data = {0};
    notice_put(c, &data);
    const struct kv_request q = {.op = KV_HOLD_NOTICE, .shard = g->shard, .data = buf_bytes(&data)};
    struct request *r = request_new(c, &(struct client_request){CLIENT_KV, c->now_us + NOTICE_TIMEOUT_US, g, &q});
    buf_release(&data);
    r->purpose = PURPOSE_HOLD_NOTICE;
    g->notice = r->id;
    request_wake_at(c, r, UINT64_MAX);
    return r;
}

struct request *holds_next_notice(struct client *c)
{
    for (struct hold_group *g; (g = c->due_hold_groups);) {
        DL_DELETE(c->due_hold_groups, g);
        g->prev = NULL;
        g->has_news = false;
        if (choose_shard(c, g))
            return notice_new(c, g);
        schedule(c, g, true);
    }
    return NULL;
}

void holds_notice_ended(struct client *c, const struct request *r, enum rgkv_err err)
{
    struct hold_group *g = r->tag;
    const uint64_t leader = r->answered && r->link ? hash64(bytes_str(r->link->addr)) : g->leader;
    if (g->leader && leader != g->leader) /* After an election the followers restart the holds' timers. */
        g->used_us = c->now_us;
    g->leader = leader;
    bool have_lapsed = r->asked_us > g->used_us + HOLD_LAPSE_US + FOLLOWER_LAG_US || MUTANT(hold_notice_once);
    ASSERT(g->notice == r->id);
    g->notice = 0;
    schedule(c, g, have_lapsed && err != RGKV_UNREACHABLE);
}

bool holds_are_notifying(const struct client *c, uint64_t gid) { return hold_group_find(c, gid); }
void holds_resume_notices(struct client *c, uint64_t gid) { hold_group_of(c, gid)->used_us = c->now_us; }

/* ---- holds ---- */

uint64_t client_hold_begin(struct client *c)
{
    struct open_hold *h = mem_alloc(sizeof(*h));
    *h = (struct open_hold){.number = ++c->next_id};
    HASH_ADD(hh, c->open_holds, number, sizeof(h->number), h);
    return h->number;
}

static void note_shard(struct client *c, struct open_hold *h, uint32_t shard)
{
    const struct ctrl_shard *s = route_shard(c, shard);
    if (!s || !s->holder)
        return;
    struct hold_group *g = hold_group_of(c, s->holder);
    g->shard = shard;
    g->used_us = c->now_us;
    if (!h) /* The hold ended while its request was in flight. The repeated notices will end it at the group. */
        return;
    for (unsigned i = 0; i < h->n_groups; i++)
        if (h->groups[i] == g)
            return;
    ARRAY_RESERVE_ONE(h->groups, h->n_groups, h->cap_groups);
    h->groups[h->n_groups++] = g;
    g->n_open++;
}

void holds_note_request(struct client *c, const struct request *r)
{
    struct open_hold *h = hold_find(c, r->kv.hold);
    note_shard(c, h, r->kv.shard);
    if (r->kv.op == KV_RENAME)
        note_shard(c, h, names_shard(c, r->kv.key2));
}

void client_hold_end(struct client *c, uint64_t hold, uint64_t now_us)
{
    struct open_hold *h = hold_find(c, hold);
    if (!h)
        return;
    c->now_us = MAX(c->now_us, now_us);
    for (unsigned i = 0; i < h->n_groups; i++) {
        struct hold_group *g = h->groups[i];
        g->n_open--;
        g->has_news = true;
        if (!g->notice)
            make_due(c, g);
    }
    hold_free(c, h);
}
