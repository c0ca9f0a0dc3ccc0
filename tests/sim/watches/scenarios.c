/* Runs the mount of watches.h on only a few files, so that each of its watches gets events. */
#include <stdio.h>

#include "tests/sim/bed.h"
#include "tests/sim/watches/watches.h"

#define DIRS 2u
#define FILES 2u /* In each directory. */
#define MOVES 6u
#define PUTS_PER_MOVE 100u

static void change(struct sim *s, enum kv_op op, const char *path)
{
    struct kv_request q = {.op = op, .key = bytes_str(path), .mode = 0755};
    check(s, !bed_request(s, 1, &q), "a change succeeds");
}

static void put_any_file(struct sim *s)
{
    char path[32];
    unsigned dir = draw(s, DIRS), file = draw(s, FILES);
    snprintf(path, sizeof(path), "top/d%u/f%u", dir, file);
    change(s, KV_PUT, path);
}

/* Makes the shard large enough to move in many pieces, so that files change while the shard is copied. */
static void add_ballast(struct sim *s)
{
    static const uint8_t value[1000];
    char path[32];
    for (unsigned i = 0; i < 10; i++) {
        snprintf(path, sizeof(path), "top/ballast%u", i);
        struct kv_request q = {.op = KV_PUT, .key = bytes_str(path), .data = bytes_of(value, sizeof(value))};
        check(s, !bed_request(s, 1, &q), "the ballast is stored");
    }
}

/* Frames have very different delays, so a watch event that is sent too early can overtake the recall of a lease. */
static void files_change_during_moves(struct sim *s)
{
    s->watches = watches_new(s);
    small_pieces(s);
    join(s, GIDS(BED_FIRST_GROUP, BED_FIRST_GROUP + 1));
    settled(s);
    pass(s, 2000);
    change(s, KV_MKDIR, "top");
    change(s, KV_MKDIR, "top/d0");
    change(s, KV_MKDIR, "top/d1");
    add_ballast(s);
    s->groups[0].first = 3; /* The mount's outages cut it off from these machines. */
    s->groups[0].n = 6;
    s->n_groups = 1;
    s->network.delay_max_us = 20000;
    s->faults_on = true; /* Lets the workload freeze, cut off and upgrade the mount, and change its credential. */
    watches_begin(s);
    for (unsigned round = 0; round < MOVES && !s->failed; round++) {
        move(s, kv_key_shard(bytes_str("top"), s->nshards), BED_FIRST_GROUP + round % 2);
        for (unsigned i = 0; i < PUTS_PER_MOVE; i++)
            put_any_file(s);
    }
    s->faults_on = false;
    settled(s);
    watches_finish(s);
    check(s, s->counts.watch_events, "the watches have had events");
}

const struct scenario scenarios_watches[] = {
    {"G1", "Watches get each change once while their shard moves", 9, -1, SCRIPT(files_change_during_moves),
     .caches = true, .extra_s = 100},
    {0},
};
