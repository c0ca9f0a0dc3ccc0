/* Input: u8 {which parser}, then what somebody wrote to a control file or gave as --controllers. What is let in is within its
 * bounds, and whoever is refused hears why. */
#include "ctrl/backup/backup_text.h"
#include "ctrl/machines/admin.h"
#include "ctrl/status/roll_call.h"
#include "ctrl/status/status_json.h"
#include "ctrl/text/text.h"
#include "fuse/cli/command/text_rows.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/wire_frame.h"

#include <stdlib.h>

#define GROUPS 64u

static void told(enum rgkv_err err, struct buf *why)
{
    ASSERT(!err == !why->len);
    buf_release(why);
}

static void join(struct bytes text)
{
    static struct ctrl_join_group groups[GROUPS];
    struct buf why = {0};
    unsigned n = 0;
    enum rgkv_err err = ctrl_parse_join(text, groups, GROUPS, &n, &why);
    struct ctrl_command c = {.op = CTRL_JOIN, .client = 1, .n_groups = n, .groups = groups};
    if (!err)
        err = ctrl_command_check(&c, &why); /* what cannot be said without a state */
    for (unsigned i = 0; !err && i < n; i++) {
        ASSERT(groups[i].gid && groups[i].n && groups[i].n <= MEMBERS_MAX);
        for (unsigned k = 0; k < groups[i].n; k++)
            ASSERT(ctrl_addr_valid(bytes_str(groups[i].addrs[k])));
    }
    ASSERT(err || (n && n <= GROUPS));
    told(err, &why);
}

static void leave(struct bytes text)
{
    uint64_t gids[GROUPS];
    struct buf why = {0};
    unsigned n = 0;
    enum rgkv_err err = ctrl_parse_leave(text, gids, GROUPS, &n, &why);
    ASSERT(err || (n && n <= GROUPS));
    told(err, &why);
}

static void move(struct bytes text)
{
    uint32_t shard;
    uint64_t gid;
    struct buf why = {0};
    told(ctrl_parse_move(text, &shard, &gid, &why), &why);
}

static void abandon(struct bytes text)
{
    uint64_t gid = 0;
    struct buf why = {0};
    told(ctrl_parse_abandon(text, &gid, &why), &why);
}

static void member(struct bytes text)
{
    struct ctrl_command c;
    struct buf why = {0};
    enum rgkv_err err = ctrl_parse_member(text, &c, &why);
    ASSERT(err || c.op != CTRL_ADD_MEMBER || ctrl_addr_valid(bytes_str(c.addr)));
    told(err, &why);
}

static void leader(struct bytes text)
{
    uint64_t id = 0;
    struct buf why = {0};
    told(ctrl_parse_leader(text, &id, &why), &why);
}

static void query(struct bytes text)
{
    int64_t num = 0;
    struct buf why = {0};
    enum rgkv_err err = ctrl_parse_query(text, &num, &why);
    ASSERT(err || num >= -1);
    told(err, &why);
}

static void addrs(struct bytes text)
{
    char list[MEMBERS_MAX][ADDR_BYTES_MAX];
    struct buf why = {0};
    unsigned n = 0;
    enum rgkv_err err = ctrl_parse_addrs(text, list, MEMBERS_MAX, &n, &why);
    ASSERT(err || (n && n <= MEMBERS_MAX));
    for (unsigned i = 0; !err && i < n; i++)
        ASSERT(ctrl_addr_valid(bytes_str(list[i])));
    told(err, &why);
}

/* As it comes from a person: made plain, and then read as a list of groups. */
static void typed(struct bytes text)
{
    struct buf plain = {0}, why = {0};
    enum rgkv_err err = ctrl_plain_text(text, &plain, &why);
    for (size_t i = 0; i < plain.len; i++)
        ASSERT(plain.data[i] < 127 && plain.data[i] != 0 && plain.data[i] != '#');
    if (!err)
        join(buf_bytes(&plain));
    told(err, &why);
    buf_release(&plain);
}

/* Any input as the text of a control file, as a name, and as the controller's judgement. */
static void as_json(struct bytes text)
{
    struct problems list = {0};
    struct buf out = {0};
    json_t *judgement = json_parse(text), *all = json_object();
    problems_from_json(judgement, &list);
    problems_to_json(&list, all);
    json_put(all, "moves", text_rows_json("moves", text));
    json_put(all, "name", json_name(text));
    json_print(all, &out);
    for (size_t i = 0; i + 1 < out.len; i++)
        ASSERT(out.data[i] >= ' ' && out.data[i] < 128);
    json_decref(judgement);
    problems_release(&list);
    buf_release(&out);
}

static void as_machines_command(struct bytes text)
{
    struct ctrl_command c = {0};
    struct buf why = {0};
    enum rgkv_err err = machines_parse(text, &c, &why);
    ASSERT(err || c.op == CTRL_GROWTH || (c.op == CTRL_MACHINES && machines_action_is_admin(c.machines.action)));
    told(err, &why);
}

static void as_backup_command(struct bytes text)
{
    struct backup_command k, again;
    struct buf why = {0}, line = {0};
    enum rgkv_err err = backup_parse(text, &k, &why);
    if (!err) {
        backup_print_command(&k, &line);
        ASSERT(!backup_parse(buf_bytes(&line), &again, &why) && again.run == k.run && again.period_s == k.period_s);
    }
    buf_release(&line);
    told(err, &why);
}

/* Any input as a node's reply to a roll call. */
static void as_account(struct bytes text)
{
    static const char controllers[][ADDR_BYTES_MAX] = {"a:1", "b:1", "c:1"};
    struct roll_call call;
    struct status s;
    roll_call_init(&call, ROLL_CALL_RANK_OPTIONS, controllers, ARRAY_LEN(controllers));
    roll_call_add_reply(&call, "a:1", text, 0);
    struct unreached u = {.roll_call = &call, .is_complete = true, .serves = roll_call_finds_all_served(&call, 0)};
    status_init_roll_call(&s, &u);
    ASSERT(problems_state(&s.problems) != CLUSTER_SOUND && s.n_machines <= ROLL_CALL_MACHINES_MAX);
    json_decref(status_json(&s, STATUS_JSON_ALL));
    status_release(&s);
    roll_call_release(&call);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const parsers[])(struct bytes) = {join, leave, move, query, addrs, abandon, member, leader, typed};
    if (size == 0)
        return 0;
    struct bytes input = bytes_of(data + 1, size - 1);
    uint8_t *copy = exact_copy(input);
    parsers[data[0] % ARRAY_LEN(parsers)](bytes_of(copy, input.len));
    as_json(bytes_of(copy, input.len));
    as_machines_command(bytes_of(copy, input.len));
    as_backup_command(bytes_of(copy, input.len));
    as_account(bytes_of(copy, input.len));
    free(copy);
    return 0;
}
