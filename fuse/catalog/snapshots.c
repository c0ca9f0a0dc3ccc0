#include "fuse/catalog/snapshots.h"

#include <stdio.h>
#include <time.h>

#include "base/quote.h"
#include "base/removed_volume.h"
#include "base/staging_name.h"
#include "base/suggest.h"
#include "client/volume_list/volume_list.h"
#include "ctrl/snapshot/list.h"
#include "fuse/catalog/lasting.h"
#include "fuse/catalog/registry.h"
#include "kv/snapshot/fs_snapshot.h"

#define NAME_ATTEMPTS_MAX 100u

/* The directory that has a name today, and the controller's list. */
struct search {
    struct cluster *c;
    const char *volume;
    struct top_dir dir; /* Its `ino` is 0 if no directory has the name. */
    struct buf list;
    bool takes_incomplete;
};

#define FOR_EACH_SNAPSHOT(e, s)                                                                                        \
    for (struct reader r_ = reader_of(buf_bytes(&(s)->list)); fs_snapshot_list_next(&r_, &(e));)

static bool is_missing(enum rgkv_err err) { return err == RGKV_NOT_FOUND || err == RGKV_NOT_DIR; }

/* A credential for one directory may not see other directories' snapshots, so its request names the directory. */
static enum rgkv_err read_list(struct search *s, struct buf *why)
{
    struct client_request q = {.kind = CLIENT_READ, .read = CTRL_READ_ALL_SNAPSHOTS};
    if (net_client_has_own_key(s->c->client))
        q.number = s->dir.ino;
    enum rgkv_err err = cluster_ask(s->c, &q, why);
    if (err)
        return err;
    s->list = s->c->reply.data;
    s->c->reply.data = (struct buf){0};
    struct reader r = reader_of(buf_bytes(&s->list));
    for (struct fs_snapshot_entry e; fs_snapshot_list_next(&r, &e);)
        continue;
    return r.ok ? RGKV_OK : FAILURE(why, RGKV_PROTOCOL, "the list of snapshots is malformed");
}

/* `volume` may be NULL. The caller releases the list in each case. */
static enum rgkv_err search_begin(struct search *s, struct cluster *c, const char *volume, struct buf *why)
{
    *s = (struct search){.c = c, .volume = volume};
    enum rgkv_err err = volume ? registry_stat(c, volume, &s->dir, why) : RGKV_OK;
    return err && !is_missing(err) ? err : read_list(s, why);
}

void snapshots_print_name(const char *volume, const char *name, struct buf *out)
{
    struct buf text = {0};
    buf_printf(&text, "%s@%s", volume, name);
    quote_shell(out, buf_bytes(&text));
    buf_release(&text);
}

static enum rgkv_err refuse(const struct search *s, const char *name, enum rgkv_err err, const char *cause,
                            struct buf *why)
{
    buf_set(why, bytes_str("the snapshot "));
    snapshots_print_name(s->volume, name, why);
    return FAILURE(why, err, " %s", cause);
}

/* ---- names ---- */

static bool is_own(const struct search *s, const struct fs_snapshot *f)
{
    return f->scope.ino && (s->dir.ino ? f->scope.ino == s->dir.ino : !strcmp(f->scope.directory, s->volume));
}

bool snapshots_knows(struct cluster *c, const char *volume)
{
    struct search s;
    struct fs_snapshot_entry e;
    struct buf unused = {0};
    uint64_t usual_us = c->timeout_us;
    c->timeout_us = MIN(usual_us, VOLUME_LIST_GROUP_US);
    bool is_known = !search_begin(&s, c, volume, &unused) && s.dir.ino;
    c->timeout_us = usual_us;
    FOR_EACH_SNAPSHOT(e, &s)
        is_known |= is_own(&s, &e.snapshot);
    buf_release(&s.list);
    buf_release(&unused);
    return is_known;
}

size_t snapshots_split(struct cluster *c, const char *word)
{
    char volume[KEY_COMPONENT_BYTES_MAX + 1];
    size_t first = (size_t)(strchr(word + 1, '@') - word);
    for (size_t len = MIN(strlen(word) - 2, KEY_COMPONENT_BYTES_MAX); len > first; len--) {
        (void)snprintf(volume, sizeof volume, "%.*s", (int)len, word);
        if (word[len] == '@' && snapshots_knows(c, volume))
            return len;
    }
    return first;
}

/* Prefers the directory's own snapshot to a cluster-wide one, and a newer snapshot to an older one. */
static bool choose(const struct search *s, const char *name, struct fs_snapshot *ret_f)
{
    struct fs_snapshot_entry e;
    *ret_f = (struct fs_snapshot){0};
    FOR_EACH_SNAPSHOT(e, s)
        if (!strcmp(e.snapshot.name, name) && (is_own(s, &e.snapshot) || (!e.snapshot.scope.ino && !ret_f->id)))
            *ret_f = e.snapshot;
    return ret_f->id;
}

static enum rgkv_err refuse_name(const struct search *s, const char *name, struct buf *why)
{
    struct suggestion near = suggestion_for(bytes_str(name));
    struct fs_snapshot_entry e;
    struct fs_snapshot best = {0};
    bool is_earlier = false;
    FOR_EACH_SNAPSHOT(e, s) {
        near.best = best.id ? best.name : NULL;
        if (!e.snapshot.scope.ino || is_own(s, &e.snapshot))
            suggestion_consider(&near, e.snapshot.name);
        else
            is_earlier |= !strcmp(e.snapshot.scope.directory, s->volume) && !strcmp(e.snapshot.name, name);
        if (near.best == e.snapshot.name)
            best = e.snapshot;
    }
    if (is_earlier)
        return refuse(s, name, RGKV_NOT_FOUND,
                      "is of an earlier directory of that name: rename the current one, unless rgkvfs volume list "
                      "has the earlier one under another name",
                      why);
    buf_set(why, bytes_str(s->dir.ino ? "there is no snapshot " : "there is no such volume, and no snapshot "));
    snapshots_print_name(s->volume, name, why);
    if (best.id) {
        buf_printf(why, "; did you mean ");
        snapshots_print_name(s->volume, best.name, why);
        buf_put_u8(why, '?');
    } else if (!s->dir.ino) {
        buf_printf(why, "; rgkvfs volume list names the snapshots of removed volumes");
    }
    return RGKV_NOT_FOUND;
}

/* Gives the present name and rollback marker of the directory of an own snapshot. "": the directory is gone. */
static enum rgkv_err find_present(struct cluster *c, const struct fs_snapshot *f,
                                  char ret_name[static KEY_COMPONENT_BYTES_MAX + 1], struct rollback_mark *ret_mark,
                                  struct buf *why)
{
    uint8_t room[KEY_NUMBER_BYTES];
    struct volume_entry e;
    const struct kv_request q = {.op = KV_VOLUME_STAT,
                                 .key = key_for_ino(f->scope.ino, room),
                                 .data = VOLUME_WITH_MARKS};
    enum rgkv_err err = cluster_ask_kv(c, q, why);
    struct reader r = reader_of(buf_bytes(&c->reply.data));
    *ret_name = '\0';
    *ret_mark = (struct rollback_mark){0};
    if (err)
        return is_missing(err) ? RGKV_OK : err;
    if (!volume_entry_next(&r, &e))
        return FAILURE(why, RGKV_PROTOCOL, "a node sent a malformed description of a directory");
    if (e.ino == f->scope.ino) { /* Otherwise it was moved into another directory. */
        (void)snprintf(ret_name, KEY_COMPONENT_BYTES_MAX + 1, "%.*s", (int)e.name.len, (const char *)e.name.data);
        (void)rollback_mark_parse(e.mark, ret_mark);
    }
    return RGKV_OK;
}

/* ---- the directory in a snapshot ---- */

/* Visits the top-level names of the shard in the snapshot. */
static enum rgkv_err scan_shard(struct cluster *c, const struct volume_snapshot *v,
                                void (*visit)(void *arg, const struct kv_dirent *d), void *arg, struct buf *why)
{
    struct buf after = {0};
    enum rgkv_err err;
    do {
        const struct kv_request q = {.op = KV_LIST,
                                     .fs_snapshot = v->id,
                                     .shard = v->shard,
                                     .list_after = buf_bytes(&after)};
        err = cluster_ask_kv(c, q, why);
        struct reader r = reader_of(err ? BYTES_EMPTY : buf_bytes(&c->reply.data));
        for (struct kv_dirent d; kv_dirent_next(&r, &d); buf_set(&after, d.name))
            if (d.attr.ino)
                visit(arg, &d);
        if (!err && (!r.ok || (c->reply.more && !c->reply.data.len)))
            err = FAILURE(why, RGKV_PROTOCOL, "a node sent a malformed listing");
    } while (!err && c->reply.more);
    buf_release(&after);
    return err;
}

static enum rgkv_err ask_directory(struct cluster *c, const struct volume_snapshot *v, enum kv_op op, struct buf *why)
{
    const struct kv_request q = {.op = op, .fs_snapshot = v->id, .shard = v->shard, .key = bytes_str(v->directory)};
    return cluster_ask_kv(c, q, why);
}

/* An `ino` of 0 accepts any directory. */
static enum rgkv_err stat_directory(struct cluster *c, struct volume_snapshot *v, struct buf *why)
{
    enum rgkv_err err = ask_directory(c, v, KV_STAT, why);
    if (err)
        return err;
    if (c->reply.attr.type != KV_DIR || (v->ino && v->ino != c->reply.attr.ino))
        return RGKV_NOT_FOUND;
    v->attr = c->reply.attr;
    v->ino = v->attr.ino;
    return RGKV_OK;
}

static void take_old_name(void *arg, const struct kv_dirent *d)
{
    struct volume_snapshot *v = arg;
    if (d->attr.ino == v->ino)
        (void)snprintf(v->directory, sizeof v->directory, "%.*s", (int)d->name.len, (const char *)d->name.data);
}

/* Treats an empty directory as missing from the snapshot. A credential for one directory may not list the shard, and
 * sees a directory that is newer than the snapshot as empty (fs_snapshot.h). */
static enum rgkv_err check_not_newer(struct cluster *c, struct volume_snapshot *v, struct buf *why)
{
    enum rgkv_err err = ask_directory(c, v, KV_LIST, why);
    return err || c->reply.data.len ? err : RGKV_NOT_FOUND;
}

static enum rgkv_err locate_by_number(struct cluster *c, struct volume_snapshot *v, struct buf *why)
{
    v->shard = kv_ino_shard(v->ino, c->view.nshards);
    enum rgkv_err err = stat_directory(c, v, why);
    if (!err && !v->is_own && net_client_has_own_key(c->client))
        return check_not_newer(c, v, why);
    if (!is_missing(err))
        return err;
    err = scan_shard(c, v, take_old_name, v, why);
    if (err == RGKV_NOT_PERMITTED) /* That credential would have found its directory under any name. */
        return RGKV_NOT_FOUND;
    return err ? err : stat_directory(c, v, why);
}

/* Searches all shards, because a renamed directory stays in the shard of its first name. */
static enum rgkv_err locate_by_name(struct cluster *c, struct volume_snapshot *v, struct buf *why)
{
    uint32_t first = kv_key_shard(bytes_str(v->directory), c->view.nshards);
    enum rgkv_err err = RGKV_NOT_FOUND;
    for (uint32_t i = 0; i < c->view.nshards && is_missing(err); i++) {
        v->shard = (first + i) % c->view.nshards;
        err = stat_directory(c, v, why);
    }
    return err;
}

static bool is_left_out(struct cluster *c, const struct volume_snapshot *v, struct buf *why)
{
    const struct kv_request q = {.op = KV_XATTR_GET,
                                 .fs_snapshot = v->id,
                                 .shard = v->shard,
                                 .key = bytes_str(v->directory),
                                 .xattr_name = bytes_str(FS_SNAPSHOT_LEFT_OUT_XATTR)};
    return !cluster_ask_kv(c, q, why);
}

static enum rgkv_err locate(const struct search *s, const struct fs_snapshot *f, struct volume_snapshot *ret_v,
                            struct buf *why)
{
    struct volume_snapshot v = {.id = f->id, .time_s = f->time_s, .is_own = f->scope.ino != 0};
    if (f->incomplete && !s->takes_incomplete)
        return refuse(s, f->name, RGKV_NOT_PERMITTED,
                      SNAPSHOTS_INCOMPLETE ". A mount with -o snapshot= shows what is left of it", why);
    v.is_incomplete = f->incomplete;
    v.ino = v.is_own ? f->scope.ino : s->dir.ino;
    memcpy(v.name, f->name, sizeof v.name);
    (void)snprintf(v.directory, sizeof v.directory, "%s", v.is_own && !s->dir.ino ? f->scope.directory : s->volume);
    enum rgkv_err err = v.ino ? locate_by_number(s->c, &v, why) : locate_by_name(s->c, &v, why);
    if (err == RGKV_STALE)
        return refuse(s, f->name, RGKV_NOT_FOUND, "has just been dropped", why);
    if (is_missing(err) && f->incomplete)
        return refuse(s, f->name, RGKV_NOT_PERMITTED, SNAPSHOTS_INCOMPLETE ". It does not have that directory", why);
    if (is_missing(err) && f->scheduled && s->dir.ino && is_left_out(s->c, &v, why))
        return refuse(s, f->name, RGKV_NOT_PERMITTED, "has left the volume out, because of snapshots=off", why);
    if (is_missing(err))
        return refuse(s, f->name, RGKV_NOT_FOUND, "does not have that directory", why);
    if (err)
        return err;
    if (attr_is_rolling_back(&v.attr))
        return refuse(s, f->name, RGKV_NOT_PERMITTED, "was taken during a rollback, so it has half a volume", why);
    *ret_v = v;
    return RGKV_OK;
}

static enum rgkv_err find(struct cluster *c, const char *volume, const char *name, bool takes_incomplete,
                          struct volume_snapshot *ret_s, struct buf *why)
{
    struct search s;
    struct fs_snapshot f;
    enum rgkv_err err = search_begin(&s, c, volume, why);
    s.takes_incomplete = takes_incomplete;
    if (!err)
        err = choose(&s, name, &f) ? locate(&s, &f, ret_s, why) : refuse_name(&s, name, why);
    buf_release(&s.list);
    return err;
}

enum rgkv_err snapshots_find(struct cluster *c, const char *volume, const char *name, struct volume_snapshot *ret_s,
                             struct buf *why)
{
    return find(c, volume, name, false, ret_s, why);
}

enum rgkv_err snapshots_find_to_read(struct cluster *c, const char *word, struct volume_snapshot *ret_s,
                                     struct buf *why)
{
    struct buf volume = {0};
    size_t len = snapshots_split(c, word);
    buf_put(&volume, bytes_of(word, len));
    enum rgkv_err err = find(c, buf_string(&volume), word + len + 1, true, ret_s, why);
    buf_release(&volume);
    return err;
}

/* Accepts a snapshot that a recovery has flagged as incomplete. The snapshot was complete when the rollback set its
 * marker. If the marker has survived the recovery, so have all earlier changes of its shard. So that shard still has
 * all its data of the snapshot. */
enum rgkv_err snapshots_find_marked(struct cluster *c, const char *volume, uint64_t id, struct volume_snapshot *ret_s,
                                    struct buf *why)
{
    struct search s;
    struct fs_snapshot_entry e;
    struct fs_snapshot f = {0};
    enum rgkv_err err = search_begin(&s, c, volume, why);
    s.takes_incomplete = true;
    FOR_EACH_SNAPSHOT(e, &s)
        if (e.snapshot.id == id && (!e.snapshot.scope.ino || is_own(&s, &e.snapshot)))
            f = e.snapshot;
    if (!err)
        err = f.id ? locate(&s, &f, ret_s, why) : FAILURE(why, RGKV_NOT_FOUND, "the snapshot was dropped");
    buf_release(&s.list);
    return err;
}

/* ---- taking and dropping ---- */

static enum rgkv_err send_command(struct cluster *c, enum ctrl_op op, const struct fs_snapshot *f, struct buf *why)
{
    struct ctrl_command k = {.op = op, .snapshot.scope = f->scope};
    memcpy(k.snapshot.name, f->name, sizeof f->name);
    return cluster_ask(c, &(struct client_request){.kind = CLIENT_ADMIN, .admin = &k}, why);
}

static enum rgkv_err take_by_time(struct cluster *c, struct fs_snapshot *f, struct buf *why)
{
    size_t len = strftime(f->name, sizeof f->name, "%Y.%m.%d-%H.%M.%S", gmtime(&(time_t){time(NULL)}));
    enum rgkv_err err = send_command(c, CTRL_SNAPSHOT_TAKE, f, why);
    for (unsigned n = 2; err == RGKV_EXISTS && n <= NAME_ATTEMPTS_MAX; n++) {
        (void)snprintf(f->name + len, sizeof f->name - len, "-%u", n);
        err = send_command(c, CTRL_SNAPSHOT_TAKE, f, why);
    }
    return err;
}

enum rgkv_err snapshots_take(struct cluster *c, const char *volume, const char *name, struct volume_snapshot *ret_s,
                             struct buf *why)
{
    struct search s = {.c = c, .volume = volume};
    struct fs_snapshot f = {0};
    bool is_named = name && *name;
    enum rgkv_err err = is_named ? fs_snapshot_name_check(bytes_str(name), why) : RGKV_OK;
    if (!err)
        err = registry_stat(c, volume, &s.dir, why);
    if (!err)
        err = registry_check_unmarked(volume, &s.dir, why);
    if (err)
        return err;
    f.scope.ino = s.dir.ino;
    f.scope.shard = kv_ino_shard(s.dir.ino, c->view.nshards);
    (void)snprintf(f.scope.directory, sizeof f.scope.directory, "%s", volume);
    (void)snprintf(f.name, sizeof f.name, "%s", is_named ? name : "");
    err = is_named ? send_command(c, CTRL_SNAPSHOT_TAKE, &f, why) : take_by_time(c, &f, why);
    if (err == RGKV_EXISTS)
        return refuse(&s, f.name, err, "exists already", why);
    return err ? err : snapshots_find(c, volume, f.name, ret_s, why);
}

/* Writes the record first, so that no purge takes the snapshot for an ordinary one and drops it. */
enum rgkv_err snapshots_take_lasting(struct cluster *c, const char *volume, const char *name, struct buf *why)
{
    struct volume_snapshot s;
    struct buf unused = {0};
    enum rgkv_err err = lasting_note(c, volume, name, why);
    if (!err)
        err = snapshots_take(c, volume, name, &s, why);
    if (err && err != RGKV_UNREACHABLE && snapshots_find(c, volume, name, &s, &unused) == RGKV_NOT_FOUND)
        (void)!lasting_forget(c, volume, name, &unused);
    buf_release(&unused);
    return err;
}

/* Also accepts the former name of a removed or deleted directory, even if a new directory has that name. */
static enum rgkv_err choose_to_drop(const struct search *s, const char *name, struct fs_snapshot *ret_f,
                                    struct rollback_mark *ret_mark, struct buf *why)
{
    char present[KEY_COMPONENT_BYTES_MAX + 1];
    struct fs_snapshot_entry e;
    bool is_chosen = choose(s, name, ret_f);
    *ret_mark = s->dir.mark;
    if (is_chosen && s->dir.ino && ret_f->scope.ino)
        return RGKV_OK;
    FOR_EACH_SNAPSHOT(e, s) {
        const struct fs_snapshot *f = &e.snapshot;
        if (!f->scope.ino || strcmp(f->scope.directory, s->volume) != 0 || strcmp(f->name, name) != 0)
            continue;
        enum rgkv_err err = find_present(s->c, f, present, ret_mark, why);
        if (err || !*present || (!s->dir.ino && text_starts(present, REMOVED_PREFIX))) {
            *ret_f = *f;
            return err;
        }
    }
    if (!is_chosen)
        return refuse_name(s, name, why);
    if (ret_f->scope.ino)
        return refuse(s, name, RGKV_NOT_FOUND, "has another name now, as its volume has: see rgkvfs volume list", why);
    (void)refuse(s, name, RGKV_NOT_PERMITTED,
                 "is of the whole cluster; to drop it for all volumes, run in a mount: ", why);
    buf_printf(why, "rmdir .ctrl/snapshots/");
    quote_shell(why, bytes_str(name));
    return RGKV_NOT_PERMITTED;
}

static enum rgkv_err drop(const struct search *s, const struct fs_snapshot *f, const struct rollback_mark *mark,
                          struct buf *why)
{
    if (f->id == mark->source.id || f->id == mark->undo.id)
        return refuse(s, f->name, RGKV_BUSY, "is needed by an unfinished rollback: see rgkvfs status", why);
    return send_command(s->c, CTRL_SNAPSHOT_DROP, f, why);
}

enum rgkv_err snapshots_drop(struct cluster *c, const char *volume, const char *name, struct buf *why)
{
    struct search s;
    struct fs_snapshot f;
    struct rollback_mark mark;
    enum rgkv_err err = search_begin(&s, c, volume, why);
    if (!err)
        err = choose_to_drop(&s, name, &f, &mark, why);
    if (!err)
        err = drop(&s, &f, &mark, why);
    buf_release(&s.list);
    return err;
}

enum rgkv_err snapshots_drop_all(struct cluster *c, const char *directory, struct buf *why)
{
    struct search s;
    struct fs_snapshot_entry e;
    enum rgkv_err err = search_begin(&s, c, directory, why);
    FOR_EACH_SNAPSHOT(e, &s)
        if (!err && s.dir.ino && is_own(&s, &e.snapshot)) {
            if ((err = lasting_size(c, &e.snapshot, &(uint64_t){0}, why)) == RGKV_NOT_FOUND)
                err = send_command(c, CTRL_SNAPSHOT_DROP, &e.snapshot, why);
            err = err == RGKV_NOT_FOUND || err == RGKV_NOT_PERMITTED ? RGKV_OK : err;
        }
    buf_release(&s.list);
    return err;
}

/* ---- by scope ---- */

enum rgkv_err snapshots_all(struct cluster *c, struct fs_snapshot **ret_all, size_t *ret_n, struct buf *why)
{
    struct search s;
    struct fs_snapshot_entry e;
    struct fs_snapshot *all = NULL;
    size_t n = 0, cap = 0;
    enum rgkv_err err = search_begin(&s, c, NULL, why);
    FOR_EACH_SNAPSHOT(e, &s)
        if (!err && e.snapshot.scope.ino) {
            ARRAY_RESERVE_ONE(all, n, cap);
            all[n++] = e.snapshot;
        }
    buf_release(&s.list);
    *ret_all = all;
    *ret_n = n;
    return err;
}

enum rgkv_err snapshots_locate(struct cluster *c, const struct fs_snapshot *f, struct volume_snapshot *ret_s,
                               struct buf *why)
{
    return locate(&(struct search){.c = c, .volume = f->scope.directory}, f, ret_s, why);
}

enum rgkv_err snapshots_drop_exactly(struct cluster *c, const struct fs_snapshot *f, struct buf *why)
{
    char present[KEY_COMPONENT_BYTES_MAX + 1];
    struct rollback_mark mark;
    enum rgkv_err err = find_present(c, f, present, &mark, why);
    return err ? err : drop(&(struct search){.c = c, .volume = f->scope.directory}, f, &mark, why);
}

/* ---- lists ---- */

static bool find_listed(struct bytes entries, uint64_t ino, char ret_name[static KEY_COMPONENT_BYTES_MAX + 1])
{
    struct reader r = reader_of(entries);
    for (struct volume_entry e; volume_entry_next(&r, &e);)
        if (e.ino == ino)
            return snprintf(ret_name, KEY_COMPONENT_BYTES_MAX + 1, "%.*s", (int)e.name.len, e.name.data) > 0;
    return false;
}

static enum rgkv_err list_add(const struct search *s, const struct fs_snapshot_entry *e, struct bytes entries,
                              json_t *list, struct buf *why)
{
    const struct fs_snapshot *f = &e->snapshot;
    char present[KEY_COMPONENT_BYTES_MAX + 1] = "";
    enum rgkv_err err = RGKV_OK;
    bool is_other = f->scope.ino && s->volume && !is_own(s, f);
    bool is_listed = f->scope.ino && find_listed(entries, f->scope.ino, present);
    if (!f->scope.ino && !s->volume)
        return RGKV_OK;
    if (is_other && (is_listed ? !removed_volume_was(present, s->volume) : strcmp(f->scope.directory, s->volume) != 0))
        return RGKV_OK;
    if (f->scope.ino && !is_listed)
        err = find_present(s->c, f, present, &(struct rollback_mark){0}, why);
    else if (!f->scope.ino && !f->incomplete)
        err = locate(s, f, &(struct volume_snapshot){0}, why);
    if (err)
        return err == RGKV_NOT_FOUND || err == RGKV_NOT_PERMITTED ? RGKV_OK : err;
    const char *volume = *present ? present : f->scope.ino ? f->scope.directory : s->volume;
    json_add(list, json_pack("{so so so so so sb sb sb}", "volume", json_name(bytes_str(volume)), "name",
                             json_name(bytes_str(f->name)), "id", json_count(f->id), "time", json_count(f->time_s),
                             "held_bytes", json_count(e->held_bytes), "own", f->scope.ino != 0, "incomplete",
                             f->incomplete, "orphan", f->scope.ino && !*present));
    return RGKV_OK;
}

static enum rgkv_err make_list(struct cluster *c, const char *volume, struct bytes entries, bool only_temporary,
                               json_t **ret_list, struct buf *why)
{
    struct search s;
    struct fs_snapshot_entry e;
    json_t *list = json_array();
    enum rgkv_err err = search_begin(&s, c, volume, why);
    FOR_EACH_SNAPSHOT(e, &s)
        if (!err && (!only_temporary || staging_is_name(bytes_str(e.snapshot.name))))
            err = list_add(&s, &e, entries, list, why);
    buf_release(&s.list);
    if (err) {
        json_decref(list);
        return err;
    }
    buf_clear(why);
    *ret_list = list;
    return RGKV_OK;
}

enum rgkv_err snapshots_list(struct cluster *c, const char *volume, struct bytes entries, json_t **ret_list,
                             struct buf *why)
{
    return make_list(c, volume, entries, false, ret_list, why);
}

enum rgkv_err snapshots_list_temporary(struct cluster *c, json_t **ret_list, struct buf *why)
{
    return make_list(c, NULL, BYTES_EMPTY, true, ret_list, why);
}

struct neighbours {
    uint64_t ino;
    json_t *names;
};

static void add_neighbour(void *arg, const struct kv_dirent *d)
{
    const struct neighbours *n = arg;
    if (d->attr.ino != n->ino && !bytes_eq(d->name, bytes_str(RECORDS_DIR)))
        json_add(n->names, json_text(d->name));
}

enum rgkv_err snapshots_neighbours(struct cluster *c, const struct volume_snapshot *s, json_t **ret_names,
                                   struct buf *why)
{
    struct neighbours n = {s->ino, json_array()};
    enum rgkv_err err = scan_shard(c, s, add_neighbour, &n, why);
    if (err)
        json_decref(n.names);
    else
        *ret_names = n.names;
    return err;
}
