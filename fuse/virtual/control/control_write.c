#include <stdio.h>
#include <stdlib.h>

#include "ctrl/backup/backup_text.h"
#include "ctrl/machines/admin.h"
#include "ctrl/snapshot/schedule.h"
#include "ctrl/text/text.h"
#include "ctrl/verify/verify_text.h"
#include "fuse/virtual/control/control.h"

#define JOIN_GROUPS_MAX 64u

static enum rgkv_err understand_join(struct bytes text, struct control_written *w, struct buf *why)
{
    w->groups = mem_zalloc(JOIN_GROUPS_MAX * sizeof *w->groups);
    w->command.op = CTRL_JOIN;
    w->command.groups = w->groups;
    return ctrl_parse_join(text, w->groups, JOIN_GROUPS_MAX, &w->command.n_groups, why);
}

static enum rgkv_err understand_leave(struct bytes text, struct control_written *w, struct buf *why)
{
    w->command.op = CTRL_LEAVE;
    w->command.gids = w->gids;
    return ctrl_parse_leave(text, w->gids, GROUPS_MAX, &w->command.n_gids, why);
}

static enum rgkv_err understand_move(struct bytes text, struct control_written *w, struct buf *why)
{
    w->command.op = CTRL_MOVE;
    return ctrl_parse_move(text, &w->command.shard, &w->command.gid, why);
}

static enum rgkv_err understand_abandon(struct bytes text, struct control_written *w, struct buf *why)
{
    w->command.op = CTRL_ABANDON;
    return ctrl_parse_abandon(text, &w->command.gid, why);
}

static enum rgkv_err understand_acknowledge(struct bytes text, struct control_written *w, struct buf *why)
{
    w->command.op = CTRL_ACKNOWLEDGE;
    return ctrl_parse_acknowledge(text, &w->command.epoch, why);
}

static enum rgkv_err understand_member(uint64_t gid, struct bytes text, struct control_written *w, struct buf *why)
{
    enum rgkv_err err = ctrl_parse_member(text, &w->command, why);
    w->command.gid = gid;
    return err;
}

static enum rgkv_err understand_leader(uint64_t gid, struct bytes text, struct control_written *w, struct buf *why)
{
    w->command.op = CTRL_TRANSFER;
    w->command.gid = gid;
    return ctrl_parse_leader(text, &w->command.member, why);
}

static enum rgkv_err understand_verify(struct bytes text, struct control_written *w, struct buf *why)
{
    w->command.op = CTRL_VERIFY;
    return verify_parse(text, &w->command.verify, why);
}

static enum rgkv_err understand_schedule(struct bytes text, struct control_written *w, struct buf *why)
{
    w->command.op = CTRL_SNAPSHOT_SCHEDULE;
    return fs_schedule_parse(text, &w->command.snapshot.schedule, why);
}

static enum rgkv_err understand_backup(struct bytes text, struct control_written *w, struct buf *why)
{
    w->command.op = CTRL_BACKUP;
    return backup_parse(text, &w->command.backup, why);
}

static enum rgkv_err understand(uint64_t id, struct bytes text, struct control_written *ret_w, struct buf *why)
{
    enum control_kind kind = control_row(id)->kind;
    if (kind == CONTROL_JOINS)
        return understand_join(text, ret_w, why);
    if (kind == CONTROL_LEAVES)
        return understand_leave(text, ret_w, why);
    if (kind == CONTROL_MOVE_TO)
        return understand_move(text, ret_w, why);
    if (kind == CONTROL_ABANDONS)
        return understand_abandon(text, ret_w, why);
    if (kind == CONTROL_ACKNOWLEDGE)
        return understand_acknowledge(text, ret_w, why);
    if (kind == CONTROL_GROUP_MEMBERS)
        return understand_member(control_number(id), text, ret_w, why);
    if (kind == CONTROL_GROUP_LEADER)
        return understand_leader(control_number(id), text, ret_w, why);
    if (kind == CONTROL_VERIFY)
        return understand_verify(text, ret_w, why);
    if (kind == CONTROL_SCHEDULE)
        return understand_schedule(text, ret_w, why);
    if (kind == CONTROL_BACKUP)
        return understand_backup(text, ret_w, why);
    if (kind == CONTROL_MACHINES)
        return machines_parse(text, &ret_w->command, why);
    if (kind == CONTROL_QUERY)
        return ctrl_parse_query(text, &ret_w->query, why);
    return RGKV_NOT_PERMITTED;
}

enum rgkv_err control_understand(uint64_t id, struct bytes typed, struct control_written *ret_w, struct buf *why)
{
    struct buf text = {0};
    memset(ret_w, 0, sizeof *ret_w);
    enum rgkv_err err = ctrl_plain_text(typed, &text, why);
    if (!err)
        err = understand(id, buf_bytes(&text), ret_w, why);
    buf_release(&text);
    return err;
}

bool control_is_filler(struct bytes typed, bool continued)
{
    struct buf text = {0}, why = {0};
    bool plain = !ctrl_plain_text(typed, &text, &why);
    struct bytes rest = buf_bytes(&text);
    bool blank = plain && !bytes_take_word(&rest, " \t\r\n").len;
    buf_release(&text);
    buf_release(&why);
    return blank && (continued || (typed.len && memchr(typed.data, '#', typed.len)));
}

static bool name_node(const struct mount *m, char addr[ADDR_BYTES_MAX])
{
    const char *own = net_client_name(m->client, addr);
    if (own && *own)
        memcpy(addr, own, ADDR_BYTES_MAX);
    return own != NULL;
}

bool control_name_nodes(const struct mount *m, struct control_written *w)
{
    bool all = w->command.op != CTRL_ADD_MEMBER || name_node(m, w->command.addr);
    for (unsigned i = 0; i < w->command.n_groups; i++)
        for (unsigned k = 0; k < w->groups[i].n; k++)
            all &= name_node(m, w->groups[i].addrs[k]);
    return all;
}

void control_written_release(struct control_written *w)
{
    mem_free(w->groups);
    w->groups = NULL;
}

/* Without the blanks around it. */
static void take_word(struct bytes typed, char word[static 32])
{
    struct buf text = {0}, why = {0};
    size_t from = 0;
    (void)!ctrl_plain_text(typed, &text, &why);
    while (from < text.len && text.data[from] <= ' ')
        from++;
    while (text.len > from && text.data[text.len - 1] <= ' ')
        text.len--;
    snprintf(word, 32, "%.*s", (int)(text.len - from), text.len ? (const char *)text.data + from : "");
    buf_release(&text);
    buf_release(&why);
}

static enum rgkv_err obey_abort(struct mount *m, struct bytes text, struct buf *why)
{
    char word[32];
    take_word(text, word);
    if (!strcmp(word, "all")) {
        call_abort_all(m);
        return RGKV_OK;
    }
    char *end;
    uint64_t id = strtoull(word, &end, 10);
    struct call *c = word[0] >= '0' && word[0] <= '9' && !*end ? call_find(m, id) : NULL;
    if (!c)
        return FAILURE(why, RGKV_NOT_FOUND, "no call %s is waiting: write a number from mount/inflight, or all", word);
    call_abort(c);
    return RGKV_OK;
}

static enum rgkv_err obey_options(struct mount *m, struct bytes text, struct buf *why)
{
    enum rgkv_err err = options_change(m->options, text, why);
    mount_configure_cache(m);
    return err;
}

enum rgkv_err control_obey(struct mount *m, enum control_kind kind, struct bytes text, struct buf *why)
{
    if (kind == CONTROL_MOUNT_ABORT)
        return obey_abort(m, text, why);
    if (kind == CONTROL_MOUNT_OPTIONS)
        return obey_options(m, text, why);
    ASSERT(kind == CONTROL_ERROR);
    errlog_clear(&m->errors); /* anything clears */
    return RGKV_OK;
}
