/* The first replica that applies a tenant's request shows its shard before and after. So these checks do not depend on
 * replies, and they also hold for requests whose outcome is unknown. */
#include "auth/quota.h"
#include "kv/usage/usage.h"
#include "tests/sim/credentials/model.h"
#include "tests/sim/tree.h"
#include "tests/unit/usage_recount.h"

static uint64_t file_hash(const struct name_entry *e)
{
    const struct kv_attr *a = &e->attr;
    const uint64_t fields[] = {a->ino, a->version, a->size, a->mode, a->uid, a->links};
    return hash64_seeded(bytes_of(fields, sizeof(fields)), hash64(bytes_str(e->path)));
}

static bool is_first_name(const struct tree *t, const struct name_entry *e, uint64_t dir)
{
    for (const struct name_entry *other = t->entries; other < e; other++)
        if (other->attr.ino == e->attr.ino && entry_is_below(other, dir))
            return false;
    return true;
}

/* The directory's attributes are the tenant's, but its name is not. */
static struct audit audit_take(struct kv *k, uint32_t shard, uint64_t dir)
{
    struct audit v = {0};
    struct tree t = tree_read(k, shard);
    for (unsigned i = 0; i < t.n; i++) {
        const struct name_entry *e = &t.entries[i];
        bool below = entry_is_below(e, dir);
        if (below || e->attr.ino == dir)
            v.inside += file_hash(e);
        if (below)
            v.used_bytes += USAGE_NAME_BYTES +
                            (e->attr.type != KV_DIR && is_first_name(&t, e, dir) ? kv_attr_allocated(&e->attr) : 0);
        else
            v.outside += e->attr.ino == dir ? hash64(bytes_str(e->path)) : file_hash(e);
    }
    mem_free(t.entries);
    return v;
}

/* A write that has waited for a count in vain is judged by an estimate, and may exceed the limit by its own size. */
static uint64_t estimated_bytes;

typeof(quota_charge) __real_quota_charge, __wrap_quota_charge;
enum quota_verdict __wrap_quota_charge(struct quota *q, uint64_t max, const struct kv_request *r,
                                       const struct quota_leader *w)
{
    uint64_t before = q->added;
    enum quota_verdict verdict = __real_quota_charge(q, max, r, w);
    estimated_bytes += verdict == QUOTA_SEEMS_TO_FIT ? q->added - before : 0;
    return verdict;
}

void audit_begin(void) { estimated_bytes = 0; }
uint64_t audit_estimated_bytes(void) { return estimated_bytes; }

/* A counter is exact, unless it is still being counted. */
static uint64_t bytes_allowed(const struct sim_credentials *z, struct kv *k, const struct kv_request *q)
{
    if (!q->max_bytes)
        return z->max_bytes + estimated_bytes;
    return counter_read((struct ledger){k, q->shard}, z->dir.ino).passes ? UINT64_MAX : z->max_bytes;
}

static const struct tenant *sender_of(const struct sim_credentials *z, const struct kv_request *q)
{
    for (const struct tenant *t = z->tenants; t < z->tenants + ROLES; t++)
        if (t->caller && client_id(t->caller->client) == q->client)
            return t;
    return NULL;
}

void credentials_before_apply(struct sim *s, struct kv *k, const struct kv_request *q)
{
    struct sim_credentials *z = s->credentials;
    struct kv_shard_status status;
    kv_shard_status(k, q->shard, &status);
    bool first = status.state == KV_SERVING && status.revision >= z->revisions[q->shard];
    z->audited = first ? sender_of(z, q) : NULL;
    if (z->audited)
        z->before = audit_take(k, q->shard, z->dir.ino);
}

void credentials_after_apply(struct sim *s, struct kv *k, const struct kv_request *q)
{
    struct sim_credentials *z = s->credentials;
    const struct tenant *t = z->audited;
    struct kv_shard_status status;
    if (!t)
        return;
    kv_shard_status(k, q->shard, &status);
    z->revisions[q->shard] = status.revision;
    struct audit after = audit_take(k, q->shard, z->dir.ino);
    const char *wrong = NULL;
    if (after.outside != z->before.outside)
        wrong = "has changed something outside its directory";
    else if (after.inside != z->before.inside && (t->role == READER || t->role == INVITE))
        wrong = "has changed a file without the right to write";
    else if (after.used_bytes > MAX(bytes_allowed(z, k, q), z->before.used_bytes))
        wrong = "has taken its directory beyond the limit";
    if (wrong)
        sim_fail(s, "tenant %u %s: operation %u on %.*s; %lu bytes were used, now %lu of %lu", t->role, wrong, q->op,
                 (int)q->key.len, q->key.len ? (const char *)q->key.data : "", z->before.used_bytes, after.used_bytes,
                 z->max_bytes);
    s->counts.tenant_changes += after.inside != z->before.inside;
}

const struct sim_machine *audit_leader(struct sim *s, struct node_replica_info *ret_r)
{
    uint32_t shard = kv_ino_shard(s->credentials->dir.ino, s->nshards);
    for (const struct sim_machine *m = s->machines; m < s->machines + s->n_machines; m++) {
        for (unsigned i = 0; m->node && node_replica_info(m->node, i, ret_r); i++) {
            struct kv_shard_status status = {0};
            if (ret_r->kv && machine_leads(m, ret_r->gid))
                kv_shard_status(ret_r->kv, shard, &status);
            if (status.state == KV_SERVING)
                return m;
        }
    }
    sim_fail(s, "no leader serves the tenants' directory");
    return NULL;
}

uint64_t audit_used_bytes(struct sim *s)
{
    uint64_t dir = s->credentials->dir.ino;
    struct node_replica_info r;
    uint32_t shard = kv_ino_shard(dir, s->nshards);
    return audit_leader(s, &r) ? audit_take(r.kv, shard, dir).used_bytes + usage_nameless_bytes(r.kv, shard, dir) : 0;
}
