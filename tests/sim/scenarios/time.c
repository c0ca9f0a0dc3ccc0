/* Bounds on the simulated time that small shards take to move to another group, because users wait for it. --verbose
 * prints the time of each run. */
#include "tests/sim/scenario.h"

#define SECOND_HALF 0x3e0u
#define ALL_SHARDS 0x3ffu
#define KEY_BYTES 30u
#define GOOD_MS 30u   /* Limit when frames take 50 to 300 us. */
#define BAD_MS 20000u /* Limit when frames take up to 26 ms and a tenth of them are lost. */

static void network_set(struct sim *s, bool good)
{
    s->network.delay_min_us = good ? 50 : 0;
    s->network.delay_max_us = good ? 300 : 26000;
    s->network.loss_percent = good ? 0 : 10;
}

static void served_soon(struct sim *s, uint64_t gid, unsigned shards, bool good)
{
    unsigned ms = 0, ms_max = good ? GOOD_MS : BAD_MS;
    while (!s->failed && (shards_at(s, gid) & shards) != shards && ms < ms_max) {
        pass(s, 1);
        ms++;
    }
    check(s, (shards_at(s, gid) & shards) == shards, "the shards are served by their new group");
    sim_trace(s, "moved within %u ms", ms);
}

static void one_group(struct sim *s)
{
    join(s, GIDS(100));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, KEY_BYTES);
}

static void leaving(struct sim *s, bool good)
{
    one_group(s);
    join(s, GIDS(101));
    settled(s);
    network_set(s, good);
    pass(s, 3000 + draw(s, 1000));
    leave_begin(s, 0, GIDS(101));
    served_soon(s, 100, ALL_SHARDS, good);
    network_set(s, true);
    keys_check_append(s);
}

static void joining(struct sim *s, bool good)
{
    one_group(s);
    network_set(s, good);
    pass(s, 3000 + draw(s, 1000));
    join_begin(s, 0, GIDS(101));
    served_soon(s, 101, SECOND_HALF, good);
    network_set(s, true);
    keys_check_append(s);
}

static void quick_leave(struct sim *s) { leaving(s, true); }
static void lossy_leave(struct sim *s) { leaving(s, false); }
static void quick_join(struct sim *s) { joining(s, true); }
static void lossy_join(struct sim *s) { joining(s, false); }

const struct scenario scenarios_time[] = {
    {"T1", "a group that leaves hands over its shards at once", 9, -1, SCRIPT(quick_leave), true},
    {"T2", "… and soon on a bad network", 9, -1, SCRIPT(lossy_leave), true},
    {"T3", "a group that joins has its shards at once", 9, -1, SCRIPT(quick_join), true},
    {"T4", "… and soon on a bad network", 9, -1, SCRIPT(lossy_join), true},
    {0},
};
