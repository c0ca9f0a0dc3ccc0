/* Late pieces of a moving shard. */
#include "tests/sim/scenarios/late/late.h"

#include <stdio.h>

#define COPIED_FILES 40u

static bool delays_pieces(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (p->msg.kind == MSG_PULL_REPLY && p->msg.pull_reply.rows.len) {
        record(s, from, to, p);
        s->network.slow_us[from][to] = 100000;
    }
    return true;
}

/* Sends one request for each file of the directory. Each file has 500 bytes. */
static void for_each_file(struct sim *s, const char *dir, enum kv_op op, enum rgkv_err want)
{
    static const uint8_t value[500];
    char path[2 * NAME_BYTES];
    for (unsigned i = 0; i < COPIED_FILES; i++) {
        snprintf(path, sizeof(path), "%s/f%u", dir, i);
        struct kv_request q = {.op = op, .key = bytes_str(path), .mode = 0644};
        q.data = op == KV_PUT ? bytes_of(value, sizeof(value)) : BYTES_EMPTY;
        if (bed_request(s, 1, &q) != want)
            sim_fail(s, "%s %s does not give %s", kv_op_name(op), path, rgkv_err_name(want));
    }
}

/* The pieces of a moving shard arrive slowly. All files are deleted at the source when the destination has copied only
 * the first of them. No file may come back after the move. */
static void late_pieces(struct sim *s)
{
    char dir[NAME_BYTES];
    name_in_shard(s, 0, dir);
    small_pieces(s);
    join(s, GIDS(GROUP, GROUP + 1));
    settled(s);
    within(s, 20000, has_newest_format, "the group has the newest format");
    expect_op(s, 1, KV_MKDIR, dir, "", RGKV_OK);
    uint64_t ino = s->bed->request_attr.ino;
    for_each_file(s, dir, KV_PUT, RGKV_OK);
    s->bed->late.passes = delays_pieces;
    move(s, 0, GROUP + 1);
    within(s, 5000, has_recorded, "the source sends a piece");
    pass(s, 500);
    check(s, leader_has(s, 0, KV_SERVING), "the source still serves the shard");
    for_each_file(s, dir, KV_DELETE, RGKV_OK);
    settled(s);
    for_each_file(s, dir, KV_STAT, RGKV_NOT_FOUND);
    for_each_file(s, dir, KV_PUT, RGKV_OK);
    check(s, s->bed->request_attr.ino > ino + COPIED_FILES, "new files get new inode numbers");
}

const struct scenario scenarios_late_shard_copy[] = {
    {"L32", "A file that is deleted while its shard is copied stays deleted", 9, -1, SCRIPT(late_pieces)},
    {0},
};
