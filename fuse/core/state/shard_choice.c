#include "fuse/core/state/shard_choice.h"

#include <inttypes.h>
#include <stdio.h>

#include "rows/key.h"

#define ROOM_RATIO_MAX 8u /* A group is passed over if another group has so many times its room. */
/* Volumes that are made in advance are often meant for other machines. So a local group with so many unused volumes is
 * no longer preferred. */
#define UNUSED_VOLUMES_MAX 2u

struct group_load {
    struct group_room room;
    unsigned volumes, unused_volumes;
};

/* The first criterion in which two shards differ decides, and the lower value wins. */
enum criterion {
    BY_FILL,
    BY_ROOM,
    BY_EMPTINESS,
    BY_MOVE,
    BY_LOCALITY,
    BY_UNUSED,
    BY_VOLUMES,
    BY_NEIGHBOURS,
    BY_LOT,
    CRITERIA
};

struct rank {
    uint64_t by[CRITERIA];
};

bool shard_home_lacks_room(const struct shard_question *q)
{
    const struct ctrl_group *g = ctrl_view_group(q->view, q->view->shards[q->home].holder);
    enum group_fill fill = g ? space_of_group(q->disks, g->n, g->gid).fill : FILL_UNKNOWN;
    return fill == FILL_FULL || fill == FILL_NEARLY_FULL;
}

static struct shard_use use_of(const struct shard_question *q, uint32_t shard)
{
    return q->uses ? q->uses[shard] : (struct shard_use){.is_listed = true};
}

/* `loads` is indexed like the view's groups. NULL: the shard cannot take a directory. */
static struct group_load *load_of(const struct shard_question *q, struct group_load *loads, uint32_t shard)
{
    const struct ctrl_group *g = ctrl_view_group(q->view, q->view->shards[shard].holder);
    bool has_refused = q->home_has_refused && q->view->shards[shard].holder == q->view->shards[q->home].holder;
    struct group_load *load = g && !has_refused && use_of(q, shard).is_listed ? &loads[g - q->view->groups] : NULL;
    return load && load->room.fill > FILL_FULL ? load : NULL;
}

/* Fills the zeroed `loads`, and returns the room that a group should have. */
static uint64_t weigh_groups(const struct shard_question *q, struct group_load *loads)
{
    uint64_t most = 0;
    for (unsigned i = 0; i < q->view->n_groups; i++)
        loads[i].room = space_of_group(q->disks, q->view->groups[i].n, q->view->groups[i].gid);
    for (uint32_t shard = 0; shard < q->view->nshards; shard++) {
        struct group_load *load = load_of(q, loads, shard);
        if (!load)
            continue;
        load->volumes += use_of(q, shard).volumes;
        load->unused_volumes += use_of(q, shard).unused_volumes;
        most = MAX(most, load->room.bytes);
    }
    uint64_t for_limit = q->size.limit_bytes > most ? most / 2 : q->size.limit_bytes;
    return MAX(MAX(q->size.data_bytes, for_limit), most / ROOM_RATIO_MAX);
}

/* BY_LOT breaks ties by a hash seeded with the home shard, so that directories made at the same moment spread, too. */
static struct rank rank_of(const struct shard_question *q, uint32_t shard, const struct group_load *load,
                           uint64_t wanted_bytes)
{
    const struct ctrl_shard *s = &q->view->shards[shard];
    const struct shard_use use = use_of(q, shard);
    return (struct rank){{
        [BY_FILL] = load->room.fill != FILL_AMPLE,
        [BY_ROOM] = wanted_bytes - MIN(wanted_bytes, load->room.bytes),
        [BY_EMPTINESS] = !use.is_empty,
        [BY_MOVE] = s->wanted != s->holder,
        [BY_LOCALITY] = !use.is_local || load->unused_volumes >= UNUSED_VOLUMES_MAX,
        [BY_UNUSED] = load->unused_volumes,
        [BY_VOLUMES] = load->volumes,
        [BY_NEIGHBOURS] = use.volumes,
        [BY_LOT] = shard == q->home ? 0 : hash64_seeded(bytes_of(&shard, sizeof shard), q->home),
    }};
}

static bool is_better(const struct rank *a, const struct rank *b)
{
    for (unsigned i = 0; i < CRITERIA; i++)
        if (a->by[i] != b->by[i])
            return a->by[i] < b->by[i];
    return false;
}

uint32_t shard_choose(const struct shard_question *q)
{
    struct group_load *loads = mem_zalloc(MAX(q->view->n_groups, 1) * sizeof(*loads));
    uint64_t wanted_bytes = weigh_groups(q, loads);
    struct rank best = {{UINT64_MAX}};
    uint32_t chosen = q->home;
    for (uint32_t shard = 0; shard < q->view->nshards; shard++) {
        const struct group_load *load = load_of(q, loads, shard);
        const struct rank rank = load ? rank_of(q, shard, load, wanted_bytes) : best;
        if (is_better(&rank, &best)) {
            best = rank;
            chosen = shard;
        }
    }
    mem_free(loads);
    return chosen;
}

void shard_name(const char *stem, uint32_t shard, uint32_t nshards, char *ret_name, size_t size)
{
    unsigned n = 0;
    do
        (void)snprintf(ret_name, size, "%s-%u", stem, n++);
    while (kv_key_shard(bytes_str(ret_name), nshards) != shard);
}

void shard_hidden_name(const char *prefix, uint64_t random, uint32_t shard, uint32_t nshards,
                       char ret_name[static HIDDEN_NAME_BYTES])
{
    char stem[32];
    (void)snprintf(stem, sizeof stem, "%s%016" PRIx64, prefix, random);
    shard_name(stem, shard, nshards, ret_name, HIDDEN_NAME_BYTES);
}
