/* The workload. Each change is made once and never overwritten, so a copy either holds it or does not. */
#include <stdio.h>

#include "tests/sim/recover/model.h"
#include "tests/sim/reuse.h"

#define NAME_BYTES 32u
#define WRITE_TIMEOUT_US 1200000u

static struct bytes name_of(unsigned change, char name[static NAME_BYTES])
{
    snprintf(name, NAME_BYTES, FILE_PREFIX "%02u", change);
    return bytes_str(name);
}

uint64_t changes_named_in(struct bytes any)
{
    const size_t len = strlen(FILE_PREFIX);
    const uint8_t *at = any.len > 2 ? memmem(any.data, any.len - 2, FILE_PREFIX, len) : NULL;
    return at ? CHANGE(10 * (at[len] - '0') + at[len + 1] - '0') : 0;
}

uint64_t changes_up_to(uint32_t heal_s)
{
    return heal_s > FIRST_HEAL_S ? CHANGE(heal_s - FIRST_HEAL_S + 1) - CHANGE(LARGE_FILES) : 0;
}

static struct bytes contents_of(const struct sim *s, unsigned change)
{
    return change < LARGE_FILES ? bytes_of(s->recovery->large[change], LARGE_FILE_BYTES)
                                : bytes_of(s->recovery->large[0] + change, 20);
}

/* Shards never move in these runs. */
static struct known_group *group_of(struct sim *s, unsigned change)
{
    char name[NAME_BYTES];
    return &s->recovery->groups[1 + kv_key_shard(name_of(change, name), s->nshards)];
}

/* ---- writing ---- */

/* Machines that were given up may still have a quorum among themselves. What they acknowledge is only in old copies. */
static void write_ended(struct sim *s, struct call *call, const struct client_effect *e)
{
    const unsigned change = s->recovery->writing;
    struct known_group *g = group_of(s, change);
    sim_trace(s, "change %u of group %lu: %s", change, g->gid, rgkv_err_name(e->err));
    call->ended = NULL;
    if (e->err)
        return;
    g->acknowledged |= CHANGE(change);
    if (g->recoveries)
        g->forfeited |= CHANGE(change) & ~current_copies_hold(s, g->gid, NULL).changes;
}

static void write_file(struct sim *s, unsigned change)
{
    struct sim_recovery *r = s->recovery;
    char name[NAME_BYTES];
    struct kv_request q = {.op = KV_PUT, .key = name_of(change, name), .data = contents_of(s, change), .mode = 0644};
    r->writing = change;
    r->call.ended = write_ended;
    call_begin(s, r->writer, &r->call, &q, WRITE_TIMEOUT_US);
}

void changes_write(struct sim *s)
{
    if (!s->recovery->call.busy && s->recovery->next_file < CHANGES_MAX)
        write_file(s, s->recovery->next_file++);
}

void changes_await(struct sim *s)
{
    while (s->recovery->call.busy && !s->failed)
        pass(s, 2);
}

void changes_write_setting(struct sim *s)
{
    struct sim_recovery *r = s->recovery;
    struct ctrl_command k = {.op = CTRL_MACHINES};
    if (r->next_setting == FIRST_SMALL_FILE)
        return;
    k.machines.action = MACHINES_SET_HEAL;
    k.machines.heal_s = FIRST_HEAL_S + r->next_setting;
    check(s, !call_admin_and_wait(s, r->writer, &r->call, &k), "a setting is changed");
    r->groups[0].acknowledged |= CHANGE(r->next_setting++);
}

bool changes_first_setting_is_lost(const struct sim *s)
{
    return s->recovery->groups[0].forfeited & CHANGE(LARGE_FILES);
}

/* A recovery may have lost all settings. This healing time stands for no change. */
void changes_switch_healing_on(struct sim *s)
{
    struct ctrl_command k = {.op = CTRL_MACHINES, .machines = {.action = MACHINES_SET_HEAL, .heal_s = FIRST_HEAL_S}};
    if (!s->recovery->call.busy && !current_copies_hold(s, 0, NULL).changes)
        call_admin_begin(s, s->recovery->writer, &s->recovery->call, &k);
}

static struct bytes filler_in(const struct sim *s, uint32_t shard, char name[static NAME_BYTES])
{
    unsigned salt = 0;
    do
        snprintf(name, NAME_BYTES, FILLER_PREFIX "%c", 'a' + salt++);
    while (kv_key_shard(bytes_str(name), s->nshards) != shard);
    return bytes_str(name);
}

/* Fills a segment of the shard's log, so that earlier blocks can leave the log. */
static void write_fillers(struct sim *s, uint32_t shard)
{
    struct sim_recovery *r = s->recovery;
    char name[NAME_BYTES];
    struct kv_request q = {.op = KV_PUT, .key = filler_in(s, shard, name), .mode = 0644};
    q.data = bytes_from(bytes_of(r->large, sizeof(r->large)), 1);
    for (size_t bytes = 0; bytes < SIM_SEGMENT_BYTES; bytes += q.data.len)
        check(s, !call_and_wait(s, r->writer, &r->call, &q), "a filler is written");
}

void changes_begin(struct sim *s)
{
    struct sim_recovery *r = s->recovery;
    r->writer = call_caller_new(s, NULL);
    r->next_setting = LARGE_FILES;
    r->next_file = FIRST_SMALL_FILE;
    changes_write_setting(s); /* Without a healing time, no damaged copy is repaired. */
    for (unsigned i = 0; i < LARGE_FILES && !s->failed; i++) {
        ARRAY_FOR_EACH(uint8_t, byte, r->large[i], LARGE_FILE_BYTES)
            *byte = (uint8_t)draw(s, 256);
        write_file(s, i);
        changes_await(s);
    }
    for (uint32_t shard = 0; s->bed->has_extents && shard < s->nshards; shard++)
        write_fillers(s, shard);
}

/* ---- reading ---- */

static enum rgkv_err request(struct sim *s, struct bytes key, enum kv_op op, uint64_t timeout_us)
{
    struct sim_recovery *r = s->recovery;
    struct kv_request q = {.op = op, .key = key, .length = op == KV_GET ? LARGE_FILE_BYTES : 0};
    changes_await(s);
    if (!s->failed)
        call_begin(s, r->writer, &r->call, &q, timeout_us);
    changes_await(s);
    return s->failed ? RGKV_CANCELLED : r->call.err;
}

static bool some_member_has(struct sim *s, unsigned change)
{
    for (struct stored_at at = {0}; next_stored(s, group_of(s, change)->gid, &at);)
        if (trial_open(s, at.machine, at.stored).blocks & CHANGE(change) &&
            !trial_manifest_entry(at.machine, at.stored).kept)
            return true;
    return false;
}

/* A file stays if a member could supply its block. The cluster must then become healthy by itself. */
void changes_remove_damaged(struct sim *s)
{
    char name[NAME_BYTES];
    for (uint32_t shard = 0; shard < s->nshards; shard++)
        request(s, filler_in(s, shard, name), KV_DELETE, WRITE_TIMEOUT_US);
    for (unsigned i = 0; i < LARGE_FILES; i++) {
        if (some_member_has(s, i) || !request(s, name_of(i, name), KV_GET, WRITE_TIMEOUT_US))
            continue;
        s->recovery->removed |= CHANGE(i);
        sim_trace(s, "file %u is removed: %s", i,
                  rgkv_err_name(request(s, name_of(i, name), KV_DELETE, WRITE_TIMEOUT_US)));
    }
}

void changes_check_all_read(struct sim *s)
{
    char name[NAME_BYTES];
    struct sim_recovery *r = s->recovery;
    for (unsigned i = 0; i < CHANGES_MAX; i++) {
        const struct known_group *g = group_of(s, i);
        if (!(g->acknowledged & ~g->forfeited & ~r->removed & CHANGE(i)))
            continue;
        enum rgkv_err err = request(s, name_of(i, name), KV_GET, BED_WAIT_US);
        if (err ? err != RGKV_DAMAGED || some_member_has(s, i) : !bytes_eq(buf_bytes(&r->call.data), contents_of(s, i)))
            sim_fail(s, "the acknowledged file %u is wrong: %s", i, rgkv_err_name(err));
    }
    const uint64_t settings = r->groups[0].acknowledged & ~r->groups[0].forfeited;
    check(s, !(settings & ~current_copies_hold(s, 0, NULL).changes), "the acknowledged settings are kept");
}
