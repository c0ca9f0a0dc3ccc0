/* The logged operations on sessions and claims. Each changes some claims, and then settles their files. */
#include "kv/expiry/lifetimes.h"
#include "kv/lock/fence.h"
#include "kv/lock/locks.h"
#include "kv/pin/pins.h"

/* ---- after a change ---- */

static void claim_delete(struct op *o, struct claim *c)
{
    row_delete(o->k, row_claim(o->q->shard, c->holder->session.token, c->head.ino));
    claim_remove(o->k->locks, c);
}

void locked_file_publish(struct op *o, struct locked_file *f, const struct claim *replied)
{
    struct locks *l = o->k->locks;
    for (unsigned i = 0; i < f->n_claims; i++) {
        struct claim *c = f->claims[i];
        if (c->dirty)
            claim_store(o->k, c);
        if (!claim_refresh(l, c) || c == replied || c->holder->session.ending)
            continue;
        ARRAY_RESERVE_ONE(l->changes, l->n_changes, l->changes_room);
        l->changes[l->n_changes++] = (struct lock_change){o->q->shard, c->holder->session.client, c->head.ino};
    }
}

static void file_grant(struct op *o, struct locked_file *f)
{
    queue_build(o->k->locks, f);
    queue_grant(f, o->revision);
    queue_build(o->k->locks, f);
}

void claim_drop(struct op *o, struct claim *c)
{
    struct locked_file *f = c->file;
    claim_delete(o, c);
    if (locked_file_remove_if_unclaimed(o->k->locks, o->q->shard, f))
        return;
    file_grant(o, f);
    claim_delegate_if_alone(f->claims[0], o->revision);
    locked_file_publish(o, f, NULL);
}

void holder_requeue(struct op *o, struct holder *h)
{
    struct tree_key done = {0};
    for (struct tree_node *n; (n = tree_after(h->contended, done));) {
        const struct claim *c = CONTAINER_OF(n, claim, in_contended);
        done = n->key;
        if (!c->is_exact || !c->n_wants)
            continue;
        file_grant(o, c->file);
        locked_file_publish(o, c->file, NULL);
        op_advance(o);
    }
}

/* ---- KV_LOCK ---- */

static void update_apply(struct op *o, struct claim *c, const struct lock_update *u)
{
    bool renaming = claim_is_renaming(c);
    if (u->serial < c->serial)
        return; /* The mount gave this update up, and a later one overtook it. */
    claim_update(c, u, o->q->flags & KV_SHARED_ONLY, o->revision);
    if (claim_is_empty(c) && !(u->flags & UPDATE_STAYS)) {
        claim_drop(o, c);
        return;
    }
    file_grant(o, c->file);
    if (!renaming)
        claim_delegate_if_alone(c, o->revision);
    locked_file_publish(o, c->file, c);
}

/* False for a root session that the mount has given up. */
static bool is_current(const struct lock_session *s, const struct lock_update *u)
{
    return !s->ending && (s->dir != LOCK_ROOT || s->root_epoch == u->root_epoch);
}

/* The client's session for the directory, which is created if needed. NULL: there are too many. */
static struct holder *holder_open(struct op *o, const struct lock_update *u, uint64_t dir)
{
    struct locks *l = o->k->locks;
    const struct kv_request *q = o->q;
    unsigned n = 0;
    struct holder *h = holder_after(l, q->shard, q->client, 0);
    for (; h; h = holder_after(l, q->shard, q->client, h->session.token), n++)
        if (h->session.dir == dir && is_current(&h->session, u))
            return h;
    if (n >= CLIENT_LOCK_SESSIONS_MAX || l->shards[q->shard].n_sessions >= SHARD_LOCK_SESSIONS_MAX)
        return NULL;
    h = holder_add(l, &(struct lock_session){.shard = q->shard,
                                             .client = q->client,
                                             .token = o->revision,
                                             .dir = dir,
                                             .root_epoch = dir == LOCK_ROOT ? u->root_epoch : 0,
                                             .host = u->host});
    holder_store(o->k, h);
    return h;
}

static bool is_removed(struct op *o, const struct locked_file *f)
{
    return f && !index_has(o, o->q->ino) && !o->moved.known;
}

void lock_probe_removed(struct op *o)
{
    const struct locked_file *f = locked_file_find(o->k->locks, o->q->shard, o->q->ino);
    if (is_removed(o, f))
        location_proof(o, f);
}

/* Programs may still have a removed file open, so it can be locked for as long as it has claims. NOT_FOUND lets the
 * mount that removed it grant locks on its own, so a file with claims must not give that result. */
static enum rgkv_err claim_create(struct op *o, const struct locked_file *f, const struct lock_update *u)
{
    struct locks *l = o->k->locks;
    struct meta m;
    bool found = op_find_file(o, &m);
    if (!found && !is_removed(o, f))
        return RGKV_NOT_FOUND;
    const struct claim *proof = found ? NULL : location_proof(o, f);
    if (!found && !proof)
        return o->k->format >= FORMAT_RECOVERY ? RGKV_NOT_PERMITTED : RGKV_NOT_FOUND;
    uint64_t dir = found ? location_top(o, &m) : proof->holder->session.dir;
    uint64_t parent = found ? location_parent(o, &m) : proof->parent;
    if (dir == LOCK_ROOT && bar_covers(o->k, o->q->shard, o->q->client, u->root_epoch))
        return RGKV_STALE;
    if (u->n_wants == 0)
        return RGKV_OK;
    if (l->shards[o->q->shard].n_claims >= SHARD_CLAIMS_MAX || (f && f->n_claims >= FILE_CLAIMS_MAX))
        return RGKV_NO_LOCKS;
    struct holder *h = holder_open(o, u, dir);
    if (!h || h->session.n_claims >= SESSION_CLAIMS_MAX)
        return RGKV_NO_LOCKS;
    if (found && !o->nameless)
        location_index(o, &m);
    struct claim *c = claim_add(l, h, u->ino);
    c->parent = parent;
    update_apply(o, c, u);
    return RGKV_OK;
}

static void holder_expire(struct op *o, struct holder *h);

/* The mount may never have received the reply that named this session, so it may never close it. It opens a claim in
 * a later epoch only when no program holds a lost lock. The session ends through a bar, which stops its late writes. */
static void expire_if_superseded(struct op *o, struct holder *h, const struct lock_update *u)
{
    if (h->session.ending || h->session.root_epoch > u->root_epoch)
        return;
    holder_expire(o, h);
    op_advance(o);
}

static enum rgkv_err open_apply(struct op *o, const struct lock_update *u)
{
    struct locked_file *f = locked_file_find(o->k->locks, o->q->shard, u->ino);
    struct claim *c = claim_find(f, o->q->client);
    if (!c)
        return claim_create(o, f, u);
    if (c->holder->session.dir == LOCK_ROOT && bar_covers(o->k, o->q->shard, o->q->client, u->root_epoch))
        return RGKV_STALE;
    if (!is_current(&c->holder->session, u)) {
        expire_if_superseded(o, c->holder, u);
        return RGKV_MOVING;
    }
    update_apply(o, c, u);
    return RGKV_OK;
}

static enum rgkv_err token_apply(struct op *o, const struct lock_update *u)
{
    const struct kv_request *q = o->q;
    struct holder *h = holder_find(o->k->locks, q->shard, q->client, u->token);
    struct claim *c = claim_find(locked_file_find(o->k->locks, q->shard, u->ino), q->client);
    if (!h || h->session.ending)
        return RGKV_FENCED;
    if (c && c->holder == h)
        update_apply(o, c, u);
    return RGKV_OK;
}

enum rgkv_err lock_update_execute(struct op *o)
{
    struct lock_update u;
    bool checked = lock_update_parse(o->q->data, &u);
    ASSERT(checked);
    enum rgkv_err err = u.token ? token_apply(o, &u) : open_apply(o, &u);
    range_set_release(&u.holdings);
    return err;
}

/* ---- the end of a session ---- */

void holder_delete(struct op *o, struct holder *h)
{
    while (h->claims)
        claim_drop(o, CONTAINER_OF(h->claims, claim, in_claims));
    owner_session_ended(o->k, o->q->shard, h->session.token);
    if (session_owns_volume(&h->session)) {
        lifetimes_resume(o->k, o->q->shard);
        pins_end_session(o->k, o->q->shard, h->session.client);
    }
    row_delete(o->k, row_lock_session(o->q->shard, h->session.token));
    holder_remove(o->k->locks, h);
}

/* The holdings of an ending session stay, but its wants must delay nobody. */
static void claim_stop_waiting(struct op *o, struct claim *c)
{
    c->dirty = c->n_wants > 0;
    c->n_wants = 0;
    if (claim_is_empty(c)) {
        claim_drop(o, c);
        return;
    }
    file_grant(o, c->file);
    locked_file_publish(o, c->file, NULL);
}

static void holder_expire(struct op *o, struct holder *h)
{
    if (h->session.dir != LOCK_ROOT && !h->session.revoked && !fencing_misses_rename(o->k, &h->session)) {
        holder_delete(o, h);
        return;
    }
    if (h->session.ending)
        return;
    h->session.ending = true;
    holder_store(o->k, h);
    struct tree_key done = {0};
    for (struct tree_node *n; (n = tree_after(h->contended, done));) {
        done = n->key;
        claim_stop_waiting(o, CONTAINER_OF(n, claim, in_contended));
    }
}

/* Ends a session whose mount grants no more locks: the mount has said so, or its lease has run out. */
static void holder_end_lease(struct op *o, struct holder *h)
{
    if (h->session.revoked) {
        h->session.revoked = false;
        holder_store(o->k, h);
    }
    holder_expire(o, h);
}

static struct lock_target target_of(const struct kv_request *q)
{
    struct lock_target target;
    bool checked = lock_target_parse(q->data, &target);
    ASSERT(checked);
    return target;
}

enum rgkv_err lock_close(struct op *o)
{
    struct lock_target target = target_of(o->q);
    if (target.client != o->q->client)
        return RGKV_NOT_PERMITTED;
    struct holder *h = holder_find(o->k->locks, o->q->shard, target.client, target.token);
    if (h && fencing_misses_rename(o->k, &h->session))
        holder_end_lease(o, h);
    else if (h)
        holder_delete(o, h);
    return RGKV_OK;
}

/* Fences the client's sessions at once. The client's mount may still grant locks from its holdings, so the sessions
 * keep these holdings, and the files cannot leave the fenced directories (P159). A session in the root is fenced in all
 * directories. */
void lock_end_client(struct op *o)
{
    uint64_t client = target_of(o->q).client, token = 0;
    for (struct holder *h; (h = holder_after(o->k->locks, o->q->shard, client, token));) {
        token = h->session.token;
        if (o->k->format >= FORMAT_FOLLOWERS && session_is_of_directory(&h->session) && !h->session.ending)
            h->session.revoked = true;
        holder_expire(o, h);
    }
}

void lock_after_settle(struct op *o)
{
    struct fence f;
    uint64_t token = 0;
    if (!fence_parse(o->q->fence, &f))
        return;
    for (struct holder *h; (h = holder_after(o->k->locks, o->q->shard, f.client, token));) {
        token = h->session.token;
        if (h->session.ending)
            holder_expire(o, h);
    }
}

/* A barred session keeps its holdings until it is closed or expires, so that its programs have time to stop. */
static void epoch_bar(struct op *o, const struct lock_target *target)
{
    uint32_t shard = o->q->shard;
    bar_raise(o->k, shard, target->client, target->root_epoch);
    struct holder *h = holder_after(o->k->locks, shard, target->client, 0);
    for (; h; h = holder_after(o->k->locks, shard, target->client, h->session.token)) {
        struct lock_session *s = &h->session;
        if (s->dir != LOCK_ROOT || s->barred || !bar_covers(o->k, shard, s->client, s->root_epoch))
            continue;
        s->barred = true;
        holder_store(o->k, h);
    }
}

enum rgkv_err lock_end_lease(struct kv *k, const struct kv_request *q, struct kv_reply *r)
{
    struct op o = op_begin(k, q);
    struct lock_target target = target_of(q);
    if (q->op == KV_LOCK_BAR) {
        epoch_bar(&o, &target);
        return RGKV_OK;
    }
    struct holder *h = holder_find(k->locks, q->shard, target.client, target.token);
    if (!h || session_has_lease(&h->session) == (q->op == KV_LOCK_BARRED))
        return RGKV_OK;
    if (q->op == KV_LOCK_BARRED)
        holder_delete(&o, h);
    else
        holder_end_lease(&o, h);
    op_advance(&o);
    return RGKV_OK;
}
