/* The watches of one mount. It has one stream for each shard, however many watches there are, and gives each event to
 * the watches that it concerns. Pure; net/net_watch.h runs it on the loop.
 *
 * A watch gets each change after its start exactly once, in the order of the shard's log, or ends and says why. The
 * root spans all shards, and there is no order between shards. A read that follows an event sees that change.
 *
 * After any input the caller takes effects from watcher_next() until it returns false. It may give further inputs while
 * it does so. */
#ifndef RGKV_CLIENT_WATCH_WATCHER_H
#define RGKV_CLIENT_WATCH_WATCHER_H

#include "base/archive.h"
#include "client/client.h"
#include "kv/watch/event.h"

enum watch_scope {
    /* These follow `ino` through renames, and report its own changes too. */
    WATCH_TREE = 1, /* The directory and everything below it. */
    WATCH_CHILDREN, /* The directory and the names in it. */
    WATCH_FILE,     /* One file, under any of its names. */
    /* Whatever has `name` in the directory `ino`, now or later. It includes nothing below that name. */
    WATCH_NAME,
};

struct watch_spec {
    enum watch_scope scope;
    uint64_t ino; /* The stored number, as in struct kv_attr. 0: the cluster's root. */
    /* WATCH_FILE: the key that a request by number has for this file (kv_by_number). Empty: its number. Copied. */
    struct bytes key;
    struct bytes name; /* WATCH_NAME. Copied. */
    /* The directory that the mount shows as its root. Paths begin there, and nothing outside is reported. 0: none. */
    uint64_t root;
    /* Every move of a directory in the shard is reported too, perhaps without a watched place. */
    bool all_dir_moves;
    bool resumes;        /* The watch begins after the revision `after`, and not now. */
    uint64_t after;      /* Revisions count in each shard, as the versions of files do. */
    uint64_t timeout_us; /* For the start. 0: none. A watch that has started outlasts any outage. */
};

/* A directory on a path that not everybody may list and enter, as it was at the event. Never the cluster's root. */
struct watch_guard {
    uint32_t mode, uid, gid;
    bool watched; /* It is the watched directory, or below it. */
    bool is_private;
};

struct watch_place {
    struct bytes path; /* From the spec's root, without a leading slash. Empty for that root itself. */
    struct bytes name; /* Its last component. */
    uint64_t parent;   /* Inode number of its directory. 0: the cluster's root, or the path is empty. */
    bool watched;      /* The watch covers it. A rename may have one place that is not watched. */
    bool shortened;    /* The path was too long, and `...` stands for the directories that were left out. */
    unsigned n_guards;
    const struct watch_guard *guards;
};

struct watch_event {
    enum watch_op op;
    uint32_t shard;
    uint64_t revision; /* The file's version after the change. The events for the names of one file share it. */
    bool own;          /* This client has made the change, and not by a transaction. */
    bool unclosed;     /* CREATE, WRITE: no close came with the change. A later event reports it, if there is one. */
    struct watch_file file;
    uint64_t size;           /* Of `file`. */
    struct watch_file other; /* The file that a RENAME or MOVED_IN has replaced; the second file of an EXCHANGE. */
    struct watch_place at;
    struct watch_place to; /* RENAME and EXCHANGE. */
};

enum watch_end {
    WATCH_END_FAILED = 1,    /* `err` says why: NOT_FOUND, NOT_DIR, NOT_PERMITTED, UNREACHABLE and so on. */
    WATCH_END_NOT_RESUMABLE, /* The shard does not have the events after that revision. The root never has. */
    WATCH_END_LOST,          /* The watch fell so far behind that the shard no longer has its next events. */
    WATCH_END_GONE,          /* `ino` was removed, or has left the spec's root. That event came before. */
    WATCH_END_MOVED,         /* The file of a WATCH_FILE went to another shard, where a new watch can follow it. */
};

enum watch_report_kind { WATCH_STARTED = 1, WATCH_EVENT, WATCH_ENDED };

/* A watch reports WATCH_STARTED, any events, and WATCH_ENDED; or WATCH_ENDED alone. Its id is then no longer valid. */
struct watch_report {
    enum watch_report_kind kind;
    uint64_t id;
    uint64_t revision;               /* STARTED: the events after it follow. 0 if the watch spans all shards. */
    uint64_t present;                /* STARTED: the shard's revision, which is higher if the watch resumes. */
    const struct watch_event *event; /* EVENT */
    enum watch_end end;              /* ENDED */
    enum rgkv_err err;               /* ENDED: for an errno. STALE for NOT_RESUMABLE and LOST. */
    const char *why;                 /* ENDED: a sentence for a person. */
};

struct watcher;

struct watcher *watcher_new(const struct client *engine); /* The engine gives the view, and must outlive it. */
void watcher_free(struct watcher *w);

uint64_t watcher_start(struct watcher *w, const struct watch_spec *spec); /* Returns an id, which is never 0. */
void watcher_stop(struct watcher *w, uint64_t id); /* Nothing more is reported. An unknown id is ignored. */
/* For a reader that is slow. A paused watch still gets the rest of the current revision. The shards keep its events
 * meanwhile, as far as their history goes; if that is not enough, it ends with WATCH_END_LOST when it continues. */
void watcher_pause(struct watcher *w, uint64_t id, bool paused);
bool watcher_has(const struct watcher *w, uint64_t id);
/* The cluster has begun to refuse the client's key. As with client_lock_out(), the watches that have a timeout end, as
 * WATCH_END_FAILED and UNREACHABLE, and the others keep trying. */
void watcher_lock_out(struct watcher *w, const char *why);

enum watcher_effect_kind {
    WATCHER_SUBMIT = 1, /* Submit `request` with `timeout_us` (0: none). Then call watcher_replied(`id`). */
    WATCHER_CANCEL,     /* The reply to the request `id` is no longer needed, and would be ignored. */
    WATCHER_REPORT,
};

struct watcher_effect { /* It borrows until the next watcher_next(). */
    enum watcher_effect_kind kind;
    uint64_t id, timeout_us;
    const struct kv_request *request;
    struct watch_report report;
};
bool watcher_next(struct watcher *w, struct watcher_effect *ret_e);
void watcher_replied(struct watcher *w, uint64_t id, const struct client_effect *done);

/* For an upgrade in place, when no effect is left. Watches keep their ids and positions, and requests are repeated. */
void watcher_archive(struct archive *a, struct watcher *w);

#endif
