/* Snapshots of one directory (P82), and directories that scheduled snapshots leave out (P83). The directory `db`, a
 * database, is in the first shard and the first group. The directory `cam`, a camera's video recorder, is in the last
 * shard and the second group. */
#include <limits.h>
#include <stdio.h>

#include "ctrl/snapshot/list.h"
#include "kv/snapshot/fs_snapshot.h"
#include "kv/usage/names.h"
#include "tests/sim/bed.h"

#define FIRST_GROUP 100u
#define SECOND_GROUP 101u
/* Time for the controller to learn what the groups' snapshots hold. It asks every 2 s, and repeats the question sooner
 * while a group has to prefetch uncached rows for its answer. */
#define REPORT_MS 10000u

/* ---- steps, which do nothing after a failure ---- */

static struct fs_snapshot_scope make_directory(struct sim *s, const char *stem, uint32_t shard)
{
    struct fs_snapshot_scope d = {.shard = shard};
    for (unsigned i = 0; !i || kv_key_shard(bytes_str(d.directory), s->nshards) != shard; i++)
        (void)snprintf(d.directory, sizeof d.directory, "%s%u", stem, i);
    const struct kv_request q = {.op = KV_MKDIR, .key = bytes_str(d.directory), .mode = 0755};
    check(s, !bed_request(s, 0, &q), "a directory is made");
    d.ino = s->bed->request_attr.ino;
    return d;
}

static enum rgkv_err on_file(struct sim *s, const struct fs_snapshot_scope *d, struct kv_request q)
{
    char path[KEY_BYTES_MAX];
    (void)snprintf(path, sizeof path, "%s/file", d->directory);
    q.key = bytes_str(path);
    q.shard = d->shard;
    return bed_request(s, 0, &q);
}

static void write_file(struct sim *s, const struct fs_snapshot_scope *d, const char *text)
{
    check(s, !on_file(s, d, (struct kv_request){.op = KV_PUT, .mode = 0644, .data = bytes_str(text)}), "a write works");
}

static bool has_text(struct sim *s, uint64_t id, const struct fs_snapshot_scope *d, const char *text)
{
    return !on_file(s, d, (struct kv_request){.op = KV_GET, .fs_snapshot = id, .length = DATA_BYTES_MAX}) &&
           bytes_eq(buf_bytes(&s->bed->request_data), bytes_str(text));
}

static enum rgkv_err list_by_number(struct sim *s, uint64_t id, const struct fs_snapshot_scope *d)
{
    uint8_t room[KEY_NUMBER_BYTES];
    const struct kv_request q = {.op = KV_LIST, .key = key_for_ino(d->ino, room), .shard = d->shard, .fs_snapshot = id};
    return bed_request(s, 0, &q);
}

static void command(struct sim *s, enum ctrl_op op, const struct fs_snapshot_scope *d)
{
    check(s, !bed_command(s, &(struct ctrl_command){.op = op, .snapshot = {.name = "x", .scope = *d}}),
          "a snapshot is taken or dropped");
}

/* Keeps one snapshot per period. With a long period the schedule takes one snapshot at once, and no other in this
 * run. */
static void set_schedule(struct sim *s, uint32_t period_s)
{
    const struct ctrl_command c = {.op = CTRL_SNAPSHOT_SCHEDULE, .snapshot.schedule = {1, {{period_s, 1}}}};
    check(s, !bed_command(s, &c), "a schedule is set");
    pass(s, REPORT_MS);
}

static struct fs_snapshot newest(struct sim *s, enum ctrl_read what)
{
    struct fs_snapshot last = {0};
    text_has(s, what, "");
    check(s, !s->bed->text_err, "the controller can be read");
    struct reader r = reader_of(buf_bytes(&s->bed->text));
    for (struct fs_snapshot_entry e; fs_snapshot_list_next(&r, &e);)
        last = e.snapshot;
    return last;
}

/* True if snapshots hold bytes of the directory's shard on any machine. */
static bool is_held(struct sim *s, const struct fs_snapshot_scope *d)
{
    struct node_replica_info r;
    pass(s, REPORT_MS);
    for (unsigned i = 0; i < s->n_machines; i++)
        for (unsigned k = 0; s->machines[i].node && node_replica_info(s->machines[i].node, k, &r); k++)
            if (r.kv && kv_fs_snapshots_held_bytes(r.kv, d->shard))
                return true;
    return false;
}

static void begin(struct sim *s, struct fs_snapshot_scope *ret_db, struct fs_snapshot_scope *ret_cam)
{
    join(s, GIDS(FIRST_GROUP, SECOND_GROUP));
    move(s, 0, FIRST_GROUP);
    move(s, s->nshards - 1, SECOND_GROUP);
    settled(s);
    *ret_db = make_directory(s, "db", 0);
    *ret_cam = make_directory(s, "cam", s->nshards - 1);
    write_file(s, ret_db, "old");
    write_file(s, ret_cam, "old");
}

static void restart_leader(struct sim *s, uint64_t gid)
{
    unsigned leader = leader_machine(s, gid);
    if (leader == UINT_MAX)
        return;
    machine_down(s, leader);
    pass(s, draw(s, 3000));
    machine_up(s, leader);
}

/* ---- scenarios ---- */

static void one_directory(struct sim *s)
{
    struct fs_snapshot_scope db, cam;
    begin(s, &db, &cam);
    group_crash(s, GIDS(SECOND_GROUP));
    command(s, CTRL_SNAPSHOT_TAKE, &db);
    group_start(s, GIDS(SECOND_GROUP));
    command(s, CTRL_SNAPSHOT_DROP, &db);
    move(s, cam.shard, FIRST_GROUP);
    move(s, db.shard, SECOND_GROUP);
    move(s, db.shard, FIRST_GROUP);
    settled(s);
    command(s, CTRL_SNAPSHOT_TAKE, &db);
    uint64_t id = newest(s, CTRL_READ_ALL_SNAPSHOTS).id;
    check(s, id && !newest(s, CTRL_READ_SNAPSHOTS).id, "only the new list has it");
    write_file(s, &db, "new");
    write_file(s, &cam, "new");
    check(s, is_held(s, &db) && !is_held(s, &cam), "it holds nothing of another shard");
    move(s, db.shard, SECOND_GROUP);
    pass(s, draw(s, 100));
    command(s, CTRL_SNAPSHOT_TAKE, &cam);
    restart_leader(s, 0);
    restart_leader(s, SECOND_GROUP);
    settled(s);
    check(s, has_text(s, id, &db, "old"), "it has moved with its shard");
    command(s, CTRL_SNAPSHOT_DROP, &db);
    check(s, !is_held(s, &db) && list_by_number(s, id, &db) == RGKV_STALE, "a drop frees it");
    check(s, has_text(s, newest(s, CTRL_READ_ALL_SNAPSHOTS).id, &cam, "new"), "the other one of that name stays");
}

static void left_out(struct sim *s)
{
    struct fs_snapshot_scope db, cam;
    begin(s, &db, &cam);
    const struct kv_request off = {.op = KV_XATTR_SET,
                                   .key = bytes_str(cam.directory),
                                   .xattr_name = bytes_str(USAGE_SNAPSHOTS_XATTR),
                                   .data = bytes_str(USAGE_SNAPSHOTS_OFF)};
    check(s, !bed_request(s, 0, &off), "snapshots=off is set");
    set_schedule(s, 366 * 86400);
    uint64_t id = newest(s, CTRL_READ_SNAPSHOTS).id;
    write_file(s, &db, "new");
    write_file(s, &cam, "new");
    move(s, cam.shard, FIRST_GROUP);
    settled(s);
    restart_leader(s, FIRST_GROUP);
    check(s, has_text(s, id, &db, "old") && !is_held(s, &cam), "the schedule keeps only the database");
    check(s, list_by_number(s, id, &cam) == RGKV_NOT_FOUND, "the recorder is missing, and not empty");
    struct fs_snapshot_scope neighbour = make_directory(s, "neighbour", cam.shard);
    write_file(s, &neighbour, "old");
    pass(s, REPORT_MS);
    check(s, text_has(s, CTRL_READ_STATUS, "snapshots=off, because it shares shard"), "a neighbour is reported");
    set_schedule(s, 2);
    set_schedule(s, 366 * 86400);
    check(s, has_text(s, newest(s, CTRL_READ_SNAPSHOTS).id, &neighbour, "old"), "and is not left out");
    check(s, list_by_number(s, id, &cam) == RGKV_STALE, "a dropped snapshot is stale in a shard that it left out");
}

const struct scenario scenarios_scopes[] = {
    {"N21", "A snapshot of one directory needs one group, and holds one shard", 9, -1, SCRIPT(one_directory), true},
    {"N22", "A schedule leaves out a shard that asks for it, but no neighbour", 9, -1, SCRIPT(left_out), true},
    {0},
};
