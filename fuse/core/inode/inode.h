/* The files and directories that the kernel knows. A node is one inode of the store, with any number of names. Names serve lookups and messages;
 * requests address a node by its number (tree.h).
 *
 * The kernel's id of a node is the store's inode number whenever that is known, so that a file handle names the same file after a remount. A node
 * lives while the kernel counts lookups on it, or while a reference is held: by an open file, a call, or a name in it. Pure. */
#ifndef RGKV_FUSE_INODE_H
#define RGKV_FUSE_INODE_H

#include "base/hash_table.h"
#include "kv/kv.h"

/* The kernel's ids: the root; the control tree (control_tree.h) has those up to INODE_MADE_MIN and from INODE_MADE_END on; the store's numbers. */
#define INODE_ROOT 1u
#define INODE_MADE_MIN 64u
#define INODE_MADE_END (1ull << 48)
#define INODE_STORED_MIN (1ull << 51)

struct creation;
struct handle;
struct orphan;

/* An alias node id: for a file whose readers see different versions (open/version.h), or for a directory that was moved (moved.h). */
struct alias {
    uint64_t id;
    struct inode *n;           /* a reference */
    uint64_t lookups;
    uint64_t kernel_size;      /* the size in the last reply for this id, or the end of a later write beyond it */
    bool stale;                /* a directory: the kernel has this id under a name that the directory has lost */
    struct alias *next;         /* of the same file */
    UT_hash_handle hh;
};

/* A name under which a node was seen. A file that loses its last name keeps it as `stale`: the name still leads to the file's shard. */
struct name {
    struct inode *node;
    struct inode *parent;      /* a reference */
    struct name *next;         /* of the same node; the name seen last comes first */
    struct name *chain;        /* in the same slot of by_name */
    uint32_t hash;
    bool stale;                /* not in by_name */
    char text[];
};

/* Versions from `from` to `to` differ only by appends and by changes that this mount made in place (open/lineage.h). */
struct lineage {
    uint64_t from, to;
    uint64_t earlier_from, earlier_to; /* the previous such range; late replies may close the gap between the two */
    uint64_t size;             /* the size of the version `to` */
    uint64_t replaced;         /* the version in which this mount last replaced the whole value; 0: none */
};

/* What locks need to know of a node (shared/lock). */
struct inode_locks {
    bool used : 1;             /* A program has made a lock call on it. */
    bool local : 1;            /* Its locks are not taken in the cluster. */
    bool has_pages : 1;        /* The kernel may have pages of it. */
    bool cached : 1;           /* The kernel may have cached something of it since the last drop (state/kernel_cache.h). */
};

/* The kernel's pages of a file (open/kept_pages.h). */
struct kept_pages {
    uint64_t version;          /* Of all pages that were read since the last open that dropped them. 0: not known. */
    bool dropped_older;        /* That open has returned. */
};

struct inode {                 /* small: the kernel may know millions */
    uint64_t id;               /* the kernel's */
    uint64_t ino;              /* the store's; 0: the creation is still buffered */
    uint64_t st_ino;           /* the number that stat shows */
    uint64_t lookups;          /* counted by the kernel */
    uint64_t kernel_size;      /* the same as in struct alias, for `id` */
    int64_t cached_ctime_ns;   /* with `locks.cached`: of the oldest attributes that the kernel may have; 0: not known */
    uint64_t kernel_parent;    /* a directory: the id of the parent under which the kernel saw it last (moved.h) */
    struct name *names;        /* a directory has at most one; NULL: the root, or no name is known */
    enum kv_type type;
    bool parent_unknown;       /* a directory: a former ancestor was found below it, so its place is not known */
    bool stale_dentry;         /* a directory: the kernel may have the entry of `id` elsewhere, and an alias here (moved.h) */
    bool numbered;             /* the store finds it by `ino` alone */
    bool nameless : 1;         /* the file is open, and has no name left in the store (open/held.h) */
    bool removed_here : 1;     /* the same, by a call of this mount: the kernel has no name for it either */
    bool joined : 1;           /* its creation has joined a file with other rights (open/race.h) */
    bool has_hold : 1;         /* a handle of this mount holds the file (open/hold.h) */
    struct inode_locks locks;
    uint8_t write_loss;        /* an enum rgkv_err: why acknowledged writes were lost, until the writers close (open/commit.h) */
    uint32_t refs;
    unsigned writeback_blocks; /* removals and renames of its names under way (open/writeback.h) */
    struct kv_attr last;       /* as last seen; type 0: never */
    struct creation *creation; /* while `ino` is 0: who has created it (creation.h); or NULL */
    struct alias *aliases;     /* the newest first */
    struct handle *handles;    /* open files, those that may write first (open/handle.h) */
    struct handle *dirty;      /* those of them with data that is buffered or in flight */
    uint64_t opened;           /* no reader was opened in an older version; 0: there is no reader */
    struct lineage lineage;
    struct kept_pages kept_pages;
    struct orphan *orphan;     /* the contents of a removed file that was never stored (open/orphan.h); or NULL */
    struct refused_pages *refused; /* pages of a mapping that are not stored (open/refused_pages.h); or NULL */
    struct mapping *mapping;   /* while a program may change its pages (open/mapping.h); or NULL */
    struct inode *chain[2];    /* in the same slot of by_id, by_ino */
};

struct inode_table {
    void **slots;
    size_t size, count;        /* size: a power of two */
};

#define INODES_KEPT 50000u         /* beyond it the kernel is asked to forget the oldest */

struct inodes {
    struct inode_table by_id, by_name;
    struct inode_table by_ino;     /* only the nodes whose id is not their `ino` */
    struct alias *aliases;         /* by id */
    struct inode *root;
    uint32_t nshards;              /* of the cluster; set before the first lookup */
    uint64_t made;                 /* the last id that was made here */
    size_t old_at;                 /* inodes_old: the next slot of by_id */
    uint64_t old_until;            /* inodes_old: the next round begins when `made` reaches this */
    void (*gone)(struct inode *n); /* may be NULL: called before a node is freed */
};

void inodes_init(struct inodes *t);
/* The root stands for the directory `dir` at this path. Before the first lookup. */
void inodes_prefix(struct inodes *t, const char *prefix, const struct kv_attr *dir);
void inodes_release(struct inodes *t); /* frees every node, whatever its counts */

struct inode *inode_find(struct inodes *t, uint64_t id);                                   /* by any of its ids; or NULL */
struct inode *inode_of_file(const struct inodes *t, uint64_t ino);                         /* by the store's number; or NULL */
struct inode *inode_child(struct inodes *t, const struct inode *parent, const char *name); /* or NULL */
/* Counts a lookup of the file `ino` under this name, and makes the node if needed. Another file loses the name, even a buffered
 * creation, so the caller first lets that join the file (call/join.h). */
struct inode *inode_lookup(struct inodes *t, struct inode *parent, const char *name, uint64_t ino, enum kv_type type);
struct inode *inode_by_number(struct inodes *t, uint64_t ino, enum kv_type type);          /* the same without a name */
/* Counts a lookup of a file that is made here and stored later as `number` (0: the store chooses). Takes `creation`. */
struct inode *inode_create(struct inodes *t, struct inode *parent, const char *name, uint64_t number, struct creation *creation);
/* True if n is the stored file `ino`. A buffered creation recognises its own number, if the reply to its commit is late or lost. */
bool inode_is_file(struct inodes *t, struct inode *n, uint64_t ino);
/* Makes a buffered creation the file `a` of another mount. Only after creation_may_join(). */
void inode_join(struct inodes *t, struct inode *n, const struct kv_attr *a);
uint64_t inode_reserved(const struct inode *n);                       /* that number, until the file is stored; 0: none */
void inode_is(struct inodes *t, struct inode *n, uint64_t ino);       /* a buffered creation was stored as `ino` */
uint64_t inodes_new_id(struct inodes *t);                             /* an id that no node has or gets */
uint64_t inode_alias_new(struct inodes *t, struct inode *n);               /* makes an alias */
void inode_alias_lookup(struct inodes *t, struct inode *n, uint64_t id); /* the last lookup of n counts for that id instead */
uint64_t *inode_kernel_size(struct inode *n, uint64_t id);            /* `id` is one of n's */
void inode_forget(struct inodes *t, uint64_t id, uint64_t lookups);   /* unknown ids are ignored */
/* Unused nodes that the kernel should forget, as many as exceed INODES_KEPT. A round through all names each one once. Returns the count. */
unsigned inodes_old(struct inodes *t, uint64_t *ret_ids, unsigned max);
void inodes_each(struct inodes *t, void (*visit)(struct inode *n, void *arg), void *arg); /* `visit` adds and frees no node */
struct inode *inode_ref(struct inode *n);
void inode_unref(struct inodes *t, struct inode *n);                  /* NULL is fine */

/* n has this name now, and another node loses it. A directory also loses its former name. */
void inode_name_add(struct inodes *t, struct inode *n, struct inode *parent, const char *name);
void inode_name_remove(struct inodes *t, const struct inode *parent, const char *name); /* an unknown name is ignored */
/* Both are of the name seen last, which may be stale. */
struct inode *inode_parent(const struct inode *n);                    /* NULL: no name is known */
const char *inode_name(const struct inode *n);                        /* "": none is known; of the root: its prefix */
static inline bool inode_name_is_stale(const struct inode *n) { return n->names && n->names->stale; }
static inline bool inode_removed_here(const struct inode *n) { return n->orphan || n->removed_here; }
bool inode_is_top(const struct inode *n);                             /* the root of the whole cluster, which is in all shards */
bool inode_below(const struct inode *n, const struct inode *top);     /* n is top, or was last seen below it */
bool inode_writeback_blocked(const struct inode *n);                  /* for n or a directory above it (open/writeback.h) */

/* For loading a saved table. `fields` has no pointers and no references. Aliases and names come in the order of their lists. */
struct inode *inode_restore(struct inodes *t, const struct inode *fields);
void inode_restore_alias(struct inodes *t, struct inode *n, const struct alias *fields);
void inode_restore_name(struct inodes *t, struct inode *n, struct inode *parent, const char *text, bool stale); /* the root's has no parent */

#endif
