/* A change becomes the request that a shared mount would send. That request is confined to the volume, so no number in
 * a change reaches a file outside. The batch has passed guard_change for all its changes. */
#include "kv/lifetime.h"
#include "kv/pin/pins.h"
#include "kv/usage/limits.h"
#include "kv/volume/batch.h"
#include "kv/volume/batch_apply.h"
#include "kv/volume/owners.h"
#include "kv/watch/history.h"

#define NAME_KEY_BYTES (KEY_NUMBER_BYTES + 1 + KEY_COMPONENT_BYTES_MAX)
#define LINK_MODE 0777u
#define PERMISSIONS 07777u

/* A request with the memory that it borrows. */
struct step {
    struct kv_request q;
    struct kv_range range;
    uint8_t key[NAME_KEY_BYTES], key2[NAME_KEY_BYTES], pin[PIN_TARGET_BYTES];
};

/* ---- requests ---- */

static struct bytes name_key(uint64_t dir, struct bytes name, uint8_t to[NAME_KEY_BYTES])
{
    key_for_ino(dir, to);
    to[KEY_NUMBER_BYTES] = '/';
    memcpy(to + KEY_NUMBER_BYTES + 1, name.data, name.len);
    return bytes_of(to, KEY_NUMBER_BYTES + 1 + name.len);
}

static void on_name(struct step *s, enum kv_op op, const struct change *c)
{
    s->q.op = op;
    s->q.key = name_key(c->dir, c->name, s->key);
}

static void on_two_names(struct step *s, enum kv_op op, const struct change *c)
{
    on_name(s, op, c);
    s->q.key2 = name_key(c->to_dir, c->to_name, s->key2);
}

static void on_new_file(struct step *s, enum kv_op op, const struct change *c, uint32_t flags)
{
    on_name(s, op, c);
    s->q.flags = flags | KV_AS_INO;
    s->q.new_ino = c->ino;
}

static void on_file(struct step *s, enum kv_op op, const struct change *c, uint32_t flags)
{
    s->q.op = op;
    s->q.key = key_for_ino(c->ino, s->key);
    s->q.flags = flags | KV_IF_INO;
    s->q.ino = c->ino;
}

static void on_xattr(struct step *s, enum kv_op op, const struct change *c)
{
    on_file(s, op, c,
            (c->flags & CHANGE_ONLY_NEW ? KV_CREATE_ONLY : 0) | (c->flags & CHANGE_ONLY_KNOWN ? KV_MUST_EXIST : 0));
    s->q.flags |= c->flags & CHANGE_CLEARS_SGID ? KV_CLEAR_SGID : 0;
    s->q.xattr_name = c->name;
}

static void on_clone(struct step *s, const struct change *c)
{
    on_file(s, KV_PUT, c, KV_CLONE | KV_TRUNCATE | KV_MUST_EXIST | KV_UNCLOSED);
    s->q.key2 = c->data;
    s->q.data = BYTES_EMPTY;
    s->q.new_size = c->length;
    s->q.fs_snapshot = c->source.fs_snapshot;
    s->q.clone = c->source.file;
}

static void address(struct step *s, const struct change *c)
{
    struct change unnamed = {.dir = c->dir, .name = bytes_str("#"), .ino = c->ino};
    switch (c->kind) {
    case CHANGE_CREATE:
        on_new_file(s, KV_PUT, c, KV_CREATE_ONLY | KV_UNCLOSED);
        break;
    case CHANGE_MKDIR:
        on_new_file(s, KV_MKDIR, c, 0);
        break;
    case CHANGE_SYMLINK:
        on_new_file(s, KV_SYMLINK, c, 0);
        break;
    case CHANGE_TMPFILE:
        on_new_file(s, KV_TMPFILE, &unnamed, 0);
        break;
    case CHANGE_WRITE:
        on_file(s, KV_PATCH, c, KV_UNCLOSED | KV_MUST_EXIST);
        s->range = (struct kv_range){c->offset, (uint32_t)c->data.len};
        s->q.ranges = &s->range;
        s->q.n_ranges = 1;
        break;
    case CHANGE_TRUNCATE:
        on_file(s, KV_PATCH, c, KV_UNCLOSED | KV_TRUNCATE);
        s->q.new_size = c->offset;
        break;
    case CHANGE_ALLOCATE:
        on_file(s, KV_PATCH, c,
                KV_UNCLOSED | (c->flags & CHANGE_PUNCHES ? KV_PUNCH : 0) | (c->flags & CHANGE_GROWS ? KV_GROW : 0));
        s->q.span = (struct kv_span){c->offset, c->offset + c->length};
        s->q.reserves = c->flags & CHANGE_RESERVES;
        break;
    case CHANGE_SETATTR:
        on_file(s, KV_SETATTR, c, 0);
        break;
    case CHANGE_XATTR_SET:
        on_xattr(s, KV_XATTR_SET, c);
        break;
    case CHANGE_XATTR_REMOVE:
        on_xattr(s, KV_XATTR_REMOVE, c);
        break;
    case CHANGE_LINK:
        on_file(s, KV_HARD_LINK, c, 0);
        s->q.key2 = name_key(c->dir, c->name, s->key2);
        break;
    case CHANGE_UNLINK:
        on_name(s, KV_DELETE, c);
        break;
    case CHANGE_RMDIR:
        on_name(s, KV_RMDIR, c);
        break;
    case CHANGE_RENAME:
        on_two_names(s, KV_RENAME, c);
        break;
    case CHANGE_EXCHANGE:
        on_two_names(s, KV_EXCHANGE, c);
        break;
    case CHANGE_CLOSE:
        on_file(s, KV_SETATTR, c, KV_CLOSED);
        break;
    case CHANGE_RELEASE:
        s->q.op = KV_UNPIN;
        le_write(s->pin, c->ino, sizeof c->ino);
        le_write(s->pin + sizeof c->ino, 0, sizeof(uint64_t));
        s->q.data = bytes_of(s->pin, sizeof s->pin);
        break;
    case CHANGE_MARK: /* The request finds and probes the directory, and volume_mark_change() does the work. */
        on_file(s, KV_SETATTR, c, 0);
        break;
    case CHANGE_CLONE:
        on_clone(s, c);
        break;
    case CHANGE_KIND_END:
        break;
    }
}

static bool is_xattr(const struct kv_request *q) { return q->op == KV_XATTR_SET || q->op == KV_XATTR_REMOVE; }

static void step_init(struct step *s, const struct op *batch, uint64_t volume, const struct change *c)
{
    const struct kv_request *outer = batch->q;
    s->q = (struct kv_request){.client = outer->client,
                               .shard = outer->shard,
                               .large = true,
                               .within = volume,
                               .max_bytes = outer->max_bytes,
                               .now_ns = c->kind == CHANGE_MARK ? outer->now_ns : c->now_ns,
                               .data = c->data,
                               .set = c->set,
                               .mode = c->mode,
                               .uid = c->uid,
                               .gid = c->gid,
                               .atime_ns = c->atime_ns,
                               .mtime_ns = c->mtime_ns};
    address(s, c);
    if (s->q.flags & KV_IF_INO && file_is_nameless(batch->k, outer->shard, c->ino))
        s->q.flags |= KV_NAMELESS;
    if (is_xattr(&s->q) && c->ino == volume) /* A confined request may not set the volume's limit. */
        s->q.within = outer->within;
    if (c->kind == CHANGE_CLONE) /* The source may be outside the volume, so clone_check() confines the target. */
        s->q.within = outer->within;
}

/* An append keeps no old version, and the caches of readers stay valid. */
static void make_append(struct step *s)
{
    s->q.op = KV_APPEND;
    s->q.n_ranges = 0;
}

/* The attributes of the request's file. The type is 0 if there is none. */
static struct kv_attr file_of(struct op *o)
{
    struct meta m;
    return op_find_file(o, &m) ? m.attr : (struct kv_attr){0};
}

/* ---- execution ---- */

static struct op step_begin(const struct op *batch, const struct step *s)
{
    struct op o = op_begin(batch->k, &s->q);
    o.guarded = batch->guarded;
    o.batched = true;
    op_lookup(&o);
    return o;
}

static enum rgkv_err step_run(struct op *o, const struct change *c)
{
    bool about_pins = kv_op_is_pin(o->q->op) || o->q->op == KV_TMPFILE || o->q->flags & KV_NAMELESS;
    enum rgkv_err err = c->kind == CHANGE_MARK ? volume_mark_change(o)
                        : about_pins           ? pin_execute(o)
                                               : limit_execute(o, op_execute, LIMIT_FIRST_REPLY);
    if (!err)
        op_advance(o);
    return err == RGKV_FULL && !is_xattr(o->q) ? RGKV_QUOTA : err; /* Only older mounts need FULL for a limit. */
}

/* A second operation on a file that the change has just made. It cannot fail. */
static enum rgkv_err follow_up(const struct op *batch, struct step *s, const struct change *c)
{
    bool is_special = c->kind == CHANGE_SYMLINK && c->mode != LINK_MODE;
    if (!is_special && c->kind != CHANGE_TMPFILE)
        return RGKV_OK;
    on_file(s, is_special ? KV_SETATTR : KV_PIN, c, is_special ? 0 : KV_NAMELESS);
    s->q.set = is_special ? KV_SET_MODE : 0;
    struct op o = step_begin(batch, s);
    return step_run(&o, c);
}

static enum rgkv_err clone_check(struct op *o, uint64_t volume)
{
    if (o->q->flags & KV_NAMELESS)
        return RGKV_INVALID;
    return volume_dir_of_file(o, o->q->ino) == volume ? RGKV_OK : RGKV_NOT_FOUND;
}

/* The rules that ordinary requests do not have. An ephemeral file would need an owner session, which nobody renews. */
static enum rgkv_err change_check(struct op *o, const struct change *c)
{
    bool holds = c->flags & CHANGE_HOLDS || c->kind == CHANGE_TMPFILE;
    if (holds && pin_session_count(o->k, o->q->shard, o->q->client) >= BATCH_HELD_FILES_MAX)
        return RGKV_FULL;
    if (change_creates(c) && number_is_taken(o, c->ino))
        return RGKV_CONFLICT;
    if (c->kind == CHANGE_XATTR_SET && lifetime_is_owner_xattr(c->name))
        return RGKV_NOT_PERMITTED;
    if (c->kind == CHANGE_SETATTR && c->mode & ~PERMISSIONS && c->set & KV_SET_MODE && file_of(o).type != KV_LINK)
        return RGKV_INVALID;
    return RGKV_OK;
}

static bool pay(uint64_t *credit_bytes, uint64_t charge_bytes)
{
    bool enough = charge_bytes <= *credit_bytes;
    *credit_bytes -= MIN(charge_bytes, *credit_bytes);
    return enough;
}

static bool nobody_notices(const struct op *batch, const struct change *c)
{
    return c->kind == CHANGE_CLOSE &&
           (!shard_is_watched(batch->k, batch->q->shard) || file_is_nameless(batch->k, batch->q->shard, c->ino));
}

enum rgkv_err change_execute(const struct op *batch, uint64_t volume, const struct change *c, uint64_t *credit_bytes)
{
    struct step s;
    if (nobody_notices(batch, c))
        return RGKV_OK;
    step_init(&s, batch, volume, c);
    struct op o = step_begin(batch, &s);
    enum rgkv_err err = c->kind == CHANGE_CLONE ? clone_check(&o, volume) : change_check(&o, c);
    if (err)
        return err;
    struct kv_attr file = s.q.op == KV_PATCH ? file_of(&o) : (struct kv_attr){0};
    if (c->kind == CHANGE_WRITE && file.type == KV_FILE && file.size == c->offset)
        make_append(&s);
    o.prepaid = credit_bytes && pay(credit_bytes, change_charge(c, (struct change_file){file.size, file.hole_bytes}));
    o.holds = c->flags & CHANGE_HOLDS ? c->ino : 0;
    err = step_run(&o, c);
    return err ? err : follow_up(batch, &s, c);
}

/* ---- probes ---- */

bool change_find_file(const struct op *batch, const struct change *c, struct meta *ret_m)
{
    struct step s;
    step_init(&s, batch, 0, c);
    struct op o = step_begin(batch, &s);
    return op_find_file(&o, ret_m);
}

/* Earlier changes of the batch may make the file longer, so a write behind its end may become an append. */
void change_probe(const struct op *batch, uint64_t volume, const struct change *c,
                  void (*probe)(struct kv *, const struct kv_request *))
{
    struct step s;
    if (nobody_notices(batch, c))
        return;
    step_init(&s, batch, volume, c);
    if (c->kind == CHANGE_WRITE) {
        struct op o = step_begin(batch, &s);
        uint64_t size = file_of(&o).size;
        if (size != c->offset)
            probe(batch->k, &s.q);
        if (size > c->offset)
            return;
        make_append(&s);
    }
    if (c->kind == CHANGE_CLONE) {
        struct op o = step_begin(batch, &s);
        clone_check(&o, volume);
    }
    probe(batch->k, &s.q);
}
