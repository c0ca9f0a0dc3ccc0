#include "ctrl/backup/backup.h"

#include "base/period.h"

bool backup_host_allows(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || (c && strchr(".-_", c));
}

static bool is_host(struct bytes host)
{
    for (size_t i = 0; i < host.len; i++)
        if (!backup_host_allows((char)host.data[i]))
            return false;
    return host.len && host.len < HOST_BYTES_MAX;
}

enum rgkv_err backup_command_check(const struct backup_command *k, struct buf *why)
{
    if (k->action >= BACKUP_ACTION_COUNT)
        return FAILURE(why, RGKV_INVALID, "there is no such command");
    if (k->action != BACKUP_OFF && k->action != BACKUP_REHEARSED && !k->run)
        return FAILURE(why, RGKV_INVALID, "the number of a %s must not be 0",
                       k->action == BACKUP_RESTORED ? "cluster" : "run");
    if (!backup_action_begins(k->action))
        return RGKV_OK;
    if (!is_host(bytes_of(k->host, strnlen(k->host, sizeof(k->host)))))
        return FAILURE(why, RGKV_INVALID, "a host name has 1 to 64 letters, digits, dots, hyphens and underscores");
    if (k->period_s > BACKUP_PERIOD_S_MAX)
        return FAILURE(why, RGKV_RANGE, "the period of backups is at most 366d");
    return RGKV_OK;
}

/* ---- decisions ---- */

/* A success in a later period is from a wrong clock, and must not stop the backups until then. */
bool backup_is_due(const struct backup_record *r, uint32_t period_s, uint64_t wall_s)
{
    return !period_s || !r->regular.exists || r->failure.fault ||
           !period_is_same(period_s, r->regular.snapshot_s, wall_s);
}

bool backup_lease_has_expired(const struct backup_record *r, uint64_t time_us)
{
    return r->run.id && time_us - MIN(time_us, r->run.renewed_us) >= BACKUP_LEASE_US;
}

uint64_t backup_age_s(const struct backup_record *r, uint64_t wall_s)
{
    return wall_s - MIN(wall_s, r->success.exists ? r->success.snapshot_s : r->first_run_s);
}

/* The next backup begins one period after the last, and gets another one for its work and for retries. */
bool backup_is_overdue(const struct backup_record *r, uint64_t wall_s)
{
    return r->period_s && backup_age_s(r, wall_s) > 2 * (uint64_t)r->period_s;
}

/* ---- the row: the fields in their order, little-endian; a host is a length byte and its bytes ---- */

static void put_host(struct buf *out, const char *host)
{
    buf_put_u8(out, (uint8_t)strlen(host));
    buf_put(out, bytes_str(host));
}

/* The fields of FORMAT_HISTORIES end the row. They are omitted as long as they can be derived from the older fields,
 * which is always the case before that format. */
static bool has_newer_fields(const struct backup_record *r)
{
    return r->run.is_additional || r->regular.exists != r->success.exists ||
           r->regular.snapshot_s != r->success.snapshot_s || r->rehearsal.time_s || r->restored_cluster;
}

static void put_newer_fields(const struct backup_record *r, struct buf *out)
{
    buf_put_u8(out, r->run.is_additional);
    buf_put_u8(out, r->regular.exists);
    buf_put_le64(out, r->regular.snapshot_s);
    buf_put_le64(out, r->rehearsal.time_s);
    buf_put_le64(out, r->rehearsal.backup_s);
    buf_put_le64(out, r->restored_cluster);
}

static void read_newer_fields(struct reader *value, struct backup_record *r)
{
    r->run.is_additional = read_u8(value) != 0;
    r->regular.exists = read_u8(value) != 0;
    r->regular.snapshot_s = read_le64(value);
    r->rehearsal.time_s = read_le64(value);
    r->rehearsal.backup_s = read_le64(value);
    r->restored_cluster = read_le64(value);
}

void backup_record_encode(const struct backup_record *r, struct buf *out)
{
    buf_put_le64(out, r->first_run_s);
    buf_put_le32(out, r->period_s);
    buf_put_le64(out, r->run.id);
    buf_put_le64(out, r->run.began_s);
    buf_put_le64(out, r->run.renewed_us);
    put_host(out, r->run.host);
    buf_put_u8(out, r->success.exists);
    buf_put_le64(out, r->success.snapshot_s);
    put_host(out, r->success.host);
    buf_put_u8(out, (uint8_t)r->failure.fault);
    buf_put_u8(out, r->failure.exit_status);
    buf_put_le64(out, r->failure.began_s);
    put_host(out, r->failure.host);
    if (has_newer_fields(r))
        put_newer_fields(r, out);
}

static void read_host(struct reader *value, char to[static HOST_BYTES_MAX])
{
    struct bytes host = read_bytes(value, read_u8(value));
    if (is_host(host))
        memcpy(to, host.data, host.len);
    else if (host.len)
        value->ok = false;
}

void backup_record_decode(struct reader *value, struct backup_record *ret_r)
{
    struct backup_record r = {.in_use = true, .first_run_s = read_le64(value)};
    r.period_s = read_le32(value);
    r.run.id = read_le64(value);
    r.run.began_s = read_le64(value);
    r.run.renewed_us = read_le64(value);
    read_host(value, r.run.host);
    r.success.exists = read_u8(value) != 0;
    r.success.snapshot_s = read_le64(value);
    read_host(value, r.success.host);
    r.failure.fault = read_u8(value);
    r.failure.exit_status = read_u8(value);
    r.failure.began_s = read_le64(value);
    read_host(value, r.failure.host);
    r.regular.exists = r.success.exists;
    r.regular.snapshot_s = r.success.snapshot_s;
    if (value->rest.len)
        read_newer_fields(value, &r);
    value->ok &= r.failure.fault < BACKUP_FAULT_COUNT && r.period_s <= BACKUP_PERIOD_S_MAX;
    if (value->ok)
        *ret_r = r;
}
