/* Prefetches the values of small files for programs that read many of them. A *batch* is a range of names in one
 * directory. It is piggybacked on a request that goes to the leader anyway, and comes back as facts, so the rules of
 * read leases apply to it unchanged. This file only decides how much to prefetch.
 *
 * Each name in a batch is charged to one of two budgets. Only programs' reads fill them, which bounds the waste:
 *
 *     credit       grows when a program reads a prefetched value, or misses several names in ascending order. It is
 *                  valid in all directories and also for listings, so a walk over a tree needs one request for each
 *                  directory.
 *     allowance    comes with the listing of a directory, and is usable once programs have missed at least 1% of its
 *                  names. It serves any order: `grep -r` reads a large directory by inode number, and a shell sorts by
 *                  its locale.
 *
 * Programs such as `git status` look many names up before they list the directory. After a few such misses, a KV_STAT
 * asks for the whole listing, which the leader adds only if the directory is small compared with the misses. */
#include "client/cache/cache_internal.h"

#define CREDIT_PER_HIT 8u
#define CREDIT_MAX (4 * READ_BATCH_FILES_MAX)
#define CREDIT_US 2000000u                          /* Credit expires after this time without growth. */
#define RUN_LENGTH 8u                               /* This many ascending misses earn as much as one hit. */
#define NAMES_PER_MISS 100u                         /* The allowance requires one miss per this many names, */
#define MISSES_MIN 2u                               /* and at least this many misses. */
#define ALLOWANCE_PER_NAME 2u                       /* Batches overlap if the order is random. */
#define NEEDLESS_NAMES_MAX 64u                      /* A batch stops at this many consecutive unneeded names. */
#define FILE_BYTES_MAX (VALUE_INLINE_BYTES + 1024u) /* The memory of a small file, with its name and attributes. */
#define CACHE_SHARE 4u                              /* A batch takes at most a quarter of the cache. */
#define NAMES_PER_LOOKUP 32u                        /* A lookup may bring this many names for each miss so far. */
#define STORM_PAUSE_US 600000000u

static bool is_small(const struct kv_attr *a) { return a->type != KV_DIR && a->size && a->size <= VALUE_INLINE_BYTES; }

/* ---- credit and allowance ---- */

static uint64_t credit_at(const struct batches *b, uint64_t now_us)
{
    return now_us - b->earned_us < CREDIT_US ? b->credit : 0;
}

static void earn(struct batches *b, uint64_t now_us)
{
    b->credit = MIN(credit_at(b, now_us) + CREDIT_PER_HIT, CREDIT_MAX);
    b->earned_us = now_us;
}

static void spend(struct batches *b, uint64_t n_names) { b->credit -= MIN(b->credit, n_names); }

void batches_note_hit(struct cache *k, struct cache_entry *e, uint64_t now_us)
{
    if (e->is_prefetched)
        earn(&k->batches, now_us);
    e->is_prefetched = false;
}

static void note_run(struct batches *b, uint64_t dir, struct bytes name, uint64_t now_us)
{
    bool ascends = dir == b->run_dir && bytes_cmp(name, buf_bytes(&b->run_name)) > 0;
    b->run_length = ascends ? b->run_length + 1 : 1;
    b->run_dir = dir;
    buf_set(&b->run_name, name);
    if (b->run_length % RUN_LENGTH == 0)
        earn(b, now_us);
}

void batches_note_listing(struct cached_dir *dir) { dir->allowance = ALLOWANCE_PER_NAME * HASH_COUNT(dir->names); }

static uint32_t usable_allowance(const struct cached_dir *dir)
{
    return dir->n_misses >= MAX(MISSES_MIN, HASH_COUNT(dir->names) / NAMES_PER_MISS) ? dir->allowance : 0;
}

static uint64_t batch_limit(const struct cache *k, uint64_t funds)
{
    return MIN(MIN(funds, READ_BATCH_FILES_MAX), k->options.bytes_max / CACHE_SHARE / FILE_BYTES_MAX);
}

/* ---- the range of a batch ---- */

struct reach { /* How far a batch extends from a name in one direction. */
    uint64_t n_names;
    struct bytes last; /* The farthest of these names, or the first name itself. */
};

static bool needs_batch(const struct cache *k, const struct name_node *node)
{
    const struct cache_entry *e = entry_find(k, CONTAINER_OF(node, cached_name, in_order)->ino);
    return !entry_is_leased(e) || (is_small(&e->attr) && !e->blocks);
}

/* Finds the farthest of the next `max` listed names that a batch should include. */
static struct reach reach_from(const struct cache *k, const struct cached_dir *dir, struct bytes name,
                               typeof(name_tree_after) *next, uint64_t max)
{
    struct reach reach = {.last = name};
    for (uint64_t n = 1; n <= MIN(max, reach.n_names + NEEDLESS_NAMES_MAX); n++) {
        const struct name_node *node = next(dir->order, name);
        if (!node)
            break;
        name = name_node_text(node);
        if (needs_batch(k, node))
            reach = (struct reach){n, name};
    }
    return reach;
}

/* Chooses up to `max` names around a missed one, preferably after it. */
static void choose_listed(const struct cache *k, const struct cached_dir *dir, struct bytes name, uint64_t max,
                          struct kv_request *copy)
{
    struct reach ahead = reach_from(k, dir, name, name_tree_after, max);
    struct reach behind = reach_from(k, dir, name, name_tree_before, max - MIN(max, ahead.n_names + 1));
    copy->batch_files = ahead.n_names;
    if (!behind.n_names)
        return;
    const struct name_node *before = name_tree_before(dir->order, behind.last);
    copy->list_after = before ? name_node_text(before) : BYTES_EMPTY;
    copy->batch_files += behind.n_names + 1;
}

static void add_siblings(struct cache *k, struct cache_ticket *t, uint64_t now_us, struct kv_request *copy)
{
    struct batches *b = &k->batches;
    uint64_t dir_ino;
    struct bytes name;
    if (!names_child(copy->key, &dir_ino, &name))
        return;
    const struct cache_entry *file = entry_find(k, cache_resolve(k, copy).ino);
    if (!entry_is_leased(file) || !is_small(&file->attr) || dir_ino == b->dir_in_flight)
        return;
    note_run(b, dir_ino, name, now_us);
    struct cache_entry *e = entry_find(k, dir_ino);
    struct cached_dir *listed = entry_is_leased(e) && entry_has_listed(e, name) ? &e->dir : NULL;
    if (listed)
        listed->n_misses++;
    uint32_t allowance = listed ? usable_allowance(listed) : 0;
    copy->batch_files = batch_limit(k, credit_at(b, now_us) + allowance);
    copy->list_after = name;
    if (listed)
        choose_listed(k, listed, name, copy->batch_files, copy);
    if (!copy->batch_files) {
        copy->list_after = BYTES_EMPTY;
        return;
    }
    uint32_t allowed = (uint32_t)MIN(allowance, copy->batch_files);
    if (listed)
        listed->allowance -= allowed;
    spend(b, copy->batch_files - allowed);
    t->batch_dir = b->dir_in_flight = dir_ino;
}

/* Asks for the listing of a name's directory at the 2nd, 8th and 32nd miss there. The listing also leases files that no
 * program here wants. If other mounts keep changing those files, the leader recalls all leases in the shard. After such
 * a recall, lookups ask for no listing for STORM_PAUSE_US. */
static void add_listing(struct cache *k, uint64_t now_us, struct kv_request *copy)
{
    const bool is_paused = k->batches.storm_us && now_us < k->batches.storm_us + STORM_PAUSE_US;
    uint64_t dir_ino;
    struct bytes name;
    struct cache_entry *e = names_child(copy->key, &dir_ino, &name) ? entry_find(k, dir_ino) : NULL;
    if (!entry_is_leased(e) || entry_name(e, name, &(uint64_t){0}) || is_paused)
        return;
    const uint32_t n = ++e->dir.n_lookups;
    if (n == 2 || n == 8 || n == 32)
        copy->batch_files = batch_limit(k, (uint64_t)n * NAMES_PER_LOOKUP);
}

void cache_add_batch(struct cache *k, struct cache_ticket *t, uint64_t now_us, struct kv_request *copy)
{
    if (!t->reads || t->was_sent)
        return;
    t->was_sent = true;
    if (copy->op == KV_LIST)
        copy->batch_files = batch_limit(k, credit_at(&k->batches, now_us));
    else if (copy->op == KV_GET && !copy->offset && !(copy->flags & KV_IF_VERSION))
        add_siblings(k, t, now_us, copy);
    else if (copy->op == KV_STAT && !(copy->flags & KV_IF_INO))
        add_listing(k, now_us, copy);
}

/* ---- the reply ---- */

/* A listing is charged only for the values that it returns, because it reads its names anyway. */
void batches_take_value(struct cache *k, const struct kv_request *q, struct cache_entry *e, struct bytes value)
{
    spend(&k->batches, q->op == KV_LIST);
    if (e->blocks || value.len != e->attr.size)
        return;
    pages_store(k, e, 0, value, false);
    e->is_prefetched = true;
    k->stats.prefetched++;
}

void batches_finish(struct cache *k, const struct cache_ticket *t)
{
    if (t->batch_dir == k->batches.dir_in_flight)
        k->batches.dir_in_flight = 0;
}
