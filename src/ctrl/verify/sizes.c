#include "ctrl/verify/sizes.h"

#include "ctrl/plan/plan_state.h"
#include "ctrl/verify/verify.h"

#define BYTES_PER_FILE 128u
/* Of several shards together. */
#define CHECK_BYTES_MAX (UINT64_C(256) << 20)

uint64_t verify_bytes(const struct ctrl_plan *p, const struct ctrl_view *v, uint32_t first, uint32_t count,
                      uint64_t now_us)
{
    uint64_t bytes = 0;
    for (uint32_t s = first; s < MIN(first + count, v->nshards); s++) {
        const struct ctrl_group *g = ctrl_view_group(v, v->shards[s].holder);
        struct plan_leader leader = g ? plan_leader(p, g, now_us) : (struct plan_leader){0};
        const struct ctrl_report_shard *reported = plan_shard(&leader, s);
        bytes += reported ? reported->bytes + reported->keys * BYTES_PER_FILE : 0;
    }
    return bytes;
}

uint32_t verify_extent(const struct ctrl_plan *p, const struct ctrl_view *v, uint32_t first, uint64_t now_us)
{
    uint64_t bytes = verify_bytes(p, v, first, 1, now_us);
    uint32_t count = 1;
    for (; count < VERIFY_SHARDS_MAX && first + count < v->nshards; count++) {
        bytes += verify_bytes(p, v, first + count, 1, now_us);
        if (v->shards[first + count].holder != v->shards[first].holder || bytes > CHECK_BYTES_MAX)
            break;
    }
    return count;
}
