/* The command line of rgkvfs: words in, decisions out. Pure.
 *
 *     rgkvfs [CONTROLLER,CONTROLLER,…] MOUNTPOINT [-o options] [-f] [-d]
 *
 * mount(8) calls the same program as `mount.rgkvfs SOURCE MOUNTPOINT [-sfnvw] [-t type] [-N namespace] -o options`; there -f means: do
 * everything but the mount. The source `none` means the embedded node, and the source `rgkvfs` names no controllers. */
#ifndef RGKV_FUSE_OPTIONS_H
#define RGKV_FUSE_OPTIONS_H

#include "base/bytes.h"

#define OPTION_BYTES_MAX 4096u
#define TIMEOUT_S_DEFAULT 30u
#define TIMEOUT_S_MAX 86400u
#define WAIT_S_DEFAULT 15u
#define WAIT_FOREVER UINT64_MAX
#define CACHE_BYTES_DEFAULT (128u << 20)

/* When writes are sent to the cluster. */
enum commit_mode { COMMIT_AUTO, COMMIT_WRITE, COMMIT_CLOSE };
/* How much control the mount gives to its programs, root included. Only CONTROL_RW lets them change anything but files. */
enum control_access { CONTROL_RW, CONTROL_RO, CONTROL_NONE };

struct options {
    bool help, version;            /* nothing else counts then */
    bool foreground, debug;
    bool fake;                     /* mount -f: nothing is to be mounted */
    bool sloppy;                   /* mount -s: unknown options are passed over */
    bool remount;                  /* a mount that is there is changed */
    bool embedded;                 /* The source names no controllers, so the mount starts a node of its own. */
    bool names_source;             /* A word stands before the mount point. */
    bool source_is_none;           /* That word is `none`, which asks for a private store. */
    unsigned n_controllers;        /* 0: embedded */
    char controllers[MEMBERS_MAX][ADDR_BYTES_MAX];
    char mountpoint[OPTION_BYTES_MAX];
    char fsname[OPTION_BYTES_MAX]; /* what df and /proc/mounts show as the source */
    char data_dir[OPTION_BYTES_MAX]; /* -o data=, "" if not given: of the embedded node */
    char key[OPTION_BYTES_MAX];    /* -o key=: the cluster's key file; "": where key files are */
    char prefix[KEY_BYTES_MAX + 1]; /* the directory of the cluster that is mounted: a key, "": all of it */
    char volume[KEY_COMPONENT_BYTES_MAX + 1]; /* -o volume=; `prefix` is the same then. "": a shared mount */
    char snapshot[OPTION_BYTES_MAX]; /* -o snapshot=VOLUME@NAME, or ""; `prefix` becomes the directory's name in it */
    bool stale;                    /* -o stale: this machine's own copy is mounted; `data_dir` is its node's, or "" */
    uint64_t wait_us;              /* -o wait=: for another owner of the volume, or WAIT_FOREVER */
    char snapdir[KEY_COMPONENT_BYTES_MAX + 1]; /* the name of the snapshots in the root; "": none */
    char kernel[OPTION_BYTES_MAX]; /* the options that the kernel and libfuse understand, comma before each */
    uint64_t timeout_us;           /* 0: hard */
    double cache_s;                /* how long the kernel may keep names and attributes, and contents while open; 0: never */
    bool cache_kernel;             /* -o cache=kernel */
    bool cache_none;               /* -o cache=none: the mount takes no read leases */
    uint64_t cache_bytes;          /* -o cache_size=: the limit of the mount's own cache */
    bool read_only, allow_other, nonempty;
    bool idmap;                    /* The kernel may make idmapped bind mounts. It then names no callers. */
    /* The next two cannot change after mounting, so they may be false on a mount that was upgraded in place. */
    bool acl;                      /* Access control lists count; -o noacl turns that off. */
    bool checks_modes;             /* The kernel checks the modes even for the user who mounted. */
    bool dirsync;                  /* -o dirsync: in a volume, changes of names wait for the store */
    enum commit_mode commit;
    bool poll_off;                 /* -o poll=off: the mount sleeps at once after a reply */
    bool reexport;                 /* -o reexport or -o nfs: open files keep no version (shared/open/version.h) */
    bool nfs;                      /* -o nfs: the kernel's NFS server exports the mount */
    bool inotify_off;              /* -o inotify=off: watchers get no events for the changes of other mounts */
    bool locks_local;              /* -o locks=local: locks exclude only the programs of this mount */
    enum control_access control;   /* -o ctrl= */
    char given[OPTION_BYTES_MAX];  /* every word after -o, a comma before each */
};

/* INVALID with a sentence in `why`; *ret_o is then undefined. */
MUST_USE enum rgkv_err options_parse(int argc, char *const *argv, struct options *ret_o, struct buf *why);
bool options_is_valid(const char *word); /* True for one option, like "hard" or "timeout=5". */
/* Which of two words was given last: 1, -1 (`no`, which may be NULL), 0: neither. */
int options_choice(const struct options *o, const char *yes, const char *no);
/* "rw", "ro" or "none". */
const char *options_control_name(enum control_access access);
/* What can be changed while mounted, as it was given: "timeout=5,cache=1"; "" if nothing. */
void options_print_changes(const struct options *o, struct buf *out);
/* Takes such words. INVALID with a sentence: nothing is changed. */
MUST_USE enum rgkv_err options_change(struct options *o, struct bytes words, struct buf *why);
/* As `/.ctrl/mount/options` shows them: one `KEY VALUE` per line. */
void options_print(const struct options *o, struct buf *out);
extern const char options_usage[];
bool options_is_helper(const char *program); /* True for the names by which mount(8) calls the program. */

#endif
