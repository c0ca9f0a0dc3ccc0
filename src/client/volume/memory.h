/* What the owner of a volume has in memory: files, names and data, including changes that the store still lacks.
 *
 * Memory wins over the store. A *load* is a read from the store. Its reply has the changes that were stored when it was
 * sent, and may lack later ones. So what a change has touched stays in memory until the change is *settled*: it was
 * stored before the oldest load in flight was sent. Everything else is a cache, and can be evicted. */
#ifndef RGKV_CLIENT_VOLUME_MEMORY_H
#define RGKV_CLIENT_VOLUME_MEMORY_H

#include "base/hash_table.h"
#include "base/name_tree.h"
#include "client/volume/volume.h"

enum name_place {
    NAME_UNSETTLED, /* In memory.unsettled_names. */
    NAME_CACHED,    /* In memory.cached_names. */
    NAME_PARKED,    /* In no list: eviction has skipped the name, because its file is in use. */
    NAME_ASKED,     /* As NAME_PARKED, and the kernel was asked to forget the file. */
};

/* A directory entry. Memory may have only some names of a directory. A *gap* is the range between two neighbours in
 * byte order. It is *known* if the directory surely has no name in it, so that a lookup there needs no load. */
struct name {
    struct name_node node;
    struct file *dir;
    struct file *file; /* NULL: the name is absent. */
    struct name *prev, *next, *prev_of_file, *next_of_file;
    uint64_t serial; /* The queue's serial of the name's last change. */
    uint32_t pass;   /* memory.pass at its last use. */
    uint8_t place;   /* An enum name_place. */
    bool gap_known;  /* True if the gap before this name is known. */
    char text[];     /* With a NUL. */
};

struct children {
    struct name_node *names;
    uint32_t n_present, n_dirs; /* How many of `names` exist, and how many are directories. */
    uint32_t n_unknown_gaps;
    uint16_t n_hits; /* Lookups that memory has answered since the last load. It sizes the next page. */
    /* Names in this directory must be this much shorter than KEY_COMPONENT_BYTES_MAX, because the keys below a
     * directory of format 1 begin with its path. Each page of a listing reports the value. */
    uint8_t name_bytes_lost;
    bool last_gap_known;
    bool probed; /* The first page of the listing has been loaded, or the owner has made the directory. */
};

/* An *edit* is a range of bytes that a change has set. Applying it twice does no harm, so a load needs no version. */
struct edit {
    struct file *file;
    struct edit *prev, *next, *prev_of_file, *next_of_file;
    uint64_t serial;
    struct kv_span span;
    uint64_t size_after;
    bool zeros; /* Otherwise `data` has the bytes. */
    uint8_t data[];
};

/* A *block* is data from the store, with all settled edits. It is freed once read, since the kernel caches the data. */
struct block {
    struct file *file;
    struct block *prev, *next, *prev_of_file, *next_of_file;
    struct kv_span span;
    uint64_t load; /* The id of the load that fetches the block; 0 once the bytes have come. */
    uint64_t unread_bytes;
    uint32_t pass;
    uint8_t *data; /* NULL until the bytes have come. */
};

struct hole_region {
    uint64_t *allocated; /* One bit for each chunk. NULL unless the region has both holes and allocated chunks. */
    uint8_t state;
};

struct hole_map {   /* allocation.h */
    uint64_t bytes; /* The memory that the map uses. */
    uint32_t n_regions;
    struct hole_region regions[];
};

struct contents {
    struct edit *edits; /* The unsettled edits, oldest first. */
    struct block *blocks;
    uint64_t settled_size;        /* The size before `edits`. */
    uint64_t read_end, run_bytes; /* The end and the length of the present run of sequential reads. */
    struct hole_map *holes;       /* NULL: of the holes, only what `allocated_bytes` implies is known. */
    uint64_t reserved_end;        /* End of the reserved ranges (V11). It matters only beyond the size. */
    bool reserved_end_known;
    uint8_t n_hole_map_loads; /* Since the last stat(2). */
    bool holes_guessed;       /* `allocated_bytes` may be too high. */
};

struct xattrs {
    struct buf rows;    /* See xattr_next. */
    struct buf missing; /* The names, each with its NUL, whose values are yet to be loaded. */
};

/* A file's *extras* are its extended attributes, its symlink target and its hole map. They can be far larger than the
 * struct file, which the kernel may hold indefinitely, and are therefore evicted separately from it. */
struct extras_use {
    struct file *prev, *next; /* `prev` is NULL outside memory.cached_extras. */
    uint32_t pass;
};

struct file {
    struct volume_stat stat;
    uint64_t serial; /* The queue's serial of the file's last change. */
    uint64_t holds;
    uint32_t opens, calls, loads; /* How many open files, calls and loads refer to the file. */
    uint32_t n_parked;            /* How many of its names are NAME_PARKED or NAME_ASKED. */
    struct name *names;
    struct children children;
    struct contents contents;
    struct extras_use extras;
    struct xattrs *xattrs; /* NULL: it has none, or they are not listed yet. */
    char *target;          /* Of a symlink; NULL until it is loaded. */
    bool attrs_known;      /* False for the root at first, and for a file whose links a listing did not count. */
    bool xattrs_listed;
    bool unsettled;
    bool kept;      /* The file is removed, and the store keeps its data for the owner (CHANGE_HOLDS). */
    bool close_due; /* A CHANGE_CLOSE is to be queued. */
    bool has_chore; /* It is in memory.chores. */
    struct file *prev, *next, *prev_chore, *next_chore;
    UT_hash_handle hh;
};

struct memory {
    struct file *files, *root;
    struct file *unsettled_files; /* This list and the next two are sorted by serial. */
    struct name *unsettled_names;
    struct edit *edits;
    struct name *cached_names; /* This list and the next two are sorted by last use, oldest first. */
    struct file *cached_extras;
    struct block *blocks;
    struct file *chores; /* Files for which a CHANGE_CLOSE or a CHANGE_RELEASE may have to be queued. */
    struct edit *unreported; /* The oldest edit that the engine's maps do not know of yet, or NULL. */
    uint64_t limit_bytes;
    uint64_t bytes;       /* The memory in use, without the edits, which the queue bounds. */
    uint64_t block_bytes; /* The part of `bytes` that blocks use. */
    uint64_t map_bytes;   /* The part of `bytes` that the engine's maps of extents use. */
    uint64_t extra_bytes; /* The part of `bytes` that extras use. */
    uint64_t n_cached, n_asked, n_kept;
    uint32_t pass; /* Counts the passes over the waiting calls. */
};

static inline bool file_is_dir(const struct file *f) { return S_ISDIR(f->stat.mode); }
static inline bool file_is_regular(const struct file *f) { return S_ISREG(f->stat.mode); }
static inline bool file_is_removed(const struct file *f) { return !f->stat.links; }
static inline bool file_is_used(const struct file *f) { return f->holds || f->opens || f->calls; }
/* True if `stat` is complete. A directory needs its first page, which counts the links unless it is large. */
static inline bool file_has_stat(const struct file *f)
{
    return f->attrs_known && (!file_is_dir(f) || f->children.probed || file_is_removed(f));
}
static inline struct bytes file_xattr_rows(const struct file *f)
{
    return f->xattrs ? buf_bytes(&f->xattrs->rows) : BYTES_EMPTY;
}
static inline struct bytes name_text(const struct name *n) { return name_node_text(&n->node); }
/* NULL for the root, for a removed directory, and for a directory that was found only by its number (V18). */
static inline struct file *dir_parent(const struct file *dir) { return dir->names ? dir->names->dir : NULL; }

/* ---- edits.c ---- */

/* Records an edit. The caller has already set the file's new size. An empty `data` stands for zeros. */
void edit_add(struct memory *m, struct file *f, uint64_t serial, struct kv_span span, struct bytes data);
struct file *edit_settle_oldest(struct memory *m); /* Returns the file of the settled edit. */
/* The part of `span` for which the store is needed. It may be empty, or larger than necessary. */
struct kv_span contents_needed(const struct file *f, struct kv_span span);
/* Copies `span` into `to`. Loaded blocks must cover contents_needed(). It frees the blocks that are fully read. */
void contents_read(struct memory *m, struct file *f, struct kv_span span, uint8_t *to);
/* If one block is exactly `span`, and no edit is left to replay, frees it and returns its data, which the caller
 * frees. Otherwise NULL. */
uint8_t *contents_take_block(struct memory *m, struct file *f, struct kv_span span);
struct block *block_new(struct memory *m, struct file *f, struct kv_span span);
struct block *block_from(const struct file *f, uint64_t offset); /* The first block ending after `offset`, or NULL. */
void block_touch(struct memory *m, struct block *b);
void block_free(struct memory *m, struct block *b);
void blocks_drop(struct memory *m, struct file *f); /* Frees the file's blocks, except those still being loaded. */

/* ---- inodes.c ---- */

struct file *file_find(const struct memory *m, uint64_t ino);
struct file *file_new(struct memory *m, const struct volume_stat *s);    /* A directory has no known gap. */
struct file *file_of_listing(struct memory *m, const struct kv_attr *a); /* A file in memory keeps its attributes. */
struct volume_stat stat_of_attr(const struct kv_attr *a);
void file_changed(struct memory *m, struct file *f, uint64_t serial);
void file_set_target(struct memory *m, struct file *f, struct bytes target);
/* Replaces the file's struct xattrs by copies of `rows` and `missing`, which may point into the old struct. */
void file_set_xattrs(struct memory *m, struct file *f, struct bytes rows, struct bytes missing);
/* To change a hole map, detach it with file_take_hole_map(), which may return NULL, and attach it again with
 * file_set_hole_map(). These functions keep the count of used memory right. */
struct hole_map *file_take_hole_map(struct memory *m, struct file *f);
void file_set_hole_map(struct memory *m, struct file *f, struct hole_map *map);
void file_drop_hole_map(struct memory *m, struct file *f);
void file_guess_holes(struct memory *m, struct file *f); /* Stops counting allocated bytes until the store is asked. */
void extras_touch(struct memory *m, struct file *f);     /* Marks the file's extras, if any, as most recently used. */
void extras_evict(struct memory *m, struct file *f);     /* Unlists the extras, and frees them if the store has them. */
void file_add_chore(struct memory *m, struct file *f);
void file_unpark(struct memory *m, struct file *f);
/* Call it after dropping any reference to the file. It frees the file if nothing needs it, but never frees a name. */
void file_review(struct memory *m, struct file *f);
void file_free(struct memory *m, struct file *f);
void name_enter(struct memory *m, struct name *n, enum name_place place); /* Appends it to the list of `place`. */
void name_leave(struct memory *m, struct name *n);

/* ---- directories.c ---- */

/* These give the first name in memory that is not before `text`, and the first that is after it; or NULL. */
struct name *name_first_from(const struct file *dir, struct bytes text);
struct name *name_first_after(const struct file *dir, struct bytes text);
bool dir_gap_known(const struct file *dir, const struct name *before); /* `before` NULL: the gap after the last name. */
void dir_know_gap(struct file *dir, struct name *before);
struct name *name_get(struct memory *m, struct file *dir, struct bytes text); /* Finds it, or adds it as absent. */
void name_touch(struct memory *m, struct name *n);
void name_point(struct name *n, struct file *f); /* Sets the name's file. The former one needs a file_review(). */
void name_changed(struct memory *m, struct name *n, uint64_t serial);
void name_free(struct memory *m, struct name *n);
/* Adds a page of a listing that begins at the name `from`, or at the start if that is empty. False: it is malformed. */
MUST_USE bool dir_absorb(struct memory *m, struct file *dir, struct bytes from, struct bytes page, bool more);

/* ---- eviction.c ---- */

uint64_t memory_page_names_max(const struct memory *m);       /* A larger page would evict its own names. */
bool memory_has_room(const struct memory *m, uint64_t names); /* True if that many more names would evict nothing. */
void memory_settle(struct memory *m, uint64_t serial);        /* Settles all changes up to `serial`. */
/* Evicts until memory is within its limit, and returns NULL; or returns a name that the kernel should forget first.
 * `spare_pass` keeps what the waiting calls have used in their last pass. */
const struct name *memory_evict(struct memory *m, bool spare_pass);
void memory_release(struct memory *m);

/* ---- memory_archive.c ---- */

void memory_archive(struct archive *a, struct memory *m, uint64_t newest_serial);

#endif
