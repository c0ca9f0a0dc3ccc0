#include <stdio.h>
#include <stdlib.h>

#include "base/utf8.h"
#include "ctrl/backup/backup_text.h"
#include "ctrl/machines/admin.h"
#include "ctrl/snapshot/schedule.h"
#include "ctrl/text/text.h"
#include "ctrl/verify/verify_text.h"
#include "fuse/virtual/control/control.h"
#include "fuse/virtual/control/invite_file.h"
#include "fuse/virtual/control/reasons.h"

#define JOIN_GROUPS_MAX 64u
#define COMMANDS_MAX 4096u /* In one write. */
#define BLOCK_BYTES 512u   /* The buffers of stdio, dd and pipes are multiples of this size. */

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

/* ---- the commands of a write ---- */

/* True if all lines of a write are one command. */
static bool takes_all_lines(enum control_kind kind)
{
    return kind == CONTROL_JOINS || kind == CONTROL_LEAVES || kind == CONTROL_SCHEDULE ||
           kind == CONTROL_MOUNT_OPTIONS || kind == CONTROL_ERROR;
}

/* Appends a line that contains names. Any character can be part of a name, so the only change is that a no-break space
 * outside of double quotes becomes a space. */
static void put_line_with_names(struct bytes line, struct buf *out)
{
    for (bool quoted = false, escaped = false; line.len;) {
        struct bytes at = line;
        uint32_t c = utf8_take(&line);
        buf_put(out, c == 0xa0 && !quoted ? bytes_str(" ") : bytes_first(at, at.len - line.len));
        quoted ^= c == '"' && !escaped;
        escaped = c == '\\' && !escaped;
    }
    buf_put_u8(out, '\n');
}

static enum rgkv_err normalize(enum control_kind kind, struct bytes text, struct buf *out, struct buf *why)
{
    if (kind != CONTROL_KEYS && kind != CONTROL_INVITE && kind != CONTROL_VOLUMES)
        return ctrl_plain_text(text, out, why);
    for (struct bytes line; (line = bytes_take_word(&text, "\r\n")).len;)
        put_line_with_names(line, out);
    return RGKV_OK;
}

/* Appends the lines that are neither empty nor comments, and returns their number. */
static unsigned put_commands(struct bytes text, struct buf *lines)
{
    unsigned n = 0;
    for (struct bytes line; (line = bytes_take_word(&text, "\r\n")).len;) {
        struct bytes rest = line, first = bytes_take_word(&rest, " \t");
        if (!first.len || first.data[0] == '#')
            continue;
        buf_put(lines, bytes_from(line, (size_t)(first.data - line.data)));
        buf_put_u8(lines, '\n');
        n++;
    }
    return n;
}

static enum rgkv_err split(enum control_kind kind, struct bytes text, struct buf *lines, struct buf *why)
{
    struct buf plain = {0};
    enum rgkv_err err = normalize(kind, text, &plain, why);
    unsigned n = err ? 0 : put_commands(buf_bytes(&plain), lines);
    buf_release(&plain);
    if (n > 1 && kind == CONTROL_INVITE)
        return FAILURE(why, RGKV_INVALID, "write one line in each write, and read its key file before the next");
    if (n > COMMANDS_MAX)
        return FAILURE(why, RGKV_RANGE, "one write can have at most %u commands", COMMANDS_MAX);
    return err;
}

/* True if the writer's buffering has probably truncated the last line, which could turn `remove web1` into
 * `remove web`. */
static bool is_cut(size_t written, struct bytes text)
{
    return text.len && written % BLOCK_BYTES == 0 && memchr(text.data, '\n', text.len) &&
           text.data[text.len - 1] != '\n';
}

/* Appends the commands of a write to `lines`, each with a newline, or all of its text if that is one command. */
static enum rgkv_err find_commands(enum control_kind kind, struct bytes typed, struct buf *lines, struct buf *why)
{
    struct buf utf8 = {0};
    enum rgkv_err err = RGKV_OK;
    utf8_convert(typed, &utf8);
    if (kind != CONTROL_ERROR && is_cut(typed.len, buf_bytes(&utf8)))
        err = FAILURE(why, RGKV_INVALID,
                      "the write ends within a line, so none of it was run: save the lines in a file, end the last "
                      "one with a newline, and write that file with cat");
    else if (takes_all_lines(kind))
        buf_put(lines, typed);
    else
        err = split(kind, buf_bytes(&utf8), lines, why);
    buf_release(&utf8);
    return err;
}

struct pending_write {
    struct control_write write;
    size_t size; /* The number of bytes that the reply reports. */
    struct buf lines;
    struct bytes rest; /* The part of `lines` that has not begun. */
    unsigned begun;    /* The number of commands that have begun. */
    unsigned held;
};

static struct pending_write *pending_of(struct control_write *w) { return CONTAINER_OF(w, pending_write, write); }

/* If the write has several commands, the path in `error` includes the command's number. A signal handler interrupts
 * only the first command, because after EINTR the program would repeat the commands that have already run. */
void *control_write_begin(struct control_write *w, size_t bytes)
{
    struct pending_write *p = pending_of(w);
    struct call *c = call_begin(w->m, w->req, "ctrl-write", bytes);
    char path[CONTROL_PATH_BYTES_MAX + 16];
    control_print_path(w->id, path);
    if (p->begun > 1 || p->rest.len)
        snprintf(path + strlen(path), 16, ":%u", p->begun);
    call_path(c, bytes_str(path));
    c->ignores_handlers = p->begun > 1;
    p->held++;
    return c;
}

void control_write_release(struct control_write *w)
{
    if (!w || --pending_of(w)->held)
        return;
    if (w->invite)
        invite_file_end_write(w->invite);
    w->ended(w->file);
    buf_release(&pending_of(w)->lines);
    mem_free(pending_of(w));
}

/* Runs the next command. The caller must hold a reference to `p`, because the command may finish immediately. */
static void run_next(struct pending_write *p)
{
    struct bytes command = p->rest;
    if (takes_all_lines(control_row(p->write.id)->kind))
        p->rest = BYTES_EMPTY;
    else
        command = bytes_take_field(&p->rest, '\n');
    p->begun++;
    p->write.run(&p->write, command);
}

void control_write_done(struct control_write *w, struct call *c)
{
    struct pending_write *p = pending_of(w);
    if (!p->rest.len) {
        call_reply_write(c, p->size);
        return;
    }
    p->held++;
    call_end(c);
    run_next(p);
    control_write_release(w);
}

void control_write_start(const struct control_write *w, struct bytes text)
{
    struct pending_write *p = mem_alloc(sizeof *p);
    struct buf why = {0};
    *p = (struct pending_write){.write = *w, .size = text.len, .held = 1};
    enum rgkv_err err = find_commands(control_row(w->id)->kind, text, &p->lines, &why);
    if (err) {
        reasons_refuse(w->reasons, control_write_begin(&p->write, sizeof(struct call)), err, buf_string(&why));
        p->held--; /* That call has no `release`. */
    } else {
        p->rest = buf_bytes(&p->lines);
        run_next(p);
    }
    control_write_release(&p->write);
    buf_release(&why);
}
