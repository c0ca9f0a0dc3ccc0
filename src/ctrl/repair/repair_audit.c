#include "ctrl/repair/repair_audit.h"

#include "base/mutant.h"

void repair_audit_begin(struct repair_audit *a, const struct ctrl_view *v, uint64_t gid, struct member_set candidates)
{
    *a = (struct repair_audit){gid, candidates, .checked = mem_zalloc(v->nshards * sizeof(*a->checked))};
}

void repair_audit_release(struct repair_audit *a)
{
    mem_free(a->checked);
    *a = (struct repair_audit){0};
}

static uint64_t epoch_of(const struct repair_audit *a, const struct ctrl_view *v, uint32_t shard)
{
    return a->gid ? v->shards[shard].epoch : 0;
}

bool repair_audit_next(const struct repair_audit *a, const struct ctrl_view *v, uint32_t *ret_shard)
{
    for (uint32_t s = 0; s < v->nshards && !MUTANT(repair_unverified); s++) {
        bool is_held = a->gid ? v->shards[s].holder == a->gid : s == 0;
        if (is_held && a->checked[s] != epoch_of(a, v, s) + 1) {
            *ret_shard = s;
            return true;
        }
    }
    return false;
}

void repair_audit_begin_check(struct repair_audit *a, const struct ctrl_view *v, uint32_t first, uint32_t count)
{
    a->first = first;
    a->count = count;
    for (uint32_t i = 0; i < count; i++)
        a->epochs[i] = epoch_of(a, v, first + i);
}

static bool has_digests(const struct repair_audit *a, const struct verify_readings *readings, unsigned i)
{
    return readings->of[i].state == READING_DONE && member_set_has(&a->whole, readings->members[i]);
}

static struct member_set equal_to(struct repair_audit *a, const struct verify_readings *readings, unsigned one)
{
    const struct verify_reading *model = &readings->of[one];
    struct member_set equal = {0};
    for (unsigned i = 0; i < readings->n; i++) {
        if (!has_digests(a, readings, i) || readings->of[i].index != model->index)
            continue;
        if (memcmp(readings->of[i].digests, model->digests, a->count * sizeof(*model->digests)) == 0)
            equal.ids[equal.n++] = readings->members[i];
        else
            a->differed = true;
    }
    return equal;
}

void repair_audit_end_check(struct repair_audit *a, const struct verify_readings *readings)
{
    struct member_set largest = {0};
    for (unsigned i = 0; i < readings->n; i++) {
        struct member_set equal = has_digests(a, readings, i) ? equal_to(a, readings, i) : (struct member_set){0};
        if (equal.n > largest.n)
            largest = equal;
    }
    a->whole = largest;
    for (uint32_t i = 0; i < a->count; i++)
        a->checked[a->first + i] = a->epochs[i] + 1;
}
