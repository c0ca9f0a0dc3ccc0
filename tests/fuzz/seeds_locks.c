/* Seeds of fuzz_locks.c, which describes their format. */
#include "base/prng.h"
#include "kv/lock/fence.h"
#include "tests/fuzz/seeds.h"

#define SEEDS 40u
#define STEPS 24u
#define FIRST_TOKEN 5u /* The revision after the machine's files. */

static uint64_t random_token(struct prng *p) { return FIRST_TOKEN + prng_below(p, 4); }

static struct lock_range random_range(struct prng *p)
{
    uint64_t first = prng_below(p, 4);
    return (struct lock_range){first, first + prng_below(p, 3), prng_chance(p, 1, 2) ? LOCK_SHARED : LOCK_EXCLUSIVE};
}

static void update_put(struct prng *p, struct buf *out)
{
    struct lock_range kept = random_range(p);
    struct lock_update u = {.root_epoch = 1, .host = bytes_str("h"), .holdings.ranges = &kept};
    u.token = prng_chance(p, 1, 5) ? random_token(p) : 0;
    u.seen = prng_below(p, STEPS);
    u.holdings.n = prng_chance(p, 1, 2);
    for (; u.n_wants < 2 && prng_chance(p, 2, 3); u.n_wants++) {
        u.wants[u.n_wants] = (struct lock_want){.id = u.n_wants, .range = random_range(p)};
        u.wants[u.n_wants].flags = (uint8_t)(prng_chance(p, 1, 3) ? prng_below(p, WANT_FLAGS_ALL + 1) : 0);
    }
    lock_update_put(out, &u);
}

static void counted_put(struct buf *out, struct buf *content)
{
    buf_put_u8(out, (uint8_t)content->len);
    buf_put(out, buf_bytes(content));
    buf_release(content);
}

static void step_put(struct prng *p, struct buf *out)
{
    struct buf data = {0}, fence = {0};
    bool updates = prng_chance(p, 2, 3);
    uint8_t choice = (uint8_t)(prng_next(p) & (updates ? 0x8f : 0x7f));
    uint64_t client = 1 + choice % 4, token = random_token(p);
    if (updates)
        update_put(p, &data);
    else
        lock_target_put(&data, &(struct lock_target){client, {token}});
    if (prng_chance(p, 1, 6)) {
        fence_put(&fence, &(struct fence){.client = client, .root_epoch = 1, .file_token = token});
        fence_entry_put(&fence, &(struct fence_entry){.token = random_token(p), .dir = 1});
    }
    buf_put_u8(out, choice);
    counted_put(out, &data);
    counted_put(out, &fence);
}

void lock_seeds(const char *dir)
{
    struct prng p;
    prng_init(&p, 1);
    for (unsigned n = 0; n < SEEDS; n++) {
        struct buf steps = {0};
        for (unsigned i = 0; i < STEPS; i++)
            step_put(&p, &steps);
        seed_write(dir, "locks", n, steps.data[0], bytes_from(buf_bytes(&steps), 1));
        buf_release(&steps);
    }
}
