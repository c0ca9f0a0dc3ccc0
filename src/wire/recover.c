/* MSG_RECOVER, and the JSON of its reply. The tables below name each field once, for both directions. */
#include "wire/recover.h"

#include <stddef.h>
#include <stdio.h>

#include "base/json.h"
#include "wire/codec.h"
#include "wire/fields.h"

static void recover_encode(const struct msg *m, struct body_out *o)
{
    const struct msg_recover *r = &m->recover;
    const uint64_t numbers[] = {r->step,     r->gid,   r->incarnation, r->member,
                                r->since_us, r->stamp, r->ticket,      r->history};
    ARRAY_FOR_EACH(const uint64_t, number, numbers, ARRAY_LEN(numbers))
        put_number(o, *number);
    put_bytes(o, r->lost);
}

static void recover_decode(struct body_in *in, struct msg *m)
{
    struct msg_recover *r = &m->recover;
    uint64_t *const numbers[] = {&r->gid,   &r->incarnation, &r->member, &r->since_us,
                                 &r->stamp, &r->ticket,      &r->history};
    r->step = (enum recover_step)in_range(in, take_number(in), 0, RECOVER_STEP_COUNT - 1);
    for (unsigned i = 0; i < ARRAY_LEN(numbers); i++)
        *numbers[i] = take_number(in);
    r->lost = take_bytes(in, RECOVER_LOST_MAX * sizeof(uint64_t));
}

const struct codec codec_recover = {
    .name = "RECOVER",
    .struct_bytes = sizeof(struct msg_recover),
    .shape = {.numbers = 9},
    .bulk_max = RECOVER_LOST_MAX * sizeof(uint64_t),
    .encode = recover_encode,
    .decode = recover_decode,
};

const char *copy_defect_phrase(uint64_t defect)
{
    static const char *const phrases[DEFECT_COUNT] = {
        [DEFECT_NONE] = "it can continue",
        [DEFECT_GONE] = "its files are gone",
        [DEFECT_TABLE] = "its table does not open",
        [DEFECT_LOG] = "its log is missing or unreadable",
        [DEFECT_INCOMPLETE] = "it was still being copied",
    };
    return defect < DEFECT_COUNT ? phrases[defect] : "its files cannot be used";
}

/* ---- the fields. Their names in C are their keys, so they must not be renamed. ---- */

enum field_type { FIELD_NUMBER, FIELD_FLAG, FIELD_TEXT };

struct field {
    const char *key; /* NULL ends a table. */
    enum field_type type;
    size_t offset, bytes;
};

/* clang-format off */
#define FIELD(owner, name) \
    {#name, _Generic(((struct owner *)0)->name, uint64_t: FIELD_NUMBER, bool: FIELD_FLAG, char *: FIELD_TEXT), \
     offsetof(struct owner, name), sizeof(((struct owner *)0)->name)}
#define NODE(name) FIELD(node_state, name)
#define COPY(name) FIELD(copy_state, name)

static const struct field node_fields[] = {
    NODE(node), NODE(cluster), NODE(format), NODE(now_us), NODE(election_us), NODE(view), NODE(addr), NODE(host),
    NODE(is_saving), {0}};
static const struct field copy_fields[] = {
    COPY(gid), COPY(incarnation), COPY(member), COPY(history), COPY(applied), COPY(last), COPY(bad_rows), COPY(stamp),
    COPY(ticket), COPY(leads), COPY(is_healthy), COPY(is_starting), COPY(is_old), COPY(is_removed), COPY(has_files),
    COPY(lacks_space), COPY(needs_lost_block), COPY(has_failed), COPY(is_inspected), COPY(found.defect),
    COPY(found.log_is_damaged), COPY(found.table_is_damaged), COPY(found.reach.index), COPY(found.reach.term),
    COPY(found.promise.index), COPY(found.promise.term), COPY(found.change.index), COPY(found.change.term), {0}};
static const struct field peer_fields[] = {
    FIELD(peer_state, node), FIELD(peer_state, addr), FIELD(peer_state, is_given_up), FIELD(peer_state, is_heard), {0}};
static const struct field group_fields[] = {
    FIELD(group_state_in_view, gid), FIELD(group_state_in_view, incarnation), {0}};
static const struct field member_fields[] = {
    FIELD(raft_member, id), FIELD(raft_member, node), FIELD(raft_member, voter), FIELD(raft_member, addr), {0}};
/* clang-format on */

/* Numbers are sent as signed integers with the same 64 bits. */
static json_t *fields_json(const struct field *f, const void *from)
{
    json_t *o = json_object();
    for (; f->key; f++) {
        const void *at = (const char *)from + f->offset;
        json_put(o, f->key,
                 f->type == FIELD_NUMBER ? json_integer(*(const int64_t *)at)
                 : f->type == FIELD_FLAG ? json_boolean(*(const bool *)at)
                                         : json_text(bytes_str(at)));
    }
    return o;
}

static void take_fields(const struct field *f, const json_t *o, void *to)
{
    for (; f->key; f++) {
        void *at = (char *)to + f->offset;
        if (f->type == FIELD_NUMBER)
            *(uint64_t *)at = (uint64_t)json_integer_value(json_object_get(o, f->key));
        else if (f->type == FIELD_FLAG)
            *(bool *)at = json_is_true(json_object_get(o, f->key));
        else
            snprintf(at, f->bytes, "%s", json_get_string(o, f->key));
    }
}

static json_t *with_members(json_t *o, const struct raft_config *c)
{
    json_t *members = json_array();
    ARRAY_FOR_EACH(const struct raft_member, m, c->members, c->n)
        json_add(members, fields_json(member_fields, m));
    json_put(o, "members", members);
    return o;
}

static void take_members(const json_t *o, struct raft_config *c)
{
    const json_t *members = json_object_get(o, "members");
    for (c->n = 0; c->n < MIN(json_array_size(members), MEMBERS_MAX); c->n++)
        take_fields(member_fields, json_array_get(members, c->n), &c->members[c->n]);
}

/* ---- the state ---- */

void node_state_encode(const struct node_state *s, struct buf *out)
{
    json_t *o = fields_json(node_fields, s), *copies = json_array(), *peers = json_array(), *groups = json_array();
    ARRAY_FOR_EACH(const struct copy_state, c, s->copies, s->n_copies)
        json_add(copies, with_members(fields_json(copy_fields, c), &c->found.config));
    ARRAY_FOR_EACH(const struct peer_state, p, s->peers, s->n_peers)
        json_add(peers, fields_json(peer_fields, p));
    ARRAY_FOR_EACH(const struct group_state_in_view, g, s->groups, s->n_groups)
        json_add(groups, with_members(fields_json(group_fields, g), &g->members));
    json_put(o, "copies", copies);
    json_put(o, "peers", peers);
    json_put(o, "groups", groups);
    json_print(o, out);
}

static void *take_list(const json_t *list, const struct field *fields, size_t item_bytes, unsigned *ret_n)
{
    *ret_n = (unsigned)MIN(json_array_size(list), REPLICAS_MAX + GROUPS_MAX + BOOT_EPOCHS_MAX);
    char *all = mem_zalloc((*ret_n + 1) * item_bytes);
    for (unsigned i = 0; i < *ret_n; i++)
        take_fields(fields, json_array_get(list, i), all + i * item_bytes);
    return all;
}

bool node_state_decode(struct bytes text, struct node_state *ret_s)
{
    json_t *o = json_parse(text);
    const json_t *copies = json_object_get(o, "copies"), *groups = json_object_get(o, "groups");
    struct node_state s = {0};
    take_fields(node_fields, o, &s);
    bool is_valid = s.node && copies;
    if (is_valid) {
        s.copies = take_list(copies, copy_fields, sizeof(*s.copies), &s.n_copies);
        s.peers = take_list(json_object_get(o, "peers"), peer_fields, sizeof(*s.peers), &s.n_peers);
        s.groups = take_list(groups, group_fields, sizeof(*s.groups), &s.n_groups);
        for (unsigned i = 0; i < s.n_copies; i++)
            take_members(json_array_get(copies, i), &s.copies[i].found.config);
        for (unsigned i = 0; i < s.n_groups; i++)
            take_members(json_array_get(groups, i), &s.groups[i].members);
        *ret_s = s;
    }
    json_decref(o);
    return is_valid;
}

void node_state_release(struct node_state *s)
{
    mem_free(s->copies);
    mem_free(s->peers);
    mem_free(s->groups);
    *s = (struct node_state){0};
}
