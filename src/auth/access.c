#include "auth/access.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mutant.h"
#include "base/quote.h"
#include "base/size.h"
#include "client/no_change.h"
#include "kv/lifetime.h"
#include "kv/lock/listing.h"
#include "kv/txn/map_keys.h"
#include "kv/volume/batch.h"
#include "wire/shutdown.h"

#define NEW_INVITE "an administrator gives a new one, with rgkvfs invite"

/* ---- the list ---- */

void access_release(struct access_list *l)
{
    mem_free(l->lines);
    *l = (struct access_list){0};
}

struct access_line *access_by_key(const struct access_list *l, const uint8_t key[ED25519_BYTES])
{
    for (unsigned i = 0; i < l->n; i++)
        if (memcmp(l->lines[i].key, key, ED25519_BYTES) == 0)
            return &l->lines[i];
    return NULL;
}

struct access_line *access_by_name(const struct access_list *l, const char *name)
{
    for (unsigned i = 0; i < l->n; i++)
        if (strcmp(l->lines[i].name, name) == 0)
            return &l->lines[i];
    return NULL;
}

static bool is_token_name(const char *name)
{
    return text_starts(name, ACCESS_NODE_TOKEN) || text_starts(name, ACCESS_CLIENT_TOKEN);
}

bool access_is_token(const struct access_line *l) { return l->once && is_token_name(l->name); }

void access_add(struct access_list *l, const struct access_line *line)
{
    l->lines = mem_realloc(l->lines, (l->n + 1) * sizeof(*l->lines));
    l->lines[l->n++] = *line;
}

void access_remove(struct access_list *l, struct access_line *line)
{
    unsigned at = (unsigned)(line - l->lines);
    ASSERT(at < l->n);
    memmove(line, line + 1, (l->n - at - 1) * sizeof(*line));
    l->n--;
}

const char *access_exchange(struct access_list *l, const uint8_t invite[ED25519_BYTES],
                            const uint8_t successor[ED25519_BYTES], uint64_t now_s)
{
    struct access_line *line = access_by_key(l, invite);
    if (!line || !line->once)
        return "the invite was used already: " ACCESS_REUSABLE_ADVICE;
    if (line->until_s < now_s)
        return "the invite is over an hour old: " NEW_INVITE;
    line->once = false;
    memcpy(line->key, successor, ED25519_BYTES);
    return NULL;
}

/* ---- text ---- */

static const char *const rights[] = {[ACCESS_READ] = "read", [ACCESS_WRITE] = "write", [ACCESS_ADMIN] = "admin"};

static struct bytes next_word(struct bytes *rest) { return bytes_take_word(rest, " \t\n\v\f\r"); }

static bool read_name(struct bytes w, char to[ACCESS_NAME_BYTES_MAX + 1])
{
    bool fits = w.len && w.len <= ACCESS_NAME_BYTES_MAX && w.data[0] != '#';
    for (size_t i = 0; i < w.len; i++)
        fits &= isgraph(w.data[i]) && w.data[i] != '=';
    if (!fits)
        return false;
    memcpy(to, w.data, w.len);
    to[w.len] = 0;
    return true;
}

static bool read_right(struct bytes w, enum access_right *ret_r)
{
    for (unsigned i = ACCESS_READ; i < ARRAY_LEN(rights); i++)
        if (bytes_eq(w, bytes_str(rights[i]))) {
            *ret_r = i;
            return true;
        }
    return false;
}

/* Accepts "/a/b/" and "a/b". "/" and an empty word mean all files. */
static bool read_path(struct bytes w, char to[KEY_BYTES_MAX + 1])
{
    while (w.len && w.data[0] == '/')
        w = bytes_from(w, 1);
    while (w.len && w.data[w.len - 1] == '/')
        w.len--;
    if (bytes_starts(w, bytes_str("max=")) || (w.len && kv_key_check(w)))
        return false;
    if (w.len)
        memcpy(to, w.data, w.len);
    to[w.len] = 0;
    return true;
}

static enum rgkv_err refuse(struct buf *why, const char *sentence)
{
    buf_printf(why, "%s", sentence);
    return RGKV_INVALID;
}

static enum rgkv_err read_name_right_path(struct bytes *rest, struct access_line *l, struct buf *why)
{
    if (!read_name(next_word(rest), l->name))
        return refuse(why, "write a short name first, of plain letters and digits: NAME read|write|admin [PATH]");
    if (!read_right(next_word(rest), &l->right))
        return refuse(why, "after the name comes read, write or admin");
    return read_path(next_word(rest), l->path)
               ? RGKV_OK
               : refuse(why, "the path is not valid: write it as projects/web, without spaces");
}

/* Parses `NAME=NUMBER`, and returns the text after the number. NULL: the word has another form. */
static const char *read_number(struct bytes w, const char *name, char text[32], uint64_t *ret_n)
{
    char *end;
    size_t skip = strlen(name);
    if (!bytes_starts(w, bytes_str(name)) || w.len - skip >= 32 || w.len == skip || !isdigit(w.data[skip]))
        return NULL;
    memcpy(text, w.data + skip, w.len - skip);
    text[w.len - skip] = 0;
    errno = 0;
    *ret_n = strtoull(text, &end, 10);
    return errno ? NULL : end;
}

/* Parses "max=10G". A stored list has a plain number, which may be larger than any size that size_parse() accepts. */
static bool read_max(struct bytes w, uint64_t *ret_bytes)
{
    char text[32];
    const char *unit = read_number(w, "max=", text, ret_bytes);
    return unit && (!*unit || !size_parse(bytes_str(text), ret_bytes)) && *ret_bytes;
}

static enum rgkv_err check_max(const struct access_line *l, struct buf *why)
{
    bool fits = !l->max_bytes || (l->right == ACCESS_WRITE && l->path[0]);
    return fits ? RGKV_OK : refuse(why, "max= is for a key that may write in one directory: NAME write PATH max=10G");
}

/* Other control files print odd paths in quotes, so an invite may have them. The stored list has none. */
static enum rgkv_err unquote(struct bytes typed, struct buf *out, struct buf *why)
{
    for (struct bytes word; (word = next_word(&typed)).len; buf_put_u8(out, ' ')) {
        size_t start = out->len;
        if (word.data[0] != '"') {
            buf_put(out, word);
            continue;
        }
        bool closed = quote_take_name(&word, out) && !word.len;
        struct bytes name = bytes_from(buf_bytes(out), start);
        if (!closed || !name.len || next_word(&name).len != out->len - start)
            return refuse(why, "a credential's path cannot have spaces: rename the directory, or invite its parent");
    }
    return RGKV_OK;
}

/* Parses what follows the path of an invite: nothing, or max= and a size, which may have a space before its unit. */
static enum rgkv_err read_invite_end(struct bytes text, struct access_line *l, struct buf *why)
{
    struct bytes max = next_word(&text), unit = next_word(&text);
    if (!max.len)
        return RGKV_OK;
    if (!bytes_starts(max, bytes_str("max=")) || next_word(&text).len)
        return refuse(why, "the end is not understood: write NAME read|write|admin [PATH] [max=10G] [reusable]");
    if (unit.len)
        max.len = (size_t)(unit.data + unit.len - max.data);
    if (!read_max(max, &l->max_bytes))
        return FAILURE(why, RGKV_INVALID, "max= takes a size above 0, such as 10G%s",
                       size_hint(bytes_from(max, strlen("max="))));
    return RGKV_OK;
}

static enum rgkv_err parse_invite(struct bytes text, struct access_line *ret_l, struct buf *why)
{
    struct access_line l = {0};
    enum rgkv_err err = read_name_right_path(&text, &l, why);
    if (!err)
        err = read_invite_end(text, &l, why);
    if (!err && !quote_is_safe(bytes_str(l.path)))
        err = refuse(why, "the path has a control character, an invisible one, or bytes that are not UTF-8");
    if (!err && is_token_name(l.name))
        err = refuse(why, "such names are for the tokens that rgkvfs token makes: choose another");
    if (!err && l.right == ACCESS_ADMIN && l.path[0])
        err = refuse(why, "admin is for the whole cluster: leave the path out");
    if (!err)
        err = check_max(&l, why);
    if (!err)
        *ret_l = l;
    return err;
}

enum rgkv_err access_parse_invite(struct bytes text, struct access_line *ret_l, struct buf *why)
{
    struct buf plain = {0};
    enum rgkv_err err = unquote(text, &plain, why);
    if (!err)
        err = parse_invite(buf_bytes(&plain), ret_l, why);
    buf_release(&plain);
    return err;
}

static bool read_options(struct bytes line, struct access_line *l)
{
    char text[32];
    const char *rest;
    bool known = true, until = false;
    for (struct bytes w = next_word(&line); w.len && known; w = next_word(&line)) {
        if (bytes_eq(w, bytes_str("once")))
            l->once = true;
        else if (bytes_starts(w, bytes_str("max=")))
            known = read_max(w, &l->max_bytes);
        else
            known = until = (rest = read_number(w, "until=", text, &l->until_s)) && !*rest;
    }
    return known && until == l->once;
}

static enum rgkv_err read_line(struct bytes line, struct access_line *l, struct buf *why)
{
    enum rgkv_err err = read_name_right_path(&line, l, why);
    struct bytes key = next_word(&line);
    if (err)
        return err;
    if (!bytes_starts(key, bytes_str("key=")) || !key_hex_read(bytes_from(key, 4), l->key))
        return refuse(why, "after the path comes key= and 64 hexadecimal digits");
    return read_options(line, l) ? check_max(l, why) : refuse(why, "its last word is not understood");
}

static enum rgkv_err take_line(struct bytes line, struct bytes first, struct access_list *list, struct buf *why)
{
    struct access_line l = {0};
    if (bytes_starts(first, bytes_str("cluster="))) {
        list->has_cluster = key_hex_read(bytes_from(first, 8), list->cluster);
        return list->has_cluster ? RGKV_OK : refuse(why, "after cluster= come 64 hexadecimal digits");
    }
    enum rgkv_err err = list->n < ACCESS_LINES_MAX ? read_line(line, &l, why) : refuse(why, "there are too many keys");
    if (!err)
        access_add(list, &l);
    return err;
}

enum rgkv_err access_parse(struct bytes text, struct access_list *ret_l, struct buf *why)
{
    struct access_list list = {0};
    enum rgkv_err err = RGKV_OK;
    for (unsigned number = 1; text.len && !err; number++) {
        const uint8_t *end = memchr(text.data, '\n', text.len);
        struct bytes line = bytes_first(text, end ? (size_t)(end - text.data) : text.len), words = line;
        text = bytes_from(text, MIN(line.len + 1, text.len));
        struct bytes first = next_word(&words);
        if (!first.len || first.data[0] == '#')
            continue;
        buf_clear(why);
        buf_printf(why, "line %u: ", number);
        err = take_line(line, first, &list, why);
    }
    if (err)
        access_release(&list);
    else
        buf_clear(why);
    *ret_l = list;
    return err;
}

void access_print(const struct access_list *l, struct buf *out)
{
    char hex[KEY_HEX_BYTES];
    key_hex_print(l->cluster, hex);
    if (l->has_cluster)
        buf_printf(out, "cluster=%s\n", hex);
    for (unsigned i = 0; i < l->n; i++) {
        const struct access_line *k = &l->lines[i];
        key_hex_print(k->key, hex);
        buf_printf(out, "%s %s /%s key=%s", k->name, rights[k->right], k->path, hex);
        if (k->max_bytes)
            buf_printf(out, " max=%llu", (unsigned long long)k->max_bytes);
        if (k->once)
            buf_printf(out, " once until=%llu", (unsigned long long)k->until_s);
        buf_printf(out, "\n");
    }
}

/* ---- the file ---- */

static struct kv_request request_of(enum kv_op op)
{
    return (struct kv_request){.op = op, .key = bytes_str(ACCESS_FILE), .mode = KEY_LIST_MODE};
}
struct kv_request access_touch(void) { return request_of(KV_APPEND); }

struct kv_request access_redeem(const uint8_t successor[ED25519_BYTES])
{
    return (struct kv_request){.op = KV_XATTR_SET,
                               .key = bytes_str(ACCESS_FILE),
                               .xattr_name = bytes_str(ACCESS_REDEEM),
                               .data = bytes_of(successor, ED25519_BYTES)};
}

struct kv_request access_get(void)
{
    struct kv_request q = request_of(KV_GET);
    q.length = DATA_BYTES_MAX;
    return q;
}

struct kv_request access_put(struct bytes text, uint64_t version)
{
    struct kv_request q = request_of(KV_PUT);
    q.flags = KV_IF_VERSION;
    q.version = version;
    q.data = text;
    return q;
}

/* ---- the gate ---- */

static bool is_list(struct bytes key) { return bytes_eq(key, bytes_str(ACCESS_FILE)); }
static bool is_number(struct bytes key) { return key.len && key.data[0] == '/'; } /* kv.h */

struct bytes access_number_key(uint64_t ino, char room[static ACCESS_NUMBER_BYTES])
{
    return bytes_of(room, (size_t)snprintf(room, ACCESS_NUMBER_BYTES, "/%016llx", (unsigned long long)ino));
}

static bool txn_by_number(struct bytes data)
{
    struct txn t;
    struct txn_line line;
    for (bool valid = txn_parse(data, &t); valid && txn_next(&t.lines, &line);)
        if (is_number(line.key) || (line.verb == TXN_RENAME && is_number(line.key2)))
            return true;
    return false;
}

bool access_by_number(const struct kv_request *q)
{
    if (q->op == KV_TXN)
        return txn_by_number(q->data);
    if (q->op == KV_TIME)
        return false;
    return is_number(q->key) || (kv_has_key2(q) && is_number(q->key2)) || q->op == KV_NUMBERS ||
           kv_op_is_watch(q->op) || (q->op == KV_LOCK && q->key.len) || q->op == KV_TMPFILE || q->flags & KV_NAMELESS ||
           q->flags & (KV_AS_INO | KV_PARENT | KV_CLONE | KV_PATH_LOOKUP);
}

bool access_names_sessions(const struct kv_request *q)
{
    bool changes_locks = kv_op_is_lock(q->op) && !kv_op_reads(q->op);
    return (kv_op_does(q->op, KV_DOES_RENEW) || changes_locks || kv_op_is_pin(q->op)) && !q->key.len;
}

static bool names_list(const struct access_scope *s, const struct kv_request *q)
{
    char room[ACCESS_NUMBER_BYTES];
    struct bytes number = access_number_key(s->list, room);
    return list_guard_is_for_list(q) || bytes_starts(q->key, number) ||
           (kv_has_key2(q) && bytes_starts(q->key2, number)) || (q->flags & KV_IF_INO && q->ino == s->list) ||
           (q->flags & KV_AS_INO && q->new_ino == s->list);
}

/* True for the key's directory and all below it. A key that is a number passes: the state machine checks it. */
static bool within(const struct access_line *l, struct bytes key)
{
    struct bytes dir = bytes_str(l->path);
    return !dir.len || is_number(key) || (bytes_starts(key, dir) && (key.len == dir.len || key.data[dir.len] == '/'));
}

/* Like within(), but false for the directory itself: removing or replacing it would change its parent. */
static bool below(const struct access_line *l, const struct access_scope *s, struct bytes key)
{
    char room[ACCESS_NUMBER_BYTES];
    return is_number(key) ? !bytes_eq(key, access_number_key(s->dir, room))
                          : within(l, key) && key.len > strlen(l->path);
}

static bool closes_own_session(const struct access_scope *s, const struct kv_request *q)
{
    struct lock_target target;
    return lock_target_parse(q->data, &target) && target.client == s->client;
}

static bool is_valid_listing(const struct kv_request *q)
{
    struct lock_list_request listing;
    return lock_list_request_parse(q->shard, q->data, &listing);
}

/* Only the cluster secret may do that. A shard refuses such a line of a transaction itself. */
static bool changes_usage_setting(const struct kv_request *q)
{
    if (q->op == KV_VOLUME_BATCH)
        return batch_changes_setting(q->data);
    return (q->op == KV_XATTR_SET || q->op == KV_XATTR_REMOVE) && usage_is_setting(q->xattr_name);
}

static bool writes_everywhere(const struct access_line *l) { return l->right == ACCESS_WRITE && !l->path[0]; }

/* The mount of a volume creates its directory. */
static bool creates_own_volume(const struct access_line *l, const struct access_scope *s, const struct kv_request *q)
{
    return q->op == KV_MKDIR && q->flags & KV_KNOWS_VOLUMES && !s->dir && !strchr(l->path, '/') &&
           bytes_eq(q->key, bytes_str(l->path));
}

static bool allows_kv(const struct access_line *l, const struct access_scope *s, const struct kv_request *q)
{
    bool own = q->client == s->client, writes = own && (l->right == ACCESS_WRITE || MUTANT(reader_writes));
    if ((q->lease.len && !own) || (kv_has_key2(q) && !within(l, q->key2)))
        return false;
    if (names_list(s, q) || (access_by_number(q) && !s->numbers))
        return false;
    if (q->fs_snapshot && !s->numbers) /* In a snapshot the key's path may lead to an earlier tenant's directory. */
        return false;
    /* A client settles a refused request with an empty change, so a read-only key may send that, too. */
    if (client_is_no_change(q))
        return own && within(l, q->key);
    switch (kv_op_info(q->op)->sender) {
    case KV_BY_ANYONE:
        return true;
    case KV_BY_READER:
        return q->flags & KV_PARENT ? below(l, s, q->key) : within(l, q->key);
    case KV_BY_WRITER:
        if (q->op == KV_XATTR_SET && lifetime_is_xattr(q->xattr_name)) /* A lifetime removes the file. */
            return writes && below(l, s, q->key);
        return writes && within(l, q->key);
    case KV_BY_PARENT:
        if (creates_own_volume(l, s, q))
            return writes;
        return writes && below(l, s, q->key) && (!kv_has_key2(q) || below(l, s, q->key2));
    case KV_BY_HOLDER: /* A KV_LOCK without a key changes a claim that has passed this check. */
        if (q->op == KV_LOCK_CLOSE)
            return own && closes_own_session(s, q);
        return own && (!q->key.len || ((q->op == KV_LOCK || q->op == KV_PIN) && within(l, q->key)));
    case KV_BY_OBSERVER:
        return own && (!l->path[0] || s->dir) &&
               (q->op == KV_LOCK_LIST ? is_valid_listing(q) : !q->key.len || within(l, q->key));
    case KV_BY_OPERATOR:
        return own && writes_everywhere(l);
    case KV_BY_LINES: /* No line is a transaction. */
    case KV_BY_PEER:
    case KV_BY_LEADER:
        return false;
    }
    return false;
}

/* Until the directory's number is known, only the request's own shard has passed the gate. */
uint32_t access_refused_line(const struct access_line *l, const struct access_scope *s, const struct kv_request *q)
{
    struct txn t;
    struct txn_line line;
    for (bool valid = txn_parse(q->data, &t); valid && txn_next(&t.lines, &line);) {
        struct kv_request call = txn_line_request(q, &line);
        call.flags |= q->flags & KV_KNOWS_VOLUMES; /* A private volume is created by a transaction. */
        if (!allows_kv(l, s, &call) || (l->path[0] && !s->dir && line.shard != q->shard))
            return line.number;
    }
    return 0;
}

static bool allows_request(const struct access_line *l, const struct access_scope *s, const struct kv_request *q)
{
    struct txn t;
    if (kv_op_info(q->op)->sender != KV_BY_LINES)
        return allows_kv(l, s, q);
    return q->client == s->client && txn_parse(q->data, &t) && !access_refused_line(l, s, q);
}

/* A false claim to a volume would show its real owner as replaced. */
static bool allows_presence(const struct access_line *l, const struct presence *p)
{
    bool may_own = l->right != ACCESS_READ && (!l->path[0] || !strcmp(l->path, p->mount.directory));
    return !p->node && (!p->mount.volume_token || may_own);
}

static bool allows_read(const struct access_line *l, const struct access_scope *s, const struct msg_ctrl_read *q)
{
    enum ctrl_read what = q->what;
    if (what == CTRL_READ_NODES && (q->number == SHUTDOWN_STAYING || q->number == SHUTDOWN_LEAVING))
        return false;
    return !l->path[0] || what == CTRL_READ_NODES /* for df */ || what == CTRL_READ_STATE /* for health */ ||
           what == CTRL_READ_SNAPSHOTS || (what == CTRL_READ_ALL_SNAPSHOTS && s->dir && q->number == s->dir);
}

bool access_allows(const struct access_line *l, const struct access_scope *s, const struct msg *m)
{
    bool admin = l->right == ACCESS_ADMIN;
    if (access_is_token(l))
        return m->kind == MSG_HELLO && m->hello.node == 0;
    if (l->once) /* an invite may send only what prepares its exchange */
        return (m->kind == MSG_HELLO && m->hello.node == 0) || (m->kind == MSG_POLL && !m->poll.has_report) ||
               (m->kind == MSG_KV_REQUEST && m->kv_request.request.op == KV_TIME);
    switch (m->kind) {
    case MSG_HELLO:
        return m->hello.node == 0;
    case MSG_POLL:
        return !m->poll.has_report;
    case MSG_PRESENCE:
        return allows_presence(l, &m->presence);
    case MSG_CTRL_READ:
        return admin || allows_read(l, s, &m->ctrl_read);
    case MSG_KV_REQUEST:
        if (changes_usage_setting(&m->kv_request.request))
            return false;
        return admin ? !kv_op_is_step(m->kv_request.request.op) : allows_request(l, s, &m->kv_request.request);
    case MSG_ADMIN_REQUEST:
        return admin;
    case MSG_RAFT:
    case MSG_SNAPSHOT_CHUNK:
    case MSG_SNAPSHOT_ACK:
    case MSG_RANGE:
    case MSG_RANGE_REPLY:
    case MSG_RANGE_WIDE_REPLY:
    case MSG_ROOM:
    case MSG_KV_REPLY:
    case MSG_ADMIN_REPLY:
    case MSG_CTRL_TEXT:
    case MSG_VIEW:
    case MSG_PULL:
    case MSG_PULL_REPLY:
    case MSG_FOUND_ASK:
    case MSG_FOUND_STATE:
    case MSG_FOUND:
    case MSG_FOUND_ACK:
    case MSG_REFUSED:
    case MSG_TRANSFER:
    case MSG_BOOT_EPOCHS:
    case MSG_NOTICE:
    case MSG_RECALL:
    case MSG_FS_SNAPSHOT:
    case MSG_FS_SNAPSHOT_REPLY:
    case MSG_VERIFY:
    case MSG_VERIFY_REPLY:
    case MSG_RETIRE:
    case MSG_DELETE_TABLE:
    case MSG_TRIAL:
    case MSG_TRIAL_REPLY:
    case MSG_MEND:
    case MSG_MEND_REPLY:
    case MSG_SURVEY:
    case MSG_RECOVER:      /* Without a quorum nobody can check whether a credential was revoked. */
    case MSG_EXTENTS_READ: /* Only a mount with the cluster secret reads extents. */
    case MSG_IDENTITY:
    case MSG_CHANNEL: /* The server handles it before the gate. */
    case MSG_KIND_COUNT:
        return false;
    }
    return false;
}

static void rebase(const struct access_line *l, uint64_t dir, struct bytes *key, struct buf *room)
{
    char number[ACCESS_NUMBER_BYTES];
    if (is_number(*key))
        return;
    buf_clear(room);
    buf_put(room, access_number_key(dir, number));
    buf_put(room, bytes_from(*key, strlen(l->path)));
    *key = buf_bytes(room);
}

/* The paths of a listing begin with the line's path, whatever the directory's name is now. */
static void narrow_listing(const struct access_line *l, struct kv_request *q, struct buf *room)
{
    struct lock_list_request listing;
    bool allowed = lock_list_request_parse(q->shard, q->data, &listing);
    ASSERT(allowed);
    listing.hide_clients = !writes_everywhere(l);
    listing.within_key = bytes_str(l->path);
    buf_clear(room);
    lock_list_request_put(room, &listing);
    q->data = buf_bytes(room);
}

struct confinement {
    const struct access_line *line;
    uint64_t dir;
};

static void rebase_line_key(const void *arg, struct bytes *key, struct buf *room)
{
    const struct confinement *to = arg;
    rebase(to->line, to->dir, key, room);
}

void access_narrow(const struct access_line *l, const struct access_scope *s, struct kv_request *q,
                   struct buf room[static 2])
{
    if (!s->numbers && q->flags & KV_IF_INO)
        q->flags |= KV_HERE;
    if ((q->op == KV_LOCK || q->op == KV_SNAPSHOT_LEASE) && l->right == ACCESS_READ)
        q->flags |= KV_SHARED_ONLY;
    if (l->right == ACCESS_READ)
        q->asks_margin = false;
    if (!s->dir && (q->op == KV_STAT || (q->fs_snapshot && q->op != KV_PUT)))
        return; /* The mount of a prefix or a volume may confine itself. */
    q->within = access_names_sessions(q) || MUTANT(gate_unconfined) ? 0 : s->dir;
    if (q->op == KV_LOCK_LIST)
        narrow_listing(l, q, &room[0]);
    if (q->op == KV_TXN && q->within)
        txn_map_keys(q, rebase_line_key, &(struct confinement){l, s->dir}, &room[0]);
    if (!q->within || q->op == KV_TXN || q->op == KV_TIME || q->op == KV_LOCK_LIST ||
        (kv_op_is_watch(q->op) && !q->key.len))
        return;
    rebase(l, s->dir, &q->key, &room[0]);
    if (kv_has_key2(q))
        rebase(l, s->dir, &q->key2, &room[1]);
}

bool access_is_exchange(const struct msg *m)
{
    const struct kv_request *q = &m->kv_request.request;
    return m->kind == MSG_KV_REQUEST && q->op == KV_XATTR_SET && is_list(q->key) &&
           bytes_eq(q->xattr_name, bytes_str(ACCESS_REDEEM)) && q->data.len == ED25519_BYTES;
}

bool access_redeems(const struct access_line *l, const struct msg *m)
{
    return l->once && !access_is_token(l) && access_is_exchange(m);
}
