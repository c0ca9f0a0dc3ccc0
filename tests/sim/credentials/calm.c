/* The manual's promises that need a quiet cluster, one request after the other. */
#include <stdio.h>

#include "auth/quota.h"
#include "kv/pin/pins.h"
#include "kv/txn/txn.h"
#include "tests/sim/credentials/gates.h"
#include "tests/sim/credentials/model.h"

#define REMOVAL_US 2000000u       /* rgkvfs-ctrl(5), "keys" */
#define COUNT_CURRENT_US 1100000u /* A count up to a second old may refuse a request. */

static struct bytes inside(const struct sim *s, const char *name, char to[static PATH_BYTES])
{
    int len = snprintf(to, PATH_BYTES, "%s/%s", s->credentials->dir.path, name);
    ASSERT(len < (int)PATH_BYTES);
    return bytes_str(to);
}

static void writer_expects(struct sim *s, struct kv_request q, const char *name, enum rgkv_err err, const char *what)
{
    char key[PATH_BYTES];
    q.key = inside(s, name, key);
    expect(s, s->credentials->tenants[WRITER].caller, &q, err, what);
}

static void delete_files(struct sim *s)
{
    struct sim_credentials *z = s->credentials;
    char key[PATH_BYTES];
    for (unsigned i = 0; i < ARRAY_LEN(tenant_files); i++) {
        struct kv_request q = {.op = KV_DELETE, .key = inside(s, tenant_files[i], key)};
        enum rgkv_err err = call_and_wait(s, z->tenants[WRITER].caller, &z->call, &q);
        if (err && err != RGKV_NOT_FOUND)
            sim_fail(s, "credentials: deleting %s gives %s", key, rgkv_err_name(err));
    }
}

/* Nameless files count for the limit, too. */
static void end_pins(struct sim *s, const struct tenant *t)
{
    uint32_t shard = kv_ino_shard(s->credentials->dir.ino, s->nshards);
    struct node_replica_info r;
    const struct pin_record *p;
    while (!s->failed && audit_leader(s, &r) && (p = pin_of_session(r.kv, shard, client_id(t->caller->client)))) {
        uint8_t data[PIN_TARGET_BYTES];
        le_write(data, p->target.ino, 8);
        le_write(data + 8, p->target.version, 8);
        struct kv_request q = {.op = KV_UNPIN, .shard = shard, .data = bytes_of(data, sizeof(data))};
        expect(s, t->caller, &q, RGKV_OK, "ending a pin");
    }
}

static void free_room(struct sim *s)
{
    for (enum role role = WRITER; role < GUEST; role++)
        end_pins(s, &s->credentials->tenants[role]);
    delete_files(s);
}

static void writer_is_confined(struct sim *s, const struct kv_request *q)
{
    struct sim_caller *c = s->credentials->tenants[WRITER].caller;
    if (!call_and_wait(s, c, &s->credentials->call, q))
        sim_fail(s, "credentials: operation %u reaches outside the directory", q->op);
}

static void line_is_confined(struct sim *s, const struct txn_line *line)
{
    struct buf data = {0};
    txn_caller_put(&data, &(struct txn_caller){0});
    txn_line_put(&data, line);
    writer_is_confined(s, &(struct kv_request){.op = KV_TXN, .data = buf_bytes(&data)});
    buf_release(&data);
}

/* Each request would succeed without confinement, which is rare among the random ones. Keys by number pass the gate. */
void calm_check_confinement(struct sim *s)
{
    const struct known_file *sibling = s->credentials->outside;
    char own_key[PATH_BYTES], taken_key[PATH_BYTES], free_key[PATH_BYTES];
    while (strcmp(sibling->path, s->credentials->sibling) != 0)
        sibling++;
    struct bytes own = inside(s, "a", own_key), taken = known_file_key(sibling, true, SECRET, taken_key);
    struct bytes unused = known_file_key(sibling, true, "new", free_key);
    sim_until(s, s->now_us + COUNT_CURRENT_US, NULL);
    free_room(s);
    writer_expects(s, (struct kv_request){.op = KV_PUT}, "a", RGKV_OK, "an empty file");
    writer_is_confined(s, &(struct kv_request){.op = KV_RENAME, .key = own, .key2 = unused});
    writer_is_confined(s, &(struct kv_request){.op = KV_HARD_LINK, .key = own, .key2 = unused});
    writer_is_confined(s, &(struct kv_request){.op = KV_EXCHANGE, .key = own, .key2 = taken});
    line_is_confined(s, &(struct txn_line){.verb = TXN_IF_EXISTS, .number = 1, .key = taken});
    line_is_confined(s, &(struct txn_line){.verb = TXN_PUT, .number = 1, .key = unused});
    line_is_confined(s, &(struct txn_line){.verb = TXN_RENAME, .number = 1, .key = own, .key2 = unused});
}

static void run_df(struct sim *s)
{
    struct sim_credentials *z = s->credentials;
    struct kv_request q = {.op = KV_XATTR_GET, .key = bytes_str(z->dir.path)};
    q.xattr_name = bytes_str(USAGE_SPACE_XATTR);
    expect(s, z->tenants[WRITER].caller, &q, RGKV_OK, "df");
}

static void check_df(struct sim *s)
{
    struct sim_credentials *z = s->credentials;
    run_df(s);
    struct reader r = reader_of(buf_bytes(&z->call.data));
    uint64_t max = read_le64(&r), used = read_le64(&r);
    if (max != z->max_bytes || used != max)
        sim_fail(s, "credentials: df shows %lu of %lu bytes in a full directory of %lu", used, max, z->max_bytes);
}

static void replace_by_txn(struct sim *s, struct bytes value)
{
    char from[PATH_BYTES], to[PATH_BYTES];
    struct buf data = {0};
    txn_caller_put(&data, &(struct txn_caller){0});
    txn_line_put(&data, &(struct txn_line){.verb = TXN_PUT, .number = 1, .key = inside(s, "b", to), .data = value});
    txn_line_put(&data, &(struct txn_line){.verb = TXN_REMOVE, .number = 2, .key = inside(s, "a", from)});
    writer_expects(s, (struct kv_request){.op = KV_TXN, .data = buf_bytes(&data)}, "a", RGKV_OK,
                   "a transaction that frees as much as it adds");
    buf_release(&data);
}

/* Deletes the file that fills the directory. The refusal leaves the leader with an exact account. */
static void empty_and_count(struct sim *s, const struct kv_request *too_large)
{
    writer_expects(s, (struct kv_request){.op = KV_DELETE}, "c", RGKV_OK, "emptying the directory");
    writer_expects(s, *too_large, "c", RGKV_QUOTA, "a file of one byte too many");
}

/* A removal makes the account stale, so df begins a count. The file is written while that count runs. */
static void fill_during_count(struct sim *s, const struct kv_request *fill)
{
    writer_expects(s, (struct kv_request){.op = KV_DELETE}, "a", RGKV_NOT_FOUND, "deleting a missing file");
    sim_until(s, s->now_us + COUNT_CURRENT_US, NULL);
    run_df(s);
    writer_expects(s, *fill, "c", RGKV_OK, "filling the directory during a count");
    sim_until(s, s->now_us + COUNT_CURRENT_US, NULL);
}

/* A transfer may be refused, for example to a member whose disk was lost. */
static bool lead_with(struct sim *s, const struct sim_machine *m, const struct node_replica_info *r)
{
    struct ctrl_command k = {.op = CTRL_TRANSFER, .gid = r->gid, .member = r->member};
    return !call_admin_and_wait(s, s->credentials->admin, &s->credentials->call, &k) && machine_leads(m, r->gid);
}

static bool lead_with_another(struct sim *s, const struct node_replica_info *leader)
{
    struct node_replica_info r;
    for (const struct sim_machine *m = s->machines; m < s->machines + s->n_machines; m++)
        for (unsigned i = 0; m->node && node_replica_info(m->node, i, &r); i++)
            if (r.raft && r.gid == leader->gid && r.member != leader->member)
                return lead_with(s, m, &r);
    return false;
}

/* The first leader comes back with an account that lacks the file. */
static void fill_through_another_leader(struct sim *s, const struct kv_request *fill)
{
    struct node_replica_info first;
    const struct sim_machine *m = s->failed ? NULL : audit_leader(s, &first);
    bool has_left = m && lead_with_another(s, &first);
    writer_expects(s, *fill, "c", RGKV_OK, "filling the directory through another leader");
    s->counts.quota_leaders_back += has_left && lead_with(s, m, &first);
}

/* A new leader holds reads until the caching clients have reported, so its count can be too late for the request. */
static void append_after_election(struct sim *s, struct kv_request append)
{
    char key[PATH_BYTES];
    uint64_t estimated_before = audit_estimated_bytes();
    append.key = inside(s, "c", key);
    enum rgkv_err err = call_and_wait(s, s->credentials->tenants[WRITER].caller, &s->credentials->call, &append);
    if (err != RGKV_QUOTA && (err || audit_estimated_bytes() == estimated_before))
        sim_fail(s, "credentials: one more byte after a write through another leader gives %s", rgkv_err_name(err));
}

void calm_check_limit(struct sim *s)
{
    struct sim_credentials *z = s->credentials;
    struct buf value = {0};
    free_room(s);
    uint64_t used = s->failed ? 0 : audit_used_bytes(s);
    ASSERT(used + USAGE_NAME_BYTES < z->max_bytes);
    size_t room = z->max_bytes - used - USAGE_NAME_BYTES;
    memset(buf_grow(&value, room + 1), '.', room + 1);

    struct kv_request too_large = {.op = KV_PUT, .data = buf_bytes(&value)};
    struct kv_request fill = {.op = KV_PUT, .data = bytes_first(too_large.data, room)};
    struct kv_request append = {.op = KV_APPEND, .data = bytes_str(".")};
    struct kv_request patch = {.op = KV_PATCH, .data = append.data, .n_ranges = 1, .ranges = &(struct kv_range){0, 1}};
    writer_expects(s, too_large, "a", RGKV_QUOTA, "a file of one byte too many");
    writer_expects(s, fill, "a", RGKV_OK, "a file that fills the directory");
    writer_expects(s, append, "a", RGKV_QUOTA, "one more byte");
    check_df(s);
    writer_expects(s, (struct kv_request){.op = KV_MKDIR}, "b", RGKV_QUOTA, "one more name");
    writer_expects(s, patch, "a", RGKV_OK, "overwriting in place");
    writer_expects(s, fill, "a", RGKV_OK, "replacing a file by one of its size");
    replace_by_txn(s, fill.data);
    writer_expects(s, (struct kv_request){.op = KV_DELETE}, "b", RGKV_OK, "deleting in a full directory");
    writer_expects(s, fill, "c", RGKV_OK, "using the space of a deleted file");

    empty_and_count(s, &too_large);
    fill_during_count(s, &fill);
    writer_expects(s, append, "c", RGKV_QUOTA, "one more byte after a write during a count");
    empty_and_count(s, &too_large);
    fill_through_another_leader(s, &fill);
    append_after_election(s, append);
    buf_release(&value);
}

static unsigned connections(const struct sim *s, const struct sim_caller *c)
{
    unsigned n = 0;
    for (unsigned i = 0; i < s->n_machines; i++)
        n += gate_is_connected(s, &s->machines[i], c);
    return n;
}

void calm_check_removal(struct sim *s)
{
    struct sim_credentials *z = s->credentials;
    struct tenant *t = &z->tenants[WRITER];
    struct buf text = {0};
    char key[PATH_BYTES];
    struct kv_request q = access_get();
    expect(s, z->admin, &q, RGKV_OK, "reading the list");
    if (s->failed)
        return;
    q = list_without(&z->call, "writer", &text);
    expect(s, z->admin, &q, RGKV_OK, "removing a key");
    buf_release(&text);
    t->removed_us = z->tenants[OTHER_WRITER].removed_us = s->now_us;
    if (!sim_until(s, s->now_us + REMOVAL_US, NULL))
        return;

    if (connections(s, t->caller))
        sim_fail(s, "two seconds after its key was removed a tenant has %u connections", connections(s, t->caller));
    q = (struct kv_request){.op = KV_DELETE, .key = inside(s, "c", key)};
    call_begin(s, t->caller, &z->call, &q, REMOVAL_US / 4);
    sim_until(s, s->now_us + REMOVAL_US / 2, NULL);
    if (z->call.busy || z->call.err != RGKV_UNREACHABLE)
        sim_fail(s, "a request with a removed key gives %s", z->call.busy ? "nothing" : rgkv_err_name(z->call.err));
    s->counts.keys_removed++;
}
