#include "fuse/core/inode/inode.h"

#include <utlist.h>

#include "fuse/core/inode/creation.h"

/* ---- the tables. An item has one pointer for each, where uthash would take seven ---- */

enum table_kind { BY_ID, BY_INO, BY_NAME };
#define SLOTS_AT_FIRST 256u

static struct inode_table *table_of(struct inodes *t, enum table_kind by) { return by == BY_ID ? &t->by_id : by == BY_INO ? &t->by_ino : &t->by_name; }

static uint32_t hash_of_name(const struct inode *parent, const char *name)
{
    return (uint32_t)(secret_hash(bytes_str(name)) ^ secret_hash(bytes_of(&parent->id, sizeof parent->id)));
}

/* Numbers of the store are equal in their lower bits, from shard to shard. */
static uint64_t hash_of_number(uint64_t number) { return number ^ number >> 51; }

static uint64_t hash_of(enum table_kind by, const void *item)
{
    const struct inode *n = item;
    return by == BY_NAME ? ((const struct name *)item)->hash : hash_of_number(by == BY_ID ? n->id : n->ino);
}

static void *next_of(enum table_kind by, const void *item)
{
    return by == BY_NAME ? (void *)((const struct name *)item)->chain : (void *)((const struct inode *)item)->chain[by];
}

static void set_next(enum table_kind by, void *item, void *next)
{
    if (by == BY_NAME)
        ((struct name *)item)->chain = next;
    else
        ((struct inode *)item)->chain[by] = next;
}

static void **slot_of(const struct inode_table *table, uint64_t hash) { return &table->slots[hash & (table->size - 1)]; }
static void *first_of(const struct inode_table *table, uint64_t hash) { return table->size ? *slot_of(table, hash) : NULL; }

static void link_in(struct inode_table *table, enum table_kind by, void *item)
{
    void **slot = slot_of(table, hash_of(by, item));
    set_next(by, item, *slot);
    *slot = item;
}

static void table_resize(struct inode_table *table, enum table_kind by, size_t size)
{
    struct inode_table old = *table;
    table->size = size;
    table->slots = mem_zalloc(table->size * sizeof(void *));
    for (size_t i = 0; i < old.size; i++)
        for (void *item = old.slots[i], *next; item; item = next) {
            next = next_of(by, item);
            link_in(table, by, item);
        }
    mem_free(old.slots);
}

static void table_add(struct inodes *t, enum table_kind by, void *item)
{
    struct inode_table *table = table_of(t, by);
    if (table->count == table->size)
        table_resize(table, by, table->size ? table->size * 2 : SLOTS_AT_FIRST);
    link_in(table, by, item);
    table->count++;
}

static void table_remove(struct inodes *t, enum table_kind by, void *item)
{
    struct inode_table *table = table_of(t, by);
    void **slot = slot_of(table, hash_of(by, item)), *before = NULL;
    for (void *at = *slot; at != item; at = next_of(by, at))
        before = at;
    if (before)
        set_next(by, before, next_of(by, item));
    else
        *slot = next_of(by, item);
    table->count--;
    if (table->size > SLOTS_AT_FIRST && table->count < table->size / 8) {
        table_resize(table, by, table->size / 2);
        if (table->size >= INODES_KEPT / 4)
            mem_give_back(); /* the kernel forgets names when memory is short */
    }
}

static struct inode *node_by_id(const struct inodes *t, uint64_t id)
{
    struct inode *n = first_of(&t->by_id, hash_of_number(id));
    while (n && n->id != id)
        n = n->chain[BY_ID];
    return n;
}

struct inode *inode_of_file(const struct inodes *t, uint64_t ino)
{
    struct inode *n = node_by_id(t, ino);
    if (n && n->ino == ino && n != t->root)
        return n;
    for (n = first_of(&t->by_ino, hash_of_number(ino)); n && n->ino != ino;)
        n = n->chain[BY_INO];
    return n;
}

static struct name *name_find(const struct inodes *t, const struct inode *parent, const char *text)
{
    uint32_t hash = hash_of_name(parent, text);
    struct name *name = first_of(&t->by_name, hash);
    while (name && !(name->hash == hash && name->parent == parent && !strcmp(name->text, text)))
        name = name->chain;
    return name;
}

/* ---- the life of a node ---- */

uint64_t inodes_new_id(struct inodes *t)
{
    ASSERT(t->made + 1 < INODE_MADE_END);
    return ++t->made;
}

/* Without a number of the store a node shows one of its own, from the top of the range that the store's small numbers fill from the bottom. */
static struct inode *node_new(struct inodes *t, uint64_t number, enum kv_type type)
{
    struct inode *n = mem_zalloc(sizeof *n);
    uint64_t made = inodes_new_id(t);
    n->id = number >= INODE_STORED_MIN && !node_by_id(t, number) ? number : made;
    n->st_ino = number ? kv_ino_shown(number, t->nshards) : INODE_STORED_MIN - made;
    n->type = type;
    table_add(t, BY_ID, n);
    return n;
}

/* The caller takes over the reference to the parent. */
static struct inode *name_free(struct inodes *t, struct name *name)
{
    struct inode *parent = name->parent;
    if (!name->stale)
        table_remove(t, BY_NAME, name);
    LL_DELETE(name->node->names, name);
    mem_free(name);
    return parent;
}

static void node_free(struct inodes *t, struct inode *n)
{
    if (t->gone)
        t->gone(n);
    while (n->names) {
        struct name *next = n->names->next;
        mem_free(n->names);
        n->names = next;
    }
    creation_free(n->creation);
    mem_free(n);
}

/* A loop goes up the tree, because paths may be hundreds deep. Only a file has further names, so the recursion is one level deep. */
static void node_collect(struct inodes *t, struct inode *n)
{
    while (n && n != t->root && !n->lookups && !n->refs) {
        while (n->names && n->names->next)
            inode_unref(t, name_free(t, n->names));
        struct inode *parent = n->names ? name_free(t, n->names) : NULL;
        if (parent)
            parent->refs--;
        table_remove(t, BY_ID, n);
        if (n->ino && n->ino != n->id)
            table_remove(t, BY_INO, n);
        node_free(t, n);
        n = parent;
    }
}

struct inode *inode_ref(struct inode *n)
{
    n->refs++;
    return n;
}

void inode_unref(struct inodes *t, struct inode *n)
{
    if (!n)
        return;
    ASSERT(n->refs > 0);
    n->refs--;
    node_collect(t, n);
}

void inodes_init(struct inodes *t)
{
    *t = (struct inodes){.made = INODE_MADE_MIN, .nshards = 1, .root = mem_zalloc(sizeof *t->root)};
    *t->root = (struct inode){.id = INODE_ROOT, .ino = INODE_ROOT, .st_ino = INODE_ROOT, .type = KV_DIR};
    table_add(t, BY_ID, t->root);
}

static struct name *name_new(struct inode *n, struct inode *parent, const char *text)
{
    size_t bytes = strlen(text) + 1;
    struct name *name = mem_zalloc(sizeof *name + bytes);
    name->node = n;
    name->parent = parent;
    memcpy(name->text, text, bytes);
    LL_PREPEND(n->names, name);
    return name;
}

void inodes_prefix(struct inodes *t, const char *prefix, const struct kv_attr *dir)
{
    name_new(t->root, NULL, prefix);
    t->root->ino = dir->ino;
    t->root->last = *dir;
}

void inodes_release(struct inodes *t)
{
    struct alias *s, *next_alias;
    HASH_ITER(hh, t->aliases, s, next_alias) {
        HASH_DELETE(hh, t->aliases, s);
        mem_free(s);
    }
    for (size_t i = 0; i < t->by_id.size; i++)
        for (struct inode *n = t->by_id.slots[i], *next; n; n = next) {
            next = n->chain[BY_ID];
            node_free(t, n);
        }
    mem_free(t->by_id.slots);
    mem_free(t->by_ino.slots);
    mem_free(t->by_name.slots);
    memset(t, 0, sizeof *t);
}

void inodes_each(struct inodes *t, void (*visit)(struct inode *n, void *arg), void *arg)
{
    for (size_t i = 0; i < t->by_id.size; i++)
        for (struct inode *n = t->by_id.slots[i]; n; n = n->chain[BY_ID])
            visit(n, arg);
}

/* ---- aliases ---- */

static struct alias *alias_find(const struct inodes *t, uint64_t id)
{
    struct alias *s;
    HASH_FIND(hh, t->aliases, &id, sizeof id, s);
    return s;
}

uint64_t inode_alias_new(struct inodes *t, struct inode *n)
{
    struct alias *s = mem_zalloc(sizeof *s);
    *s = (struct alias){.id = inodes_new_id(t), .n = inode_ref(n), .next = n->aliases};
    HASH_ADD(hh, t->aliases, id, sizeof s->id, s);
    n->aliases = s;
    return s->id;
}

static void alias_forget(struct inodes *t, struct alias *s, uint64_t lookups)
{
    struct inode *n = s->n;
    s->lookups -= MIN(lookups, s->lookups);
    if (s->lookups)
        return;
    LL_DELETE(n->aliases, s);
    HASH_DELETE(hh, t->aliases, s);
    mem_free(s);
    inode_unref(t, n);
}

void inode_alias_lookup(struct inodes *t, struct inode *n, uint64_t id)
{
    struct alias *s = alias_find(t, id);
    ASSERT(s && s->n == n && n->lookups);
    n->lookups--;
    s->lookups++;
}

uint64_t *inode_kernel_size(struct inode *n, uint64_t id)
{
    struct alias *s = id == n->id ? NULL : n->aliases;
    while (s && s->id != id)
        s = s->next;
    return s ? &s->kernel_size : &n->kernel_size;
}

struct inode *inode_find(struct inodes *t, uint64_t id)
{
    struct inode *n = node_by_id(t, id);
    const struct alias *s = n ? NULL : alias_find(t, id);
    return s ? s->n : n;
}

void inode_forget(struct inodes *t, uint64_t id, uint64_t lookups)
{
    struct alias *s = alias_find(t, id);
    struct inode *n = s ? NULL : node_by_id(t, id);
    if (s)
        alias_forget(t, s, lookups);
    if (!n)
        return;
    n->lookups -= MIN(lookups, n->lookups);
    node_collect(t, n);
}

/* ---- names ---- */

struct inode *inode_parent(const struct inode *n) { return n->names ? n->names->parent : NULL; }
const char *inode_name(const struct inode *n) { return n->names ? n->names->text : ""; }
bool inode_is_top(const struct inode *n) { return n->id == INODE_ROOT && !n->names; }

bool inode_below(const struct inode *n, const struct inode *top)
{
    while (n && n != top)
        n = inode_parent(n);
    return n != NULL;
}

bool inode_writeback_blocked(const struct inode *n)
{
    while (n && !n->writeback_blocks)
        n = inode_parent(n);
    return n != NULL;
}

struct inode *inode_child(struct inodes *t, const struct inode *parent, const char *name)
{
    const struct name *found = name_find(t, parent, name);
    return found ? found->node : NULL;
}

/* A directory needs no stale name: it never leaves the shard that its number names. */
static void name_lose(struct inodes *t, struct name *name)
{
    if (name->node->type == KV_DIR || name->node->names->next) {
        inode_unref(t, name_free(t, name));
        return;
    }
    table_remove(t, BY_NAME, name);
    name->stale = true;
}

void inode_name_remove(struct inodes *t, const struct inode *parent, const char *name)
{
    struct name *found = name_find(t, parent, name);
    if (found)
        name_lose(t, found);
}

/* Another mount has moved `parent` out of n, and then n into it. The old way from n down to `parent` must go, or it would be a circle. */
static void break_cycle(struct inodes *t, const struct inode *n, struct inode *parent)
{
    struct inode *at = parent;
    while (at && inode_parent(at) != n)
        at = inode_parent(at);
    if (!at)
        return;
    at->parent_unknown = true;
    name_lose(t, at->names);
}

/* The store says how many names a file has, so the older ones are gone. Without this a file that others keep renaming would collect names. */
static void names_trim(struct inodes *t, struct inode *n)
{
    struct name *old = n->names->next;
    while (old && (n->type == KV_DIR || old->stale || n->last.links < 2)) {
        inode_unref(t, name_free(t, old));
        old = n->names->next;
    }
}

void inode_name_add(struct inodes *t, struct inode *n, struct inode *parent, const char *name)
{
    struct name *there = name_find(t, parent, name);
    if (there && there->node == n) {
        LL_DELETE(n->names, there);
        LL_PREPEND(n->names, there);
        return;
    }
    inode_ref(n);
    inode_ref(parent);
    if (there)
        name_lose(t, there);
    if (n->type == KV_DIR)
        break_cycle(t, n, parent);
    there = name_new(n, parent, name);
    there->hash = hash_of_name(parent, name);
    table_add(t, BY_NAME, there);
    n->parent_unknown = false;
    names_trim(t, n);
    inode_unref(t, n);
}

/* ---- lookups ---- */

void inode_is(struct inodes *t, struct inode *n, uint64_t ino)
{
    if (n->ino || !ino)
        return;
    if (inode_reserved(n))
        n->st_ino = kv_ino_shown(ino, t->nshards); /* another file may have been there first */
    n->ino = ino;
    creation_free(n->creation);
    n->creation = NULL;
    if (n->id != ino)
        table_add(t, BY_INO, n);
}

bool inode_is_file(struct inodes *t, struct inode *n, uint64_t ino)
{
    if (ino == inode_reserved(n))
        inode_is(t, n, ino);
    return n->ino == ino;
}

void inode_join(struct inodes *t, struct inode *n, const struct kv_attr *a)
{
    n->joined = !creation_has_rights_of(n->creation, a);
    n->last = *a;
    inode_is(t, n, a->ino);
}

static struct inode *node_of(struct inodes *t, uint64_t ino, enum kv_type type)
{
    struct inode *n = ino ? inode_of_file(t, ino) : NULL;
    return n && n->type == type ? n : node_new(t, ino, type);
}

struct inode *inode_lookup(struct inodes *t, struct inode *parent, const char *name, uint64_t ino, enum kv_type type)
{
    struct inode *n = inode_child(t, parent, name);
    if (!n || n->type != type || !inode_is_file(t, n, ino))
        n = node_of(t, ino, type);
    n->lookups++;
    inode_is(t, n, ino);
    inode_name_add(t, n, parent, name);
    return n;
}

struct inode *inode_by_number(struct inodes *t, uint64_t ino, enum kv_type type)
{
    struct inode *n = node_of(t, ino, type);
    n->lookups++;
    n->numbered = true;
    inode_is(t, n, ino);
    return n;
}

struct inode *inode_create(struct inodes *t, struct inode *parent, const char *name, uint64_t number, struct creation *creation)
{
    struct inode *n = node_new(t, number, KV_FILE);
    n->creation = creation;
    n->lookups++;
    inode_name_add(t, n, parent, name);
    return n;
}

uint64_t inode_reserved(const struct inode *n) { return !n->ino && n->id >= INODE_STORED_MIN ? n->id : 0; }

/* ---- nodes that the kernel should forget ---- */

#define OLD_STEPS 4096u /* of one call: most may be in use */

static bool round_goes_on(struct inodes *t)
{
    if (t->old_at < t->by_id.size)
        return true;
    if (t->made < t->old_until)
        return false; /* the others are in use */
    t->old_at = 0;
    t->old_until = t->made + INODES_KEPT / 2;
    return true;
}

unsigned inodes_old(struct inodes *t, uint64_t *ret_ids, unsigned max)
{
    unsigned n = 0, count = (unsigned)t->by_id.count, wanted = MIN(max, count - MIN(count, INODES_KEPT));
    for (unsigned steps = 0; n < wanted && steps < OLD_STEPS && round_goes_on(t); steps++) {
        const struct inode *old = t->by_id.slots[t->old_at++];
        for (; old && n < max; old = old->chain[BY_ID])
            if (old != t->root && old->lookups && !old->refs)
                ret_ids[n++] = old->id;
    }
    return n;
}

/* ---- loading ---- */

struct inode *inode_restore(struct inodes *t, const struct inode *fields)
{
    struct inode *n = fields->id == INODE_ROOT ? t->root : mem_alloc(sizeof *n);
    if (n == t->root)
        table_remove(t, BY_ID, n);
    *n = *fields;
    table_add(t, BY_ID, n);
    if (n != t->root && n->ino && n->ino != n->id)
        table_add(t, BY_INO, n);
    return n;
}

void inode_restore_alias(struct inodes *t, struct inode *n, const struct alias *fields)
{
    struct alias *s = mem_alloc(sizeof *s);
    *s = *fields;
    s->n = inode_ref(n);
    HASH_ADD(hh, t->aliases, id, sizeof s->id, s);
    LL_APPEND(n->aliases, s);
}

void inode_restore_name(struct inodes *t, struct inode *n, struct inode *parent, const char *text, bool stale)
{
    struct name *name = name_new(n, parent, text);
    LL_DELETE(n->names, name);
    LL_APPEND(n->names, name);
    name->stale = stale;
    if (!parent)
        return;
    inode_ref(parent);
    name->hash = hash_of_name(parent, text);
    if (!stale)
        table_add(t, BY_NAME, name);
}
