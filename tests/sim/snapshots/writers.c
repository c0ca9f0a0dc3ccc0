#include <stdio.h>

#include "tests/sim/snapshots/model.h"

#define PAUSE_US 600000u

void snapshots_submit(struct sim *s, enum actor actor, struct client_request request)
{
    struct sim_caller *c = s->snapshots->caller;
    c->ops[actor].busy = true;
    request.tag = &c->ops[actor];
    client_submit(c->client, &request, s->now_us);
}

void snapshots_later(struct sim *s, enum actor actor, uint64_t delay_us)
{
    s->snapshots->writers.due_us[actor] = s->now_us + delay_us;
    sim_at(s, delay_us, (struct sim_event){.kind = SIM_SNAPSHOTS, .replica = actor});
}

/* Consecutive files are at opposite ends of the shards, which are likely to be in different groups. */
static void choose_name(const struct sim *s, const char *prefix, unsigned i, char name[FILE_NAME_BYTES])
{
    uint32_t from_end = i / 2 % s->nshards, shard = i % 2 ? s->nshards - 1 - from_end : from_end;
    unsigned n = 0;
    do
        snprintf(name, FILE_NAME_BYTES, "%s%u_%u", prefix, i, n++);
    while (kv_key_shard(bytes_str(name), s->nshards) != shard);
}

void writers_begin(struct sim *s)
{
    struct writers *w = &s->snapshots->writers;
    for (unsigned i = 0; i < CHAIN_FILES; i++)
        choose_name(s, "chain", i, w->chain[i]);
    for (unsigned i = 0; i < MOVER_NAMES; i++)
        choose_name(s, "mover", i, w->mover[i]);
    writers_hurry(s, 0);
}

void writers_hurry(struct sim *s, unsigned changes)
{
    s->snapshots->writers.hurried = changes;
    snapshots_later(s, ACTOR_CHAIN, 1);
    snapshots_later(s, ACTOR_MOVER, 1);
}

void writers_step(struct sim *s, enum actor actor)
{
    struct writers *w = &s->snapshots->writers;
    uint64_t next = w->acknowledged + 1;
    struct kv_request q = {.op = KV_PUT, .mode = 0644, .data = bytes_of(&next, sizeof(next))};
    if (w->in_doubt)
        return;
    q.key = bytes_str(actor == ACTOR_CHAIN ? w->chain[next % CHAIN_FILES] : w->mover[w->mover_at]);
    if (actor == ACTOR_CHAIN)
        w->chain_sent_us = s->now_us;
    else if (w->mover_exists)
        q = (struct kv_request){.op = KV_RENAME, .key = q.key, .key2 = bytes_str(w->mover[!w->mover_at])};
    snapshots_submit(s, actor, (struct client_request){.kind = CLIENT_KV, .kv = &q});
}

void writers_done(struct sim *s, enum actor actor, const struct client_effect *e)
{
    struct writers *w = &s->snapshots->writers;
    w->in_doubt |= e->err == RGKV_UNKNOWN;
    if (!e->err && actor == ACTOR_CHAIN) {
        w->acknowledged++;
        w->longest_us = MAX(w->longest_us, s->now_us - w->chain_sent_us);
    } else if (!e->err) {
        w->mover_at ^= w->mover_exists;
        w->mover_exists = true;
    }
    bool hurried = w->hurried && !e->err;
    w->hurried -= hurried;
    snapshots_later(s, actor, hurried ? 1 : 1 + prng_below(&s->streams.snapshots, PAUSE_US));
}

/* A schedule may begin before the mover's file is made. The barrier of the file's first shard decides that. */
static bool is_older_than_mover(const struct sim *s, uint64_t id)
{
    uint32_t shard = kv_key_shard(bytes_str(s->snapshots->writers.mover[0]), s->nshards);
    const struct shard_copy *copy = copies_find(s, id, shard);
    return copy && !copy->mover_existed;
}

void writers_check(struct sim *s, const struct fs_snapshot *snapshot, const struct writers_seen *seen,
                   uint64_t acknowledged)
{
    unsigned long long newest = 0;
    if (s->snapshots->writers.in_doubt)
        return;
    for (unsigned i = 0; i < CHAIN_FILES; i++)
        newest = MAX(newest, seen->chain[i]);
    for (unsigned long long n = newest; n && n + CHAIN_FILES > newest; n--)
        if (seen->chain[n % CHAIN_FILES] != n)
            sim_fail(s, "snapshot %s has write %llu, and lacks write %llu, which was acknowledged before that began",
                     snapshot->name, newest, n);
    if (newest < acknowledged)
        sim_fail(s, "snapshot %s lacks write %llu, which was acknowledged before the take began", snapshot->name,
                 (unsigned long long)acknowledged);
    if (!seen->mover_names && !is_older_than_mover(s, snapshot->id))
        sim_fail(s, "snapshot %s has neither name of a file that is renamed between shards", snapshot->name);
}
