/* The encodings, little-endian:
 *
 *   caller   le32 uid, gid, umask, u8 groups unknown << 7 | powers << 1 | checks modes,
 *            le32 mount depth, root mode, root uid, root gid, le16 bytes of the groups, the groups
 *   line     u8 verb and NAMES_DIR, le32 number, shard, le64 version or file token, le16 key length, key2 length,
 *            le32 data length, key, key2, data
 *   step     u8 kind, le32 coordinator, le64 number, floor, u8 error, le32 line, shard, then the transaction */
#include <inttypes.h>
#include <stdio.h>

#include "kv/txn/steps.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/mutant.h"

#define MODE_BITS 07777u
#define NAMES_DIR 0x80u

struct bytes txn_etag(const struct kv_attr *a, char room[static TXN_ETAG_BYTES_MAX])
{
    return bytes_of(room, (size_t)snprintf(room, TXN_ETAG_BYTES_MAX, "%" PRIx64 "-%" PRIu64, a->ino, a->version));
}

static size_t span(struct bytes text, const char *digits)
{
    size_t n = 0;
    while (n < text.len && text.data[n] && strchr(digits, text.data[n]))
        n++;
    return n;
}

bool txn_etag_valid(struct bytes text)
{
    size_t dash = span(text, "0123456789abcdef");
    return dash && dash + 1 < text.len && text.len < TXN_ETAG_BYTES_MAX && text.data[dash] == '-' &&
           dash + 1 + span(bytes_from(text, dash + 1), "0123456789") == text.len;
}

void txn_caller_put(struct buf *out, const struct txn_caller *c)
{
    ASSERT(c->groups.len <= TXN_GROUPS_MAX * sizeof(uint32_t));
    buf_put_le32(out, c->uid);
    buf_put_le32(out, c->gid);
    buf_put_le32(out, c->umask);
    buf_put_u8(out, (uint8_t)(c->groups_unknown << 7 | c->powers << 1 | c->checks_modes));
    buf_put_le32(out, c->mount_depth);
    buf_put_le32(out, c->root_mode);
    buf_put_le32(out, c->root_uid);
    buf_put_le32(out, c->root_gid);
    buf_put_le16(out, (uint16_t)c->groups.len);
    buf_put(out, c->groups);
}

bool txn_caller_read(struct reader *r, struct txn_caller *ret_c)
{
    ret_c->uid = read_le32(r);
    ret_c->gid = read_le32(r);
    ret_c->umask = read_le32(r) & MODE_BITS;
    uint8_t checks = read_u8(r);
    ret_c->checks_modes = checks & 1;
    ret_c->powers = (checks & 0x7f) >> 1;
    ret_c->groups_unknown = checks >> 7;
    ret_c->mount_depth = read_le32(r);
    ret_c->root_mode = read_le32(r) & MODE_BITS;
    ret_c->root_uid = read_le32(r);
    ret_c->root_gid = read_le32(r);
    ret_c->groups = read_bytes(r, read_le16(r));
    return r->ok && ret_c->groups.len % sizeof(uint32_t) == 0 && ret_c->groups.len <= TXN_GROUPS_MAX * sizeof(uint32_t);
}

void txn_line_put(struct buf *out, const struct txn_line *l)
{
    ASSERT(l->key.len <= KEY_BYTES_MAX && l->key2.len <= KEY_BYTES_MAX && l->data.len <= UINT32_MAX);
    buf_put_u8(out, (uint8_t)(l->verb | (l->names_dir ? NAMES_DIR : 0)));
    buf_put_le32(out, l->number);
    buf_put_le32(out, l->shard);
    buf_put_le64(out, l->version);
    buf_put_le16(out, (uint16_t)l->key.len);
    buf_put_le16(out, (uint16_t)l->key2.len);
    buf_put_le32(out, (uint32_t)l->data.len);
    buf_put(out, l->key);
    buf_put(out, l->key2);
    buf_put(out, l->data);
}

bool txn_next(struct bytes *lines, struct txn_line *ret_l)
{
    struct reader r = reader_of(*lines);
    struct txn_line l;
    uint8_t verb = read_u8(&r);
    l.verb = verb & ~NAMES_DIR;
    l.names_dir = verb & NAMES_DIR;
    l.number = read_le32(&r);
    l.shard = read_le32(&r);
    l.version = read_le64(&r);
    size_t key_len = read_le16(&r), key2_len = read_le16(&r), data_len = read_le32(&r);
    l.key = read_bytes(&r, key_len);
    l.key2 = read_bytes(&r, key2_len);
    l.data = read_bytes(&r, data_len);
    if (!r.ok)
        return false;
    *lines = r.rest;
    *ret_l = l;
    return true;
}

/* A number alone is no name, so nothing could reserve it. */
static enum rgkv_err name_check(struct bytes key)
{
    uint64_t ino;
    struct bytes below;
    enum rgkv_err err = kv_key_check(key);
    return !err && key_number(key, &ino, &below) && !below.len ? RGKV_INVALID : err;
}

static enum rgkv_err xattr_name_check(struct bytes name)
{
    if (!name.len || memchr(name.data, 0, name.len))
        return RGKV_INVALID;
    return name.len > KEY_COMPONENT_BYTES_MAX ? RGKV_RANGE : RGKV_OK;
}

enum rgkv_err txn_line_check(const struct txn_line *l)
{
    if (l->verb < TXN_IF_VERSION || l->verb > TXN_IF_ETAG || !l->number)
        return RGKV_INVALID;
    enum rgkv_err err = name_check(l->key);
    if (err)
        return err;
    if (l->verb == TXN_SET_XATTR)
        return xattr_name_check(l->xattr_name);
    if (l->verb == TXN_RENAME)
        return name_check(l->key2);
    return l->key2.len ? RGKV_INVALID : RGKV_OK;
}

bool txn_parse(struct bytes in, struct txn *ret_t)
{
    struct reader r = reader_of(in);
    struct txn t;
    struct txn_line l;
    unsigned n = 0;
    if (in.len > TXN_BYTES_MAX || !txn_caller_read(&r, &t.caller))
        return false;
    t.lines = r.rest;
    while (txn_next(&r.rest, &l))
        if (++n > TXN_LINES_MAX || txn_line_check(&l))
            return false;
    if (!n || r.rest.len)
        return false;
    *ret_t = t;
    return true;
}

struct txn txn_of(struct bytes valid)
{
    struct reader r = reader_of(valid);
    struct txn t;
    bool parsed = txn_caller_read(&r, &t.caller);
    ASSERT(parsed);
    t.lines = r.rest;
    return t;
}

struct kv_request txn_line_request(const struct kv_request *txn, const struct txn_line *l)
{
    static const enum kv_op ops[] = {
        [TXN_IF_VERSION] = KV_STAT, [TXN_IF_ABSENT] = KV_STAT, [TXN_IF_EXISTS] = KV_STAT,
        [TXN_IF_VALUE] = KV_GET,    [TXN_PUT] = KV_PUT,        [TXN_APPEND] = KV_APPEND,
        [TXN_REMOVE] = KV_DELETE,   [TXN_MKDIR] = KV_MKDIR,    [TXN_SET_XATTR] = KV_XATTR_SET,
        [TXN_RENAME] = KV_RENAME,   [TXN_IF_ETAG] = KV_STAT,
    };
    return (struct kv_request){.client = txn->client,
                               .seq = txn->seq,
                               .shard = l->shard,
                               .op = MUTANT(txn_append_puts) && l->verb == TXN_APPEND ? KV_PUT : ops[l->verb],
                               .flags = KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED,
                               .key = l->key,
                               .key2 = l->key2,
                               .data = txn_verb_changes(l->verb) ? l->data : BYTES_EMPTY,
                               .fence = txn->fence,
                               .within = MUTANT(line_unconfined) ? 0 : txn->within,
                               .now_ns = txn->now_ns};
}

bool txn_grows(struct bytes txn)
{
    struct txn t;
    struct txn_line l;
    for (bool valid = txn_parse(txn, &t); valid && txn_next(&t.lines, &l);)
        if (kv_op_info(txn_line_request(&(struct kv_request){0}, &l).op)->disk)
            return true;
    return false;
}

/* ---- results ---- */

struct txn_result txn_result_of(const struct kv_reply *r)
{
    if (!r->err || !r->has_attr)
        return (struct txn_result){.err = r->err};
    return (struct txn_result){.err = r->err, .line = (uint32_t)r->attr.ino, .shard = (uint32_t)r->attr.size};
}

void txn_result_reply(const struct txn_result *result, struct kv_reply *r)
{
    r->err = result->err;
    r->has_attr = result->line != 0;
    r->attr = (struct kv_attr){.version = r->has_attr, .size = result->shard, .ino = result->line};
}

/* The higher rank is reported. After ABORTED and ELSEWHERE a condition may be unchecked. */
enum rank { RANK_YES, RANK_FAILURE, RANK_RETRY, RANK_CONDITION };

static enum rank rank_of(enum rgkv_err err)
{
    if (err == RGKV_CONDITION)
        return RANK_CONDITION;
    if (err == RGKV_ABORTED || err == RGKV_ELSEWHERE)
        return RANK_RETRY;
    return err ? RANK_FAILURE : RANK_YES;
}

struct txn_result txn_votes_merge(struct txn_result a, struct txn_result b)
{
    if (rank_of(a.err) != rank_of(b.err))
        return rank_of(a.err) > rank_of(b.err) ? a : b;
    return a.line <= b.line ? a : b;
}

bool txn_vote_suffices(struct txn_result vote) { return rank_of(vote.err) > RANK_FAILURE; }

/* ---- steps ---- */

void txn_step_put(struct buf *out, const struct txn_step *s)
{
    buf_put_u8(out, (uint8_t)s->kind);
    buf_put_le32(out, s->id.coordinator);
    buf_put_le64(out, s->id.number);
    buf_put_le64(out, s->floor);
    buf_put_u8(out, (uint8_t)s->result.err);
    buf_put_le32(out, s->result.line);
    buf_put_le32(out, s->result.shard);
    buf_put(out, s->txn);
}

bool txn_step_parse(struct bytes in, struct txn_step *ret_s)
{
    struct reader r = reader_of(in);
    struct txn_step s;
    struct txn t;
    s.kind = read_u8(&r);
    s.id.coordinator = read_le32(&r);
    s.id.number = read_le64(&r);
    s.floor = read_le64(&r);
    s.result.err = read_u8(&r);
    s.result.line = read_le32(&r);
    s.result.shard = read_le32(&r);
    s.txn = r.rest;
    if (!r.ok || s.kind < TXN_PREPARE || s.kind > TXN_QUERY || s.result.err >= RGKV_ERR_COUNT)
        return false;
    if (!s.id.number || s.floor > s.id.number || (s.kind == TXN_PREPARE ? !txn_parse(s.txn, &t) : s.txn.len != 0))
        return false;
    *ret_s = s;
    return true;
}

struct kv_request txn_step_request(uint32_t shard, const struct txn_step *s, struct buf *out)
{
    buf_clear(out);
    txn_step_put(out, s);
    return (struct kv_request){.op = KV_TXN_STEP, .shard = shard, .data = buf_bytes(out)};
}

/* ---- requests ---- */

/* The number of lines in the request's shard; 0 if the transaction is malformed or names an unknown shard. */
static unsigned own_lines(struct bytes txn, uint32_t shard, uint32_t nshards, bool *ret_others)
{
    struct txn t;
    struct txn_line l;
    unsigned n = 0;
    *ret_others = false;
    for (bool valid = txn_parse(txn, &t); valid && txn_next(&t.lines, &l);) {
        if (l.shard >= nshards)
            return 0;
        n += l.shard == shard;
        *ret_others |= l.shard != shard;
    }
    return n;
}

bool txn_request_valid(const struct kv_request *q, uint32_t nshards)
{
    struct txn_step s;
    bool others;
    if (q->lease.len)
        return false;
    if (q->op == KV_TXN)
        return own_lines(q->data, q->shard, nshards, &others) > 0;
    if (!txn_step_parse(q->data, &s) || s.id.coordinator >= nshards)
        return false;
    bool at_participant = s.kind == TXN_PREPARE || s.kind == TXN_FINISH;
    if (at_participant == (q->shard == s.id.coordinator))
        return false;
    return s.kind != TXN_PREPARE || (own_lines(s.txn, q->shard, nshards, &others) && !others);
}

#define REFUSAL_LINE "line %" PRIu32 ": "

size_t txn_refusal_put_line(uint32_t line, char *text, size_t size)
{
    return line ? (size_t)snprintf(text, size, REFUSAL_LINE, line) : 0;
}

uint32_t txn_refusal_take_line(const char **text)
{
    uint32_t line;
    int len = 0;
    if (sscanf(*text, REFUSAL_LINE "%n", &line, &len) != 1 || !len)
        return 0;
    *text += len;
    return line;
}

uint32_t txn_path_depth(struct bytes path)
{
    uint32_t names = 0;
    while (bytes_take_word(&path, "/").len)
        names++;
    return names;
}
