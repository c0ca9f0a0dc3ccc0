/* Settled things become a cache, and the least recently used ones go. A file goes with its last name in memory. */
#include <utlist.h>

#include "client/volume/memory.h"

#define ENTRY_BYTES (sizeof(struct name) + sizeof(struct file) + 64) /* What a name with its file usually costs. */
#define BLOCKS_SHARE 4u                                              /* Blocks get at most a quarter of the limit. */
#define CACHED_SHARE 4u /* Cached names keep a quarter of it, however much is in use. */
#define EXTRAS_SHARE 4u /* So do extras. */
#define PAGE_NAMES_MIN 128u

uint64_t memory_page_names_max(const struct memory *m)
{
    return MIN(MAX(m->limit_bytes / CACHED_SHARE / 2 / ENTRY_BYTES, PAGE_NAMES_MIN), LIST_ENTRIES_MAX);
}

bool memory_has_room(const struct memory *m, uint64_t names)
{
    return m->bytes + names * ENTRY_BYTES <= m->limit_bytes;
}

static bool gaps_need(const struct name *absent)
{
    return !absent->gap_known || !dir_gap_known(absent->dir, name_first_after(absent->dir, name_text(absent)));
}

static void name_settle(struct memory *m, struct name *n)
{
    if (!n->file && (file_is_removed(n->dir) || !gaps_need(n))) {
        name_free(m, n);
        return;
    }
    name_leave(m, n);
    name_enter(m, n, NAME_CACHED);
}

void memory_settle(struct memory *m, uint64_t serial)
{
    while (m->edits && m->edits->serial <= serial)
        file_review(m, edit_settle_oldest(m));
    while (m->unsettled_names && m->unsettled_names->serial <= serial)
        name_settle(m, m->unsettled_names);
    for (struct file *f; (f = m->unsettled_files) && f->serial <= serial;) {
        DL_DELETE(m->unsettled_files, f);
        f->unsettled = false;
        extras_touch(m, f);
        file_review(m, f);
    }
}

/* The maps of extents take their memory out of the share of the blocks. */
static void evict_blocks(struct memory *m, bool spare_pass)
{
    uint64_t share = m->limit_bytes / BLOCKS_SHARE, bytes_max = share - MIN(share, m->map_bytes);
    for (struct block *b = m->blocks, *next; b && m->block_bytes > bytes_max; b = next) {
        next = b->next;
        if (!b->load && !(spare_pass && b->pass == m->pass))
            block_free(m, b);
    }
}

/* What the kernel was asked to forget counts as gone. Otherwise one turn would ask for all names. */
static bool is_over_limit(const struct memory *m) { return m->bytes > m->limit_bytes + m->n_asked * ENTRY_BYTES; }

static bool has_too_many_extras(const struct memory *m)
{
    return is_over_limit(m) && m->extra_bytes > m->limit_bytes / EXTRAS_SHARE;
}

static void evict_extras(struct memory *m, bool spare_pass)
{
    while (m->cached_extras && has_too_many_extras(m) && !(spare_pass && m->cached_extras->extras.pass == m->pass))
        extras_evict(m, m->cached_extras);
}

/* The longest names cost less than twice ENTRY_BYTES, so the three shares together stay within the limit. */
static bool has_too_many_names(const struct memory *m)
{
    return is_over_limit(m) && m->n_cached * ENTRY_BYTES > m->limit_bytes / CACHED_SHARE;
}

/* A directory's name leads to its parent, and the kernel forgets a file by its name. */
static bool name_is_needed(const struct name *n)
{
    const struct file *f = n->file;
    return f && (file_is_used(f) || (file_is_dir(f) && (f->children.names || f->loads || f->unsettled)));
}

const struct name *memory_evict(struct memory *m, bool spare_pass)
{
    evict_blocks(m, spare_pass);
    evict_extras(m, spare_pass);
    for (struct name *n; (n = m->cached_names) && has_too_many_names(m) && !(spare_pass && n->pass == m->pass);) {
        if (!name_is_needed(n)) {
            name_free(m, n);
            continue;
        }
        bool asks = !n->file->children.names && n->file->holds && !n->file->opens;
        name_leave(m, n);
        name_enter(m, n, asks ? NAME_ASKED : NAME_PARKED);
        if (asks)
            return n;
    }
    return NULL;
}

static void free_names(struct name_node *node)
{
    for (struct name_node *higher; node; node = higher) {
        free_names(node->lower);
        higher = node->higher;
        mem_free(CONTAINER_OF(node, name, node));
    }
}

void memory_release(struct memory *m)
{
    while (m->blocks)
        block_free(m, m->blocks);
    while (m->edits)
        edit_settle_oldest(m);
    while (m->files) {
        free_names(m->files->children.names);
        file_free(m, m->files);
    }
    *m = (struct memory){0};
}
