#include "fuse/catalog/rollback.h"

#include <stdio.h>
#include <time.h>

#include "base/disk_marks.h"
#include "base/quote.h"
#include "base/size.h"
#include "ctrl/status/status_json.h"
#include "fuse/catalog/registry.h"
#include "fuse/catalog/removal.h"
#include "fuse/catalog/shares.h"
#include "kv/usage/names.h"
#include "loop/clock.h"

#define UNDO_NAMES_MAX 100u /* Limits the undo snapshots with one timestamp. */

/* ---- room ---- */

static void advise_higher_limit(const char *name, struct buf *why)
{
    buf_printf(why, ": raise it with rgkvfs volume set ");
    quote_shell(why, bytes_str(name));
    buf_printf(why, " size=SIZE");
}

/* The attribute gives the lower one of the directory's limit and the credential's quota. */
static enum rgkv_err check_limit(struct cluster *c, const char *name, uint64_t usage_bytes, struct buf *why)
{
    const struct kv_request q = {.op = KV_XATTR_GET,
                                 .key = bytes_str(name),
                                 .xattr_name = bytes_str(USAGE_SPACE_XATTR)};
    enum rgkv_err err = cluster_ask_kv(c, q, why);
    if (err)
        return err == RGKV_NO_DATA ? RGKV_OK : err;
    struct reader r = reader_of(buf_bytes(&c->reply.data));
    uint64_t max_bytes = read_le64(&r);
    if (usage_bytes <= max_bytes)
        return RGKV_OK;
    buf_printf(why, "the snapshot needs ");
    size_print(why, usage_bytes);
    buf_printf(why, ", and the limit is ");
    size_print(why, max_bytes);
    advise_higher_limit(name, why);
    return RGKV_QUOTA;
}

/* UINT64_MAX: the node has not reported its disk. */
static uint64_t room_on(const json_t *nodes, const char *addr)
{
    const json_t *node;
    size_t i;
    json_array_foreach(nodes, i, node) {
        uint64_t total_bytes = json_get_count(node, "disk_total"), free_bytes = json_get_count(node, "disk_free");
        if (total_bytes && !strcmp(json_get_string(node, "addr"), addr))
            return free_bytes - MIN(free_bytes, disk_low_water_bytes(total_bytes));
    }
    return UINT64_MAX;
}

/* The undo snapshot keeps all removed data, so the rollback frees nothing. Writes need room on a majority (V12). */
static enum rgkv_err check_disks(struct cluster *c, uint32_t shard, uint64_t write_bytes, struct buf *why)
{
    const struct client_request q = {.kind = CLIENT_READ, .read = CTRL_READ_JSON, .number = STATUS_JSON_NODES};
    enum rgkv_err err = cluster_ask(c, &q, why);
    if (err)
        return err;
    json_t *nodes = json_parse(buf_bytes(&c->reply.data));
    const struct ctrl_group *g = ctrl_view_group(&c->view, c->view.shards[shard].holder);
    uint64_t room_bytes = 0;
    unsigned lacking = 0;
    for (unsigned i = 0; g && i < g->n; i++) {
        uint64_t bytes = room_on(nodes, g->members[i].addr);
        if (bytes < write_bytes) {
            lacking++;
            room_bytes = MAX(room_bytes, bytes);
        }
    }
    json_decref(nodes);
    if (!lacking || 2 * lacking < g->n)
        return RGKV_OK;
    buf_printf(why, "the rollback may write up to ");
    size_print(why, write_bytes);
    buf_printf(why, ", and the disks have free space for ");
    size_print(why, room_bytes);
    return FAILURE(why, RGKV_NO_SPACE, ": free some space, or try it with --force; large files often need far less");
}

static enum rgkv_err check_room(struct cluster *c, struct rollback *r, uint32_t shard, bool force, struct buf *why)
{
    const struct mirror_source source = mirror_source_of(&r->source);
    struct mirror_cost cost;
    enum rgkv_err err = mirror_estimate(r->target, &source, &cost, why);
    if (!err)
        err = check_limit(c, r->name, cost.usage_bytes, why);
    return err || force ? err : check_disks(c, shard, cost.write_bytes, why);
}

/* ---- the rollback marker ---- */

static struct marked_snapshot marked(const struct volume_snapshot *s)
{
    struct marked_snapshot m = {.id = s->id};
    (void)snprintf(m.name, sizeof m.name, "%s", s->name);
    return m;
}

/* NULL clears the marker. */
static enum rgkv_err store_mark(struct rollback *r, const struct rollback_mark *mark, struct buf *why)
{
    struct buf data = {0};
    if (mark)
        rollback_mark_put(&data, mark);
    const struct volume_call call = {.op = VOLUME_MARK, .data = buf_bytes(&data)};
    enum rgkv_err err = mirror_call(r->target, call, NULL, why);
    buf_release(&data);
    return err;
}

static void name_the_undo(const struct rollback *r, struct buf *why)
{
    buf_printf(why, "\nthe rollback is unfinished, so the volume does not start; this undoes it: ");
    rollback_command_put(why, bytes_str(r->name), r->mark.undo.name);
}

/* ---- the steps ---- */

/* A name in the rollback marker resolves to the marker's snapshot id, even if a newer snapshot has that name. */
static enum rgkv_err find_source(struct cluster *c, struct rollback *r, const char *snapshot, struct buf *why)
{
    const struct marked_snapshot *known = !strcmp(snapshot, r->mark.undo.name) ? &r->mark.undo : &r->mark.source;
    enum rgkv_err err = known->id && !strcmp(snapshot, known->name)
                            ? snapshots_find_marked(c, r->name, known->id, &r->source, why)
                            : snapshots_find(c, r->name, snapshot, &r->source, why);
    if (err && err != RGKV_UNREACHABLE && r->mark.undo.id && known != &r->mark.undo)
        name_the_undo(r, why);
    return err;
}

static enum rgkv_err check_unshared(struct cluster *c, const char *name, struct buf *why)
{
    enum rgkv_err err = spec_name_is_valid(name) ? shares_check_none(c, name, why) : RGKV_OK;
    if (err == RGKV_BUSY)
        buf_printf(why, "; if such a machine is permanently gone, delete the cluster's file " RECORDS_DIR "/%s@HOST@*",
                   name);
    return err;
}

/* Appends who owns the volume. Only the rollback marker distinguishes a rollback from a mount, and a rollback sets the
 * marker only after it has read the snapshot. So without a marker the owner may be either. */
static void explain_owner(struct cluster *c, const char *name, const char *cause, struct buf *why)
{
    struct buf unused = {0};
    struct top_dir d;
    if (!registry_stat(c, name, &d, &unused) && d.mark.source.id && d.owner.token) {
        buf_printf(why, " is in use: another command on ");
        quote_name(why, bytes_str(d.owner.host));
        buf_printf(why, " is rolling it back to ");
        quote_name(why, bytes_str(d.mark.source.name));
        buf_printf(why, ". Wait for that command, or stop it");
    } else {
        buf_printf(why, " is in use: %s, or by a rollback that is just beginning. Stop its programs, and try again",
                   cause);
    }
    buf_release(&unused);
}

/* Puts the volume's name before the message of mirror_take(), which lacks it. */
static enum rgkv_err own(struct cluster *c, struct rollback *r, struct buf *why)
{
    struct buf cause = {0};
    enum rgkv_err err = mirror_take(c, r->name, true, &r->target, &cause);
    buf_clear(why);
    if (err) {
        buf_printf(why, "the volume ");
        quote_name(why, bytes_str(r->name));
    }
    if (err == RGKV_OWNED)
        explain_owner(c, r->name, buf_string(&cause), why);
    else if (err)
        buf_printf(why, ": %s", buf_string(&cause));
    buf_release(&cause);
    return err;
}

/* Reads the rollback marker again as the owner. Only the owner changes the marker, so that read is final. */
static enum rgkv_err take(struct cluster *c, struct rollback *r, const struct top_dir *seen, struct buf *why)
{
    struct top_dir d;
    enum rgkv_err err = seen->mark.source.id ? RGKV_OK : check_unshared(c, r->name, why);
    if (err || (err = own(c, r, why)) || (err = registry_stat(c, r->name, &d, why)))
        return err;
    if (d.ino != seen->ino || d.ino != mirror_root(r->target))
        return FAILURE(why, RGKV_BUSY, "another directory has just got the volume's name");
    mirror_on_names(r->target, r->observer.counted, r->observer.arg);
    mirror_stop_on(r->target, r->observer.stop);
    r->mark = d.mark;
    r->resumes = d.mark.source.id != 0;
    return RGKV_OK;
}

static enum rgkv_err take_undo(struct cluster *c, struct rollback *r, struct buf *why)
{
    struct volume_snapshot undo;
    char name[64];
    time_t now_s = (time_t)(clock_wall_us() / 1000000);
    size_t len = strftime(name, sizeof name, "undo-%Y.%m.%d-%H.%M.%S", gmtime(&now_s));
    enum rgkv_err err;
    for (unsigned n = 2; (err = snapshots_take(c, r->name, name, &undo, why)) == RGKV_EXISTS && n < UNDO_NAMES_MAX; n++)
        (void)snprintf(name + len, sizeof name - len, "-%u", n);
    if (err)
        buf_printf(why, "; a rollback needs a snapshot as its undo");
    else
        r->mark.undo = marked(&undo);
    return err;
}

static void drop_undo(struct rollback *r)
{
    struct buf unused = {0};
    if (r->mark.undo.id)
        (void)!snapshots_drop(r->cluster, r->name, r->mark.undo.name, &unused);
    r->mark.undo = (struct marked_snapshot){0};
    buf_release(&unused);
}

/* A shared mount adds its share and then checks the marker. We do the reverse, so one sees the other (shares.h). */
static enum rgkv_err set_mark(struct cluster *c, struct rollback *r, struct buf *why)
{
    struct buf unused = {0};
    r->mark.source = marked(&r->source);
    enum rgkv_err err = store_mark(r, &r->mark, why);
    if (!err && !r->resumes && (err = check_unshared(c, r->name, why)) && !store_mark(r, NULL, &unused))
        drop_undo(r);
    else if (err)
        buf_printf(why, "\nthe volume may not start until the same command has succeeded");
    buf_release(&unused);
    return err;
}

enum rgkv_err rollback_own(struct cluster *c, const char *name, struct walk_observer observer, struct rollback *ret_r,
                           struct buf *why)
{
    struct top_dir d;
    *ret_r = (struct rollback){.cluster = c, .observer = observer, .name = name};
    enum rgkv_err err = registry_stat(c, name, &d, why);
    return err ? err : take(c, ret_r, &d, why);
}

enum rgkv_err rollback_set_mark(struct rollback *r, bool takes_undo, struct buf *why)
{
    enum rgkv_err err = takes_undo && !r->resumes ? take_undo(r->cluster, r, why) : RGKV_OK;
    return err ? err : set_mark(r->cluster, r, why);
}

enum rgkv_err rollback_begin(struct cluster *c, const char *name, const char *snapshot, bool force,
                             struct walk_observer observer, struct rollback *ret_r, struct buf *why)
{
    struct top_dir d;
    *ret_r = (struct rollback){.cluster = c, .observer = observer, .name = name};
    enum rgkv_err err = registry_stat(c, name, &d, why);
    if (err == RGKV_NOT_FOUND)
        removal_suggest_restore(c, name, why);
    if (err)
        return err;
    uint32_t shard = c->reply.shard;
    ret_r->mark = d.mark;
    err = find_source(c, ret_r, snapshot, why);
    if (!err)
        err = take(c, ret_r, &d, why);
    if (!err)
        err = check_room(c, ret_r, shard, force, why);
    return err ? err : rollback_set_mark(ret_r, true, why);
}

/* Checks the marker first: if another command has taken over, the advice to resume would destroy newer data. */
static void explain_failure(const struct rollback *r, enum rgkv_err err, struct buf *why)
{
    struct buf unused = {0};
    struct top_dir d;
    enum rgkv_err seen = err == RGKV_UNREACHABLE ? err : registry_stat(r->cluster, r->name, &d, &unused);
    buf_release(&unused);
    if (seen == RGKV_NOT_FOUND || (!seen && d.ino != mirror_root(r->target))) {
        buf_printf(why, "\nthe volume was removed or renamed meanwhile");
    } else if (!seen && !d.mark.source.id) {
        buf_printf(why, "\nthe volume has no unfinished rollback any more: another command may have taken over");
    } else if (!seen && d.mark.source.id != r->source.id) {
        buf_printf(why, "\nanother command has taken the volume over: ");
        rollback_mark_explain(why, bytes_str(r->name), &d.mark, d.owner.token != 0);
    } else if (err == RGKV_STALE || (err == RGKV_DAMAGED && r->source.id != r->mark.undo.id)) {
        name_the_undo(r, why);
    } else {
        buf_printf(why, "\n%sthe volume does not start: ", seen ? "unless another command has taken over, " : "");
        rollback_mark_explain(why, bytes_str(r->name), &r->mark, false);
    }
}

enum rgkv_err rollback_copy(struct rollback *r, struct buf *why)
{
    struct mirror_source source = mirror_source_of(&r->source);
    source.path = r->path;
    return mirror_walk(r->target, &source, r->observer.report, r->observer.arg, why);
}

enum rgkv_err rollback_unmark(struct rollback *r, struct buf *why) { return store_mark(r, NULL, why); }

enum rgkv_err rollback_finish(struct rollback *r, struct buf *why)
{
    enum rgkv_err err = rollback_copy(r, why);
    if (!err)
        err = rollback_unmark(r, why);
    if (err)
        explain_failure(r, err, why);
    return err;
}

/* All is stored by now, so a release that fails only makes the next owner wait for the lease. */
void rollback_end(struct rollback *r)
{
    (void)mirror_release(r->target, NULL);
    r->target = NULL;
}
