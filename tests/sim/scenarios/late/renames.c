/* Late steps of a cross-shard rename. */
#include "tests/sim/calls.h"
#include "tests/sim/scenarios/late/late.h"

#include <stdio.h>

/* The pause lets the group remove the redirect of the old name. */
static void rename_dir(struct sim *s, const char *from, const char *to)
{
    expect_op(s, 1, KV_RENAME, from, to, RGKV_OK);
    pass(s, 500);
}

/* A directory of shard 0 gets a name in shard 1, which then has a redirect. */
static void redirected_dir(struct sim *s, char first[NAME_BYTES], char second[NAME_BYTES])
{
    name_in_shard(s, 0, first);
    name_in_shard(s, 1, second);
    join(s, GIDS(GROUP));
    settled(s);
    within(s, 20000, has_newest_format, "the group has the newest format");
    expect_op(s, 1, KV_MKDIR, first, "", RGKV_OK);
    rename_dir(s, first, second);
}

/* The request that removed a redirect must not remove a newer one of the same name. */
static void late_release(struct sim *s)
{
    char first[NAME_BYTES], second[NAME_BYTES];
    redirected_dir(s, first, second);
    record_next(s, KV_RELEASE);
    rename_dir(s, second, first);
    rename_dir(s, first, second);
    deliver_again(s);
    expect_op(s, 2, KV_STAT, second, "", RGKV_OK);
}

/* A file is renamed into the directory, and shard 1 redirects it. When shard 1 later has a directory of that name, the
 * same request must not create the file a second time. */
static void old_rename_target(struct sim *s)
{
    char first[NAME_BYTES], second[NAME_BYTES], file[NAME_BYTES], target[2 * NAME_BYTES];
    redirected_dir(s, first, second);
    name_in_shard(s, 2, file);
    snprintf(target, sizeof(target), "%s/f", second);
    expect_op(s, 2, KV_PUT, file, "", RGKV_OK);
    record_next(s, KV_RENAME_TARGET);
    expect_op(s, 2, KV_RENAME, file, target, RGKV_OK);
    const struct sim_parcel *p = s->bed->late.parcel;
    check(s, p && p->msg.kv_request.request.shard == 1, "the file was first sent to the shard of the name");
    rename_dir(s, second, first);
    expect_op(s, 1, KV_MKDIR, second, "", RGKV_OK);
    deliver_again(s);
    expect_op(s, 3, KV_STAT, target, "", RGKV_NOT_FOUND);
}

static bool follows_no_redirects(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (p->msg.kind == MSG_KV_REQUEST && p->msg.kv_request.request.op == KV_RENAME)
        p->msg.kv_request.request.flags &= ~(uint32_t)KV_FOLLOWS_REDIRECTS;
    return true;
}

/* A stored intent lacks KV_FOLLOWS_REDIRECTS if its rename began in an old format. */
static void old_intent(struct sim *s)
{
    char first[NAME_BYTES], second[NAME_BYTES], file[NAME_BYTES], target[2 * NAME_BYTES];
    redirected_dir(s, first, second);
    name_in_shard(s, 2, file);
    snprintf(target, sizeof(target), "%s/f", second);
    expect_op(s, 2, KV_PUT, file, "", RGKV_OK);
    s->bed->late.passes = follows_no_redirects;
    expect_op(s, 2, KV_RENAME, file, target, RGKV_NOT_PERMITTED);
    expect_op(s, 2, KV_RENAME, file, second, RGKV_NOT_PERMITTED);
    s->bed->late.passes = NULL;
    expect_op(s, 3, KV_STAT, target, "", RGKV_NOT_FOUND);
    expect_op(s, 3, KV_RENAME, file, target, RGKV_OK);
}

static bool rename_waits(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (p->msg.kind != MSG_KV_REQUEST || p->msg.kv_request.request.op != KV_RENAME_TARGET)
        return true;
    record(s, from, to, p);
    return false;
}

/* The append names the file by its inode number and an outdated path. The cross-shard rename has already copied the
 * value, so the append must wait for the rename, or the appended byte would be lost. */
static void write_during_rename(struct sim *s)
{
    char dir[NAME_BYTES], to[NAME_BYTES], old[2 * NAME_BYTES], from[2 * NAME_BYTES];
    struct call rename = {0}, append = {0};
    name_in_shard(s, 0, dir);
    name_in_shard(s, 1, to);
    snprintf(old, sizeof(old), "%s/old", dir);
    snprintf(from, sizeof(from), "%s/new", dir);
    join(s, GIDS(GROUP));
    settled(s);
    within(s, 20000, has_newest_format, "the group has the newest format");
    expect_op(s, 1, KV_MKDIR, dir, "", RGKV_OK);
    expect_op(s, 1, KV_PUT, old, "", RGKV_OK);
    struct kv_request q = {.op = KV_APPEND, .key = bytes_str(old), .data = bytes_str("x")};
    q.flags = KV_IF_INO | KV_MUST_EXIST;
    q.ino = s->bed->request_attr.ino;
    expect_op(s, 1, KV_RENAME, old, from, RGKV_OK);
    s->bed->late.passes = rename_waits;
    struct kv_request moving = {.op = KV_RENAME, .key = bytes_str(from), .key2 = bytes_str(to)};
    call_begin(s, call_caller_new(s, NULL), &rename, &moving, 0);
    pass(s, 1000);
    check(s, s->bed->late.parcel, "the rename has begun");
    call_begin(s, call_caller_new(s, NULL), &append, &q, 0);
    pass(s, 1000);
    check(s, append.busy, "the append waits for the rename");
    s->bed->late.passes = NULL;
    pass(s, 10000);
    check(s, !rename.busy && !rename.err && !append.busy && !append.err, "both succeed");
    expect_op(s, 1, KV_STAT, to, "", RGKV_OK);
    check(s, s->bed->request_attr.size == 1, "the renamed file has the appended byte");
    call_release(&rename);
    call_release(&append);
}

const struct scenario scenarios_late_renames[] = {
    {"L2", "A late release leaves a newer redirect alone", 6, -1, SCRIPT(late_release), true},
    {"L3", "A redirected rename is not done again by a late copy", 6, -1, SCRIPT(old_rename_target), true},
    {"L13", "An old intent of a rename into a redirected directory ends", 6, -1, SCRIPT(old_intent), true},
    {"L26", "A write by number waits for the file's cross-shard rename", 6, -1, SCRIPT(write_during_rename), true},
    {0},
};
