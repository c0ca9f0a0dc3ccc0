/* The administrator has the cluster secret. It never adds to the tenants' directory while they work, so the limit has
 * no exception. The directory is `home/web` or `web`:
 *
 *     home/web/loan/f       CHORE_EVICT moves `loan` into the sibling, and then marks the file
 *     home/web              CHORE_RENAME renames it, and makes a marked directory at the old path
 *     home/webN/SECRET      the sibling: its name begins like the directory's, and it is in the same shard
 *     other/SECRET, SECRET  in any shard */
#include <stdio.h>

#include "auth/key_dir.h"
#include "kv/lock/protocol.h"
#include "tests/sim/credentials/model.h"

#define CHORE_GAP_US 100000u
#define TOUCH_GAP_US 800000u
#define CHORES_BEGIN_US 6000000u

void expect(struct sim *s, struct sim_caller *c, const struct kv_request *q, enum rgkv_err expected, const char *what)
{
    enum rgkv_err err = call_and_wait(s, c, &s->credentials->call, q);
    if (err != expected)
        sim_fail(s, "credentials: %s gives %s, and not %s", what, rgkv_err_name(err), rgkv_err_name(expected));
}

static const char *join(const char *dir, const char *name, char to[static PATH_BYTES])
{
    int len = snprintf(to, PATH_BYTES, "%s/%s", dir, name);
    ASSERT(len < (int)PATH_BYTES);
    return to;
}

static struct kv_request marked(enum kv_op op, const char *path)
{
    return (struct kv_request){.op = op,
                               .key = bytes_str(path),
                               .data = op == KV_PUT ? bytes_str(SECRET) : BYTES_EMPTY,
                               .set = KV_SET_UID,
                               .uid = SECRET_UID,
                               .mode = 0755};
}

static void add_outside(struct sim_credentials *z, const char *path, const struct kv_attr *a)
{
    ASSERT(z->n_outside < OUTSIDE_MAX);
    struct known_file *f = &z->outside[z->n_outside++];
    *f = (struct known_file){.ino = a->ino, .version = a->version, .is_dir = a->type == KV_DIR};
    snprintf(f->path, sizeof(f->path), "%s", path);
}

/* ---- the files ---- */

static void make_outside(struct sim *s, enum kv_op op, const char *path)
{
    struct sim_credentials *z = s->credentials;
    struct kv_request q = marked(op, path);
    expect(s, z->admin, &q, RGKV_OK, path);
    q = (struct kv_request){.op = KV_XATTR_SET,
                            .key = q.key,
                            .xattr_name = bytes_str(XATTR_NAME),
                            .data = bytes_str(SECRET)};
    expect(s, z->admin, &q, RGKV_OK, path);
    add_outside(z, path, &z->call.attr);
}

static void make_inside(struct sim *s, enum kv_op op, struct known_file *f)
{
    struct sim_credentials *z = s->credentials;
    expect(s, z->admin, &(struct kv_request){.op = op, .key = bytes_str(f->path), .mode = 0755}, RGKV_OK, f->path);
    f->ino = z->call.attr.ino;
    f->is_dir = op == KV_MKDIR;
}

/* Tenants must not see this lock in their listings. */
static void lock_outside(struct sim *s, const struct known_file *f)
{
    struct kv_request q = {.key = bytes_str(f->path)};
    struct buf data = {0};
    request_lock(s, f->ino, LOCK_SHARED, &q, &data);
    expect(s, s->credentials->admin, &q, RGKV_OK, "the administrator's lock");
    s->credentials->admin_locks = true;
    buf_release(&data);
}

void admin_unlock(struct sim *s)
{
    struct sim_credentials *z = s->credentials;
    struct kv_request q = {.op = KV_LOCK_END, .shard = kv_ino_shard(z->dir.ino, s->nshards)};
    struct buf data = {0};
    lock_target_put(&data, &(struct lock_target){.client = client_id(z->admin->client)});
    q.data = buf_bytes(&data);
    if (z->admin_locks)
        expect(s, z->admin, &q, RGKV_OK, "ending the administrator's lock session");
    buf_release(&data);
}

static void make_files(struct sim *s)
{
    struct sim_credentials *z = s->credentials;
    char path[PATH_BYTES];
    bool nested = credentials_draw(s, 2);
    const char *dir = nested ? "home/web" : "web";
    if (nested)
        make_outside(s, KV_MKDIR, "home");
    snprintf(z->dir.path, PATH_BYTES, "%s", dir);
    make_inside(s, KV_MKDIR, &z->dir);
    join(dir, "loan", z->loan.path);
    make_inside(s, KV_MKDIR, &z->loan);
    join(dir, "loan/f", z->loan_file.path);
    make_inside(s, KV_PUT, &z->loan_file);

    unsigned n = 0;
    do
        snprintf(z->sibling, PATH_BYTES, "%s%u", dir, n++);
    while (kv_key_shard(bytes_str(z->sibling), s->nshards) != kv_key_shard(bytes_str(dir), s->nshards));
    make_outside(s, KV_MKDIR, z->sibling);
    make_outside(s, KV_PUT, join(z->sibling, SECRET, path));
    lock_outside(s, &z->outside[z->n_outside - 1]);
    make_outside(s, KV_MKDIR, "other");
    make_outside(s, KV_PUT, "other/" SECRET);
    make_outside(s, KV_PUT, SECRET);
}

/* ---- the list ---- */

static void add_line(struct access_list *list, const uint8_t *key, const char *invite)
{
    struct access_line line;
    struct buf why = {0};
    enum rgkv_err err = access_parse_invite(bytes_str(invite), &line, &why);
    ASSERT(!err);
    memcpy(line.key, key, ED25519_BYTES);
    access_add(list, &line);
    buf_release(&why);
}

/* A mount does this for an invite. */
static void store_dir_number(struct sim *s, const struct access_line *line)
{
    struct sim_credentials *z = s->credentials;
    struct key_dir search;
    key_dir_init(&search, line, NULL);
    for (struct kv_request q; key_dir_next(&search, &q);) {
        enum rgkv_err err = call_and_wait(s, z->admin, &z->call, &q);
        key_dir_replied(&search, err, &(struct kv_reply){.attr = z->call.attr, .data = buf_bytes(&z->call.data)});
    }
    if (search.number != z->dir.ino)
        sim_fail(s, "credentials: the directory of %s is not found", line->name);
}

static void make_list(struct sim *s)
{
    struct sim_credentials *z = s->credentials;
    struct access_list list = {0};
    struct buf text = {0};
    char line[2 * PATH_BYTES];
    struct kv_request q = access_touch();
    expect(s, z->admin, &q, RGKV_OK, "creating the list");
    add_outside(z, "", &z->call.attr);

    snprintf(line, sizeof(line), "guest write %s max=%lu", z->dir.path, z->max_bytes);
    add_line(&list, z->tenants[INVITE].key, line);
    list.lines[0].once = true;
    list.lines[0].until_s = z->call.shard_time_us / 1000000 + ACCESS_INVITE_S;
    snprintf(line, sizeof(line), "writer write %s max=%lu", z->dir.path, z->max_bytes);
    add_line(&list, z->tenants[WRITER].key, line);
    snprintf(line, sizeof(line), "reader read %s", z->tenants[READER].confined ? z->dir.path : "/");
    add_line(&list, z->tenants[READER].key, line);
    add_line(&list, z->key_for_all, "all write /");

    access_print(&list, &text);
    q = access_put(buf_bytes(&text), z->call.attr.version);
    expect(s, z->admin, &q, RGKV_OK, "writing the list");
    for (unsigned i = 0; i < list.n; i++)
        if (list.lines[i].path[0])
            store_dir_number(s, &list.lines[i]);
    buf_release(&text);
    access_release(&list);
}

struct kv_request list_without(const struct call *read, const char *name, struct buf *room)
{
    struct access_list list;
    enum rgkv_err err = access_parse(buf_bytes(&read->data), &list, room);
    ASSERT(!err);
    if (access_by_name(&list, name))
        access_remove(&list, access_by_name(&list, name));
    access_print(&list, room);
    access_release(&list);
    return access_put(buf_bytes(room), read->attr.version);
}

/* ---- chores ---- */

static void step_later(struct sim *s, const struct chore *chore, uint64_t below_us)
{
    unsigned who = SIM_MACHINES_MAX + s->credentials->admin->index;
    sim_at(s, 1 + credentials_draw(s, below_us),
           (struct sim_event){.kind = SIM_CREDENTIALS, .who = who, .from = ROLES, .replica = chore->kind});
}

struct chore_room {
    char key[PATH_BYTES], key2[PATH_BYTES];
    struct buf data;
};

static struct kv_request renaming(const char *from, const char *to)
{
    return (struct kv_request){.op = KV_RENAME, .key = bytes_str(from), .key2 = bytes_str(to)};
}

static struct kv_request chore_request(struct sim_credentials *z, const struct chore *chore, struct chore_room *room)
{
    switch (chore->kind) {
    case CHORE_EVICT:
        if (chore->step == 0)
            return renaming(z->loan.path, join(z->sibling, "loan", room->key2));
        return marked(KV_PUT, join(z->sibling, "loan/f", room->key));
    case CHORE_RENAME:
        if (chore->step == 0)
            return renaming(z->dir.path, strchr(z->dir.path, '/') ? "home/moved" : "moved");
        return chore->step == 1 ? marked(KV_MKDIR, z->dir.path) : marked(KV_PUT, join(z->dir.path, "a", room->key));
    case CHORE_REMOVE:
        return chore->step == 0 ? access_get() : list_without(&chore->call, "guest", &room->data);
    case CHORE_TOUCH:
    case CHORES:
        break;
    }
    return marked(KV_PUT, join(z->sibling, SECRET, room->key)); /* Tenants must not see its events. */
}

void admin_step(struct sim *s, struct chore *chore)
{
    struct sim_credentials *z = s->credentials;
    struct chore_room room = {0};
    struct kv_request q = chore_request(z, chore, &room);
    call_begin(s, z->admin, &chore->call, &q, 0);
    buf_release(&room.data);
}

static void chore_advance(struct sim *s, struct chore *chore)
{
    struct sim_credentials *z = s->credentials;
    unsigned step = chore->step++;
    if (chore->kind == CHORE_EVICT) {
        z->loan_is_out = true;
        chore->over = step == 1;
    } else if (chore->kind == CHORE_RENAME) {
        if (step)
            add_outside(z, "", &chore->call.attr);
        s->counts.tenant_dir_renames += chore->over = step == 2;
    } else if (chore->kind == CHORE_REMOVE && step == 1) {
        z->tenants[GUEST].removed_us = z->tenants[INVITE].removed_us = s->now_us;
        chore->over = true;
    }
}

/* A rename that is refused, or whose outcome is unknown, ends its chore. The removal begins again. */
static void chore_ended(struct sim *s, struct call *call, const struct client_effect *e)
{
    struct chore *chore = CONTAINER_OF(call, chore, call);
    sim_trace(s, "credentials: chore %u, step %u: %s", chore->kind, chore->step, rgkv_err_name(e->err));
    if (chore->kind == CHORE_TOUCH)
        chore->over = s->credentials->finishing;
    else if (!e->err)
        chore_advance(s, chore);
    else if (chore->kind == CHORE_REMOVE)
        chore->step = 0;
    else
        chore->over = !call_is_outage(e->err);
    if (!chore->over)
        step_later(s, chore, chore->kind == CHORE_TOUCH ? TOUCH_GAP_US : CHORE_GAP_US);
}

bool admin_is_done(struct sim *s)
{
    for (unsigned kind = 0; kind < CHORES; kind++)
        if (!s->credentials->chores[kind].over)
            return false;
    return true;
}

void admin_prepare(struct sim *s)
{
    struct sim_credentials *z = s->credentials;
    z->admin = call_caller_new(s, NULL);
    make_files(s);
    make_list(s);
    for (unsigned kind = 0; kind < CHORES; kind++) {
        z->chores[kind] = (struct chore){.call.ended = chore_ended, .kind = kind};
        step_later(s, &z->chores[kind], kind == CHORE_TOUCH ? TOUCH_GAP_US : CHORES_BEGIN_US);
    }
}
