/* A destination that keeps refusing a shard (P16): readers hardly notice the attempts, `status` and `moves` give the
 * reason, and the shard moves once the cause is gone. --verbose shows the longest read. */
#include "tests/sim/scenario.h"

#define SHARD 0u
#define FIRST_ATTEMPT_EPOCH 2u
#define KEY_BYTES 30u
#define REFUSING_US 25000000u
/* Frames take up to 300 us, and a client repeats a request to a frozen shard after some milliseconds. */
#define READ_US_MAX 100000u

static void read_meanwhile(struct sim *s)
{
    uint64_t longest_us = 0;
    for (uint64_t end_us = s->now_us + REFUSING_US; !s->failed && s->now_us < end_us; pass(s, 20)) {
        key_check(s, SHARD);
        const struct history_op *read = &s->history.ops[s->history.n - 1];
        longest_us = MAX(longest_us, read->end - read->begin);
    }
    sim_trace(s, "the longest read took %llu us", (unsigned long long)longest_us);
    if (longest_us > READ_US_MAX)
        sim_fail(s, "a read took %llu ms while the move was refused", (unsigned long long)longest_us / 1000);
}

static bool aborted_once(struct sim *s)
{
    const struct ctrl_shard *shard = &caller_newest_view(s)->shards[SHARD];
    return shard->epoch > FIRST_ATTEMPT_EPOCH && shard->active;
}

static void move_begin(struct sim *s, enum bed_lie lie)
{
    s->network.delay_max_us = 300;
    join(s, GIDS(100, 101));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, KEY_BYTES);
    check(s, shards_at(s, 100) & 1u << SHARD, "the shard begins in the first group");
    lie_to_group(s, 101, lie);
    s->pieces_damaged = true;
    move(s, SHARD, 101);
}

static void refused(struct sim *s, enum bed_lie lie, const char *word, const char *reason)
{
    move_begin(s, lie);
    /* Without pieces the destination has nothing to report, so the first attempt lasts until its time-out. */
    if (lie == LIE_NO_PIECES)
        within(s, 15000, aborted_once, "the first attempt is aborted");
    read_meanwhile(s);
    check(s, text_has(s, CTRL_READ_STATUS, "shard 0: its move from group 100 to group 101 was aborted"),
          "status shows the move");
    check(s, text_has(s, CTRL_READ_STATUS, reason), "status gives the reason");
    check(s, text_has(s, CTRL_READ_MOVES, word), "moves gives the reason");
    lie_to_group(s, 101, LIE_NONE);
    settled(s);
    check(s, !text_has(s, CTRL_READ_STATUS, "aborted"), "status forgets a move that has ended");
    keys_check_append(s);
}

static void destination_refuses(struct sim *s)
{
    refused(s, LIE_ROWS, "reason=invalid_rows", "group 101 refused rows of the shard as invalid");
}
static void checksum_differs(struct sim *s)
{
    refused(s, LIE_CHECKSUM, "reason=wrong_checksum", "the copy in group 101 had a wrong checksum");
}
static void pieces_never_arrive(struct sim *s)
{
    refused(s, LIE_NO_PIECES, "reason=no_progress", "the copy made no progress for 10 s");
}

static void destination_has_room(struct sim *s, bool room)
{
    for (unsigned m = 6; m < 9; m++)
        vfs_mem_set_capacity(s->machines[m].disk, room ? 0 : DISK_LOW_WATER_BYTES);
}

/* The pieces are withheld until the nodes have noticed their full disks, which they check every second. They request
 * the pieces again every second, too. */
static void full_while_frozen(struct sim *s)
{
    move_begin(s, LIE_NO_PIECES);
    pass(s, 100);
    destination_has_room(s, false);
    pass(s, 1500);
    lie_to_group(s, 101, LIE_NONE);
    within(s, 1500, aborted_once, "the frozen shard is served again");
    check(s, text_has(s, CTRL_READ_MOVES, "reason=disk_full"), "moves gives the reason");
    read_meanwhile(s);
    destination_has_room(s, true);
    pass(s, 1500);
    settled(s);
    keys_check_append(s);
}

const struct scenario scenarios_refusal[] = {
    {"R1", "A destination that refuses the rows", 9, -1, SCRIPT(destination_refuses), true},
    {"R2", "A destination that finds a wrong checksum", 9, -1, SCRIPT(checksum_differs), true},
    {"R3", "A destination that gets no pieces", 9, -1, SCRIPT(pieces_never_arrive), true},
    {"R4", "A destination whose disks fill while the shard is frozen", 9, -1, SCRIPT(full_while_frozen), true},
    {0},
};
