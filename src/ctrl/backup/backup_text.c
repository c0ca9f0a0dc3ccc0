#include "ctrl/backup/backup_text.h"

#include "base/duration.h"
#include "ctrl/snapshot/schedule.h"

#include <stdckdint.h>

#define SPACES " \t\r\n"

static const char *const verbs[BACKUP_ACTION_COUNT] = {
    [BACKUP_BEGIN] = "begin",       [BACKUP_RENEW] = "renew",         [BACKUP_END] = "end",
    [BACKUP_OFF] = "off",           [BACKUP_BEGIN_NOW] = "begin-now", [BACKUP_REHEARSED] = "rehearsed",
    [BACKUP_RESTORED] = "restored",
};

static bool take_number(struct bytes *text, uint64_t *ret_n)
{
    struct bytes word = bytes_take_word(text, SPACES);
    uint64_t n = 0;
    for (size_t i = 0; i < word.len; i++)
        if (word.data[i] < '0' || word.data[i] > '9' || ckd_mul(&n, n, 10) || ckd_add(&n, n, word.data[i] - '0'))
            return false;
    *ret_n = n;
    return word.len > 0;
}

enum rgkv_err backup_parse_period(struct bytes word, uint32_t *ret_period_s, struct buf *why)
{
    uint32_t period_s;
    if (duration_parse_s(word, BARE_REFUSED, &period_s, why))
        return RGKV_INVALID;
    if (!period_s || period_s > BACKUP_PERIOD_S_MAX)
        return FAILURE(why, RGKV_RANGE, "a period is between 1s and 366d");
    *ret_period_s = period_s;
    return RGKV_OK;
}

/* A host that is too long fills the field without its NUL, which backup_command_check() refuses. */
static enum rgkv_err take_begin(struct bytes *text, struct backup_command *k, struct buf *why)
{
    struct bytes host = bytes_take_word(text, SPACES), period = bytes_take_word(text, SPACES);
    if (host.len && !memchr(host.data, 0, host.len))
        memcpy(k->host, host.data, MIN(host.len, sizeof(k->host)));
    return period.len ? backup_parse_period(period, &k->period_s, why) : RGKV_OK;
}

static enum rgkv_err take_operands(struct bytes *text, struct backup_command *k, struct buf *why)
{
    uint64_t status = 0;
    if (k->action != BACKUP_OFF && !take_number(text, &k->run))
        return FAILURE(why, RGKV_INVALID, "%s must follow %s",
                       k->action < BACKUP_REHEARSED ? "the number of the run" : "a number", verbs[k->action]);
    if (backup_action_begins(k->action))
        return take_begin(text, k, why);
    if (k->action == BACKUP_END && (!take_number(text, &status) || status > UINT8_MAX))
        return FAILURE(why, RGKV_INVALID, "an exit status from 0 to 255 must follow the number of the run");
    k->exit_status = (uint8_t)status;
    return RGKV_OK;
}

enum rgkv_err backup_parse(struct bytes text, struct backup_command *ret_k, struct buf *why)
{
    struct backup_command k = {0};
    struct bytes verb = bytes_take_word(&text, SPACES);
    while (k.action < BACKUP_ACTION_COUNT && !bytes_eq(verb, bytes_str(verbs[k.action])))
        k.action++;
    if (k.action == BACKUP_ACTION_COUNT)
        return FAILURE(why, RGKV_INVALID, "write off if you have stopped making backups; rgkvfs backup makes one");
    enum rgkv_err err = take_operands(&text, &k, why);
    if (!err && bytes_take_word(&text, SPACES).len)
        err = FAILURE(why, RGKV_INVALID, "too many words follow %s", verbs[k.action]);
    if (!err)
        err = backup_command_check(&k, why);
    if (!err)
        *ret_k = k;
    return err;
}

void backup_print_command(const struct backup_command *k, struct buf *out)
{
    buf_printf(out, "%s", verbs[k->action]);
    if (k->action != BACKUP_OFF)
        buf_printf(out, " %lu", k->run);
    if (backup_action_begins(k->action))
        buf_printf(out, " %s", k->host);
    if (backup_action_begins(k->action) && k->period_s)
        buf_printf(out, " %us", k->period_s);
    if (k->action == BACKUP_END)
        buf_printf(out, " %u", k->exit_status);
    buf_printf(out, "\n");
}

const char *backup_fault_word(enum backup_fault fault)
{
    static const char *const words[BACKUP_FAULT_COUNT] = {"none", "command", "snapshot", "silent"};
    return words[fault];
}

void backup_print(const struct backup_record *r, uint64_t wall_s, struct buf *out)
{
    if (!r->in_use)
        buf_printf(out, "off\n");
    if (r->period_s) {
        buf_printf(out, "every ");
        fs_period_print(r->period_s, out);
        buf_printf(out, "\n");
    }
    if (r->success.exists)
        buf_printf(out, "success host=%s time_s=%lu age_s=%lu\n", r->success.host, r->success.snapshot_s,
                   backup_age_s(r, wall_s));
    if (r->regular.exists != r->success.exists || r->regular.snapshot_s != r->success.snapshot_s)
        buf_printf(out, "regular time_s=%lu\n", r->regular.snapshot_s);
    if (r->failure.fault)
        buf_printf(out, "failure host=%s time_s=%lu cause=%s", r->failure.host, r->failure.began_s,
                   backup_fault_word(r->failure.fault));
    if (r->failure.fault == BACKUP_FAULT_COMMAND)
        buf_printf(out, " exit_status=%u", r->failure.exit_status);
    if (r->failure.fault)
        buf_printf(out, "\n");
    if (r->run.id)
        buf_printf(out, "running host=%s time_s=%lu\n", r->run.host, r->run.began_s);
    if (r->rehearsal.time_s)
        buf_printf(out, "rehearsal time_s=%lu backup_s=%lu\n", r->rehearsal.time_s, r->rehearsal.backup_s);
    if (r->restored_cluster)
        buf_printf(out, "restored cluster=%016lx\n", r->restored_cluster);
}
