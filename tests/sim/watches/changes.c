/* The first replica that reaches a revision shows the shard's files, from the top down. */
#include "base/array.h"
#include "kv/machine.h"
#include "node/core/list_guard.h"
#include "tests/sim/watches/model.h"

#include <stdlib.h>

static int entry_cmp(const void *first, const void *second)
{
    const struct name_entry *a = first, *b = second;
    uint64_t dir_a = a->dirs[a->depth - 1], dir_b = b->dirs[b->depth - 1];
    return dir_a != dir_b ? (dir_a < dir_b ? -1 : 1) : bytes_cmp(entry_last_name(a), entry_last_name(b));
}

/* ---- differences ---- */

static void change_add(struct shard_model *m, enum change_kind kind, const struct name_entry *e, bool required)
{
    if (strcmp(e->path, KEY_LIST_FILE) == 0) /* The list of keys is no file of a mount, and must have no event. */
        return;
    ARRAY_RESERVE_ONE(m->changes, m->n_changes, m->changes_cap);
    m->changes[m->n_changes++] = (struct change){kind, m->since, m->revision, *e, required};
}

/* A file's version also grows when it gains or loses another name. */
static bool needs_event(const struct name_entry *before, const struct name_entry *after)
{
    const struct kv_attr *a = &before->attr, *b = &after->attr;
    if (a->mode != b->mode || a->uid != b->uid || a->gid != b->gid || a->xattrs != b->xattrs || a->size != b->size)
        return true;
    return a->type != KV_DIR && before->shared == after->shared && MAX(a->links, 1) == MAX(b->links, 1);
}

/* So it does when another name is renamed. The event is that of the rename. */
static bool has_new_name(const struct shard_model *m, const struct tree *now, uint64_t ino)
{
    for (const struct name_entry *e = now->entries; e < now->entries + now->n; e++) {
        const struct name_entry *old = bsearch(e, m->entries, m->n_entries, sizeof *e, entry_cmp);
        if (e->attr.ino == ino && (!old || old->attr.ino != ino))
            return true;
    }
    return false;
}

/* An empty directory that a redirect replaces has its event in the shard of the renamed one. While a shard
 * indexes old names, a change to a file with hard links may count as lost. */
static void compare(struct shard_model *m, const struct tree *now, const struct kv_command *c, bool is_indexing)
{
    bool takes_redirect =
        c->kind == KV_REQUEST && c->request.op == KV_RENAME_TARGET && c->request.target.type == KV_DIR;
    bool exchanges = c->kind == KV_REQUEST && c->request.op == KV_EXCHANGE; /* Both names may be of one file. */
    const struct name_entry *a = m->entries, *b = now->entries;
    for (unsigned i = 0, k = 0; i < m->n_entries || k < now->n;) {
        int order = i == m->n_entries ? 1 : k == now->n ? -1 : entry_cmp(&a[i], &b[k]);
        bool same = !order && a[i].attr.ino == b[k].attr.ino;
        if (same && a[i].attr.version != b[k].attr.version) {
            bool renamed = b[k].shared && (exchanges || has_new_name(m, now, b[k].attr.ino));
            if (b[k].shared && is_indexing)
                m->lost_revision = m->revision;
            change_add(m, FILE_CHANGED, &b[k], !renamed && needs_event(&a[i], &b[k]));
        }
        if (!same && order <= 0)
            change_add(m, NAME_REMOVED, &a[i], !takes_redirect);
        if (!same && order >= 0)
            change_add(m, NAME_ADDED, &b[k], true);
        i += order <= 0;
        k += order >= 0;
    }
}

void watches_applied(struct sim *s, struct kv *k, const struct kv_command *c)
{
    for (uint32_t shard = 0; shard < k->nshards; shard++) {
        struct shard_model *m = &s->watches->shards[shard];
        if (k->shards[shard].state != KV_SERVING || k->shards[shard].revision <= m->revision)
            continue;
        struct tree now = tree_read(k, shard);
        if (now.n)
            qsort(now.entries, now.n, sizeof *now.entries, entry_cmp);
        m->since = m->revision;
        m->revision = k->shards[shard].revision;
        compare(m, &now, c, gc_has_backfill(k, shard));
        mem_free(m->entries);
        m->entries = now.entries;
        m->n_entries = now.n;
    }
}
