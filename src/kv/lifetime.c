#include "kv/lifetime.h"

#include "base/duration.h"

/* Most shards have no session, and take three bytes. */
enum { OWNER_NONE, OWNER_IDLE, OWNER_WITH_FILES };

bool lifetime_is_owner_xattr(struct bytes name) { return bytes_eq(name, bytes_str(LIFETIME_OWNER_XATTR)); }

bool lifetime_is_remaining_xattr(struct bytes name) { return bytes_eq(name, bytes_str(LIFETIME_REMAINING_XATTR)); }

static bool is_ttl_xattr(struct bytes name) { return bytes_eq(name, bytes_str(LIFETIME_TTL_XATTR)); }

bool lifetime_is_xattr(struct bytes name)
{
    return is_ttl_xattr(name) || lifetime_is_owner_xattr(name) || lifetime_is_remaining_xattr(name);
}

bool lifetime_is_renewal(struct bytes name, struct bytes value)
{
    /* The value may be followed by a NUL and a struct txn_caller. */
    const struct bytes with_nul = bytes_of(LIFETIME_RENEW_VALUE, sizeof LIFETIME_RENEW_VALUE);
    return is_ttl_xattr(name) && (bytes_eq(value, bytes_str(LIFETIME_RENEW_VALUE)) || bytes_starts(value, with_nul));
}

bool lifetime_ttl_parse(struct bytes value, uint32_t *ret_s)
{
    uint64_t seconds = 0;
    for (size_t i = 0; i < value.len; i++) {
        if (value.data[i] < '0' || value.data[i] > '9')
            return false;
        seconds = seconds * 10 + (value.data[i] - '0');
        if (seconds > LIFETIME_TTL_S_MAX)
            return false;
    }
    if (seconds)
        *ret_s = (uint32_t)seconds;
    return seconds != 0;
}

bool lifetime_value_normalize(struct bytes name, struct buf *value)
{
    uint32_t seconds;
    if (lifetime_is_owner_xattr(name))
        return bytes_eq(buf_bytes(value), bytes_str(LIFETIME_OWNER_VALUE));
    if (lifetime_is_renewal(name, buf_bytes(value)))
        return true;
    if (!is_ttl_xattr(name) || duration_parse_s(buf_bytes(value), BARE_SECONDS, &seconds, NULL))
        return false;
    buf_clear(value);
    buf_printf(value, "%u", seconds);
    return lifetime_ttl_parse(buf_bytes(value), &seconds);
}

static_assert(NSHARDS_MAX * sizeof(struct owner_status) <= DATA_BYTES_MAX, "those of all shards fit into a reply");

void owner_status_put(struct buf *out, const struct owner_status *s)
{
    buf_put_le16(out, (uint16_t)s->shard);
    buf_put_u8(out, !s->token ? OWNER_NONE : s->has_files ? OWNER_WITH_FILES : OWNER_IDLE);
    if (s->token)
        buf_put_le64(out, s->token);
}

bool owner_status_next(struct reader *r, struct owner_status *ret_s)
{
    if (!r->ok || !r->rest.len)
        return false;
    struct owner_status s = {.shard = read_le16(r)};
    uint8_t state = read_u8(r);
    s.token = state == OWNER_NONE ? 0 : read_le64(r);
    s.has_files = state == OWNER_WITH_FILES;
    r->ok &= state <= OWNER_WITH_FILES && (state == OWNER_NONE || s.token);
    if (r->ok)
        *ret_s = s;
    return r->ok;
}
