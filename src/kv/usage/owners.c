/* Keeps each meta row in the counter of its owner: when the row changes, and when a pass changes its owner. */
#include "base/mutant.h"
#include "kv/usage/usage.h"

/* A leader delays the items of the queue a little, to collect them together. A pass is overdue from its start. */
#define OVERDUE_US 1000000u
#define PASS_COST 8u /* In rows: a pass begins with a seek. */

static bool meta_read(struct ledger l, const struct rowkey *key, struct meta *ret_m)
{
    if (!overlay_get(&l.k->rows, rowkey_bytes(key), &l.k->row))
        return false;
    if (meta_decode(buf_bytes(&l.k->row), ret_m))
        return true;
    l.k->rows.err = RGKV_DAMAGED;
    return false;
}

static bool dentry_read(struct ledger l, struct bytes dentry, struct meta *ret_m)
{
    struct rowkey key;
    row_meta_set(&key, l.shard, dentry);
    return meta_read(l, &key, ret_m);
}

static void amount_move(struct ledger l, uint64_t from, uint64_t to, struct amount a)
{
    counter_add(l, to, a);
    counter_add(l, from, amount_less((struct amount){0}, a));
}

/* ---- files with several names ---- */

static void file_follow(struct ledger l, uint64_t ino, uint64_t owner)
{
    uint8_t room[KEY_NUMBER_BYTES];
    struct bytes prefix = key_for_ino(ino, room);
    struct usage_tag old, t = usage_tag_idle(owner);
    struct meta file;
    t.spread = tag_read(l, prefix, &old);
    if (t.spread && old.owner == owner)
        return;
    const struct rowkey key = row_children(l.shard, prefix);
    if (meta_read(l, &key, &file))
        amount_move(l, old.owner, owner, (struct amount){.bytes = meta_charged(&file)});
    tag_store(l, prefix, &t);
    if (t.spread) {
        spread_note(l, old.owner);
        spread_note(l, owner);
    }
}

/* Finds another name than `dentry`, if the file must follow one when that name goes. */
static bool other_name_find(struct ledger l, uint64_t ino, struct bytes dentry, uint64_t *ret_owner)
{
    uint8_t room[KEY_NUMBER_BYTES];
    struct usage_tag t;
    if (!tag_read(l, key_for_ino(ino, room), &t) || !t.spread)
        return false;
    struct rowkey from = row_alias(l.shard, ino, BYTES_EMPTY), to = rowkey_end(from);
    struct scan s;
    bool found = false;
    scan_open(&s, &l.k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (!found && scan_next(&s))
        found = !bytes_eq(bytes_from(s.key, from.len), dentry);
    if (found)
        *ret_owner = owner_of(l, bytes_from(s.key, from.len));
    scan_close(&s);
    return found;
}

/* ---- directories ---- */

static void pass_queue(struct ledger l, struct bytes prefix)
{
    uint64_t now_us = kv_shard_time(l.k, &l.k->shards[l.shard]);
    struct queue_item i = {.due_us = now_us - MIN(now_us, OVERDUE_US), .kind = QUEUE_USAGE, .key = prefix};
    gc_queue_row(l.k, l.shard, &i, BYTES_EMPTY);
}

static uint64_t owner_wanted(struct bytes dentry, const struct meta *dir, uint64_t owner)
{
    return key_parent(dentry).len ? owner : dir->attr.ino;
}

/* A running pass ends first, because its cursor separates only two owners. */
static void dir_follow(struct ledger l, struct bytes dentry, const struct meta *dir, uint64_t owner)
{
    uint8_t room[KEY_BYTES_MAX];
    struct bytes prefix = dir_prefix(dir, dentry, room);
    uint64_t wanted = owner_wanted(dentry, dir, owner);
    struct usage_tag t;
    tag_read(l, prefix, &t);
    if (t.wanted == wanted)
        return;
    t.wanted = wanted;
    if (!t.running) {
        t.running = true;
        t.next = wanted;
        pass_queue(l, prefix);
    }
    tag_store(l, prefix, &t);
}

/* The name has got this owner. */
static void contents_follow(struct ledger l, struct bytes dentry, const struct meta *m, uint64_t owner)
{
    if (m->attr.alias)
        file_follow(l, m->attr.ino, owner);
    else if (m->attr.type == KV_DIR)
        dir_follow(l, dentry, m, owner);
}

/* ---- hooks ---- */

static void name_came(struct op *o, struct bytes dentry, const struct meta *m, uint64_t owner)
{
    uint8_t room[KEY_BYTES_MAX];
    if (o->q->op == KV_MKDIR) {
        tag_create(ledger_of(o), dir_prefix(m, dentry, room), owner_wanted(dentry, m, owner));
        return;
    }
    if (m->attr.type == KV_DIR && key_parent(dentry).len)
        settings_forget(ledger_of(o), m->attr.ino);
    contents_follow(ledger_of(o), dentry, m, owner);
}

/* A short value has no holes, so such a cut may allocate bytes. No limit refuses it all the same. */
static bool is_cut_to_inline(const struct meta *old, const struct meta *m)
{
    return old->attr.size > VALUE_INLINE_BYTES && m->attr.size <= VALUE_INLINE_BYTES;
}

void usage_note(struct op *o, struct bytes dentry, const struct meta *m)
{
    const struct ledger l = ledger_of(o);
    struct meta old;
    struct amount change = {0};
    uint64_t other;
    if (o->k->format < FORMAT_LARGE)
        return;
    bool existed = dentry_read(l, dentry, &old);
    bool same = existed && m && old.attr.ino == m->attr.ino && old.attr.alias == m->attr.alias;
    if (m)
        change = amount_of(dentry, m);
    if (existed)
        change = amount_less(change, amount_of(dentry, &old));
    bool needs_owner = o->q->asks_margin && o->k->usage_growth; /* The margin depends on the limit of the owner. */
    if (same && !change.bytes && !needs_owner)
        return;

    uint64_t owner = owner_of(l, dentry);
    counter_add(l, owner, change);
    if (same && is_cut_to_inline(&old, m) && growth_of(l.k, owner))
        growth_of(l.k, owner)->charge -= MAX((int64_t)change.bytes, 0);
    if (existed && !same && old.attr.alias && other_name_find(l, old.attr.ino, dentry, &other))
        file_follow(l, old.attr.ino, other);
    if (m && !same)
        name_came(o, dentry, m, owner);
    if (!m && dentry_is_shared(dentry))
        tag_delete(l, key_parent(dentry));
}

void usage_forget_dir(struct op *o, struct bytes dentry, const struct meta *dir)
{
    uint8_t room[KEY_BYTES_MAX];
    if (o->k->format < FORMAT_LARGE)
        return;
    tag_delete(ledger_of(o), dir_prefix(dir, dentry, room));
    settings_forget(ledger_of(o), dir->attr.ino);
    if (dir->attr.security & SECURITY_ROLLBACK)
        row_delete(o->k, row_usage(o->q->shard, USAGE_MARK, dir->attr.ino));
    if (o->shard->rolled_back_us && row_get(o->k, row_usage(o->q->shard, USAGE_ROLLED_BACK, dir->attr.ino)))
        row_delete(o->k, row_usage(o->q->shard, USAGE_ROLLED_BACK, dir->attr.ino));
    if (!key_parent(dentry).len)
        spread_forget(ledger_of(o), dir->attr.ino);
}

void usage_adopt(struct op *o, uint64_t ino, uint64_t top)
{
    uint8_t room[KEY_NUMBER_BYTES];
    tag_create(ledger_of(o), key_for_ino(ino, room), top);
}

/* Makes a spread file follow this name. The file may have lost the name that it followed at a time when this name was
 * not indexed yet, and so invisible to other_name_find. */
void usage_name_indexed(struct ledger l, struct bytes dentry, struct bytes meta_row)
{
    uint8_t room[KEY_NUMBER_BYTES];
    struct kv_attr a;
    struct usage_tag t;
    if (l.k->format < FORMAT_HEALTH || !attr_decode(meta_row, &a) || !a.alias)
        return;
    if (tag_read(l, key_for_ino(a.ino, room), &t) && t.spread)
        file_follow(l, a.ino, owner_of(l, dentry));
}

void usage_probe_top(struct ledger l, uint64_t top)
{
    counter_read(l, top);
    limit_read(l, top);
    snapshots_off_read(l, top);
}

static void tag_probe(struct ledger l, struct bytes prefix)
{
    struct usage_tag t;
    if (!prefix.len || !tag_read(l, prefix, &t))
        return;
    usage_probe_top(l, t.owner);
    if (t.running) {
        usage_probe_top(l, t.next);
        usage_probe_top(l, t.wanted);
    }
}

void usage_probe(struct op *o, struct bytes dentry)
{
    const struct ledger l = ledger_of(o);
    uint8_t room[KEY_BYTES_MAX];
    struct meta m;
    uint64_t other;
    if (o->q->max_bytes)
        usage_probe_top(l, o->q->within);
    if (o->k->format < FORMAT_LARGE || !dentry.len)
        return;
    tag_probe(l, key_parent(dentry));
    if (!dentry_read(l, dentry, &m))
        return;
    if (m.attr.type == KV_DIR) {
        tag_probe(l, dir_prefix(&m, dentry, room));
        usage_probe_top(l, m.attr.ino);
        if (l.k->shards[l.shard].rolled_back_us)
            row_get(l.k, row_usage(l.shard, USAGE_ROLLED_BACK, m.attr.ino));
    } else if (m.attr.alias || o->q->op == KV_HARD_LINK) {
        tag_probe(l, key_for_ino(m.attr.ino, room));
        row_get(l.k, row_children(l.shard, key_for_ino(m.attr.ino, room)));
    }
    if (m.attr.alias && other_name_find(l, m.attr.ino, dentry, &other))
        usage_probe_top(l, other);
}

/* ---- passes ---- */

void usage_count_begin(struct kv *k, uint32_t shard)
{
    const struct ledger l = {k, shard};
    struct usage_tag root;
    if (k->format < FORMAT_LARGE || tag_read(l, BYTES_EMPTY, &root))
        return;
    root.running = k->shards[shard].keys != 0;
    root.searched = !root.running && k->format >= FORMAT_VOLUMES;
    tag_store(l, BYTES_EMPTY, &root);
    if (root.running)
        pass_queue(l, BYTES_EMPTY);
}

void usage_count_anew(struct kv *k, uint32_t shard)
{
    const enum usage_kind kinds[] = {USAGE_COUNTER, USAGE_TAG, USAGE_SUSPECT, USAGE_UPLOAD};
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        struct rowkey from = row_usage_kind(shard, kinds[i]), to = rowkey_end(from);
        overlay_delete_range(&k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    }
    open_uploads_forget_owners(k, shard);
    usage_count_begin(k, shard);
}

/* Advances the cursor as far as the budget allows. True: names are left. */
static bool pass_continue(struct ledger l, struct bytes prefix, struct usage_tag *t, unsigned *budget)
{
    struct rowkey from = row_children(l.shard, prefix), to = rowkey_end(from);
    const size_t head = from.len;
    struct amount passed = {0};
    struct buf dentry = {0};
    struct meta m;
    struct scan s;
    bool more;
    memcpy(from.data + from.len, t->cursor, MIN(t->cursor_len, ROW_KEY_BYTES_MAX - head));
    from.len += MIN(t->cursor_len, ROW_KEY_BYTES_MAX - head);
    from.data[from.len++] = 0;
    for (scan_open(&s, &l.k->rows, rowkey_bytes(&from), rowkey_bytes(&to)); (more = scan_next(&s)) && *budget;) {
        buf_clear(&dentry);
        if (s.key.len - head > sizeof(t->cursor) || !row_meta_key(s.key, &dentry) || !meta_decode(s.value, &m)) {
            l.k->rows.err = RGKV_DAMAGED;
            break;
        }
        t->cursor_len = s.key.len - head;
        memcpy(t->cursor, s.key.data + head, t->cursor_len);
        struct amount a = amount_of(buf_bytes(&dentry), &m);
        passed = (struct amount){passed.files + a.files, passed.bytes + a.bytes};
        if (!MUTANT(pass_skips_subdirs) || !prefix.len)
            contents_follow(l, buf_bytes(&dentry), &m, t->next);
        --*budget;
    }
    scan_close(&s);
    buf_release(&dentry);
    amount_move(l, t->owner, t->next, passed);
    return more;
}

/* An item whose pass does not run is left from a directory that was removed. */
void usage_count_some(struct kv *k, uint32_t shard, struct bytes prefix, unsigned *budget)
{
    const struct ledger l = {k, shard};
    struct usage_tag t;
    if (!tag_read(l, prefix, &t) || !t.running)
        return;
    if (!pass_continue(l, prefix, &t, budget))
        t = (struct usage_tag){.owner = t.next, .next = t.wanted, .wanted = t.wanted, .running = t.next != t.wanted};
    tag_store(l, prefix, &t);
    if (t.running)
        pass_queue(l, prefix);
    *budget -= MIN(*budget, PASS_COST);
}
