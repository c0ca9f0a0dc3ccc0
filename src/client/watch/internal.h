/* The inside of the watcher. Calls run only downwards:
 *
 *   watcher_archive.c  saves and loads
 *   watcher.c          the calls of watcher.h: starts, replies and effects
 *   dispatch.c         gives the events of a page to the watches that they concern
 *   watches.c          the life of a watch, and its reports
 *   shard_streams.c    the position, filter and poll of each shard
 *
 * A watch has one subscription, or one for each shard if it watches the root. A stream polls from the lowest position
 * of its subscriptions. So one that resumes takes the stream back, and the others skip what they have had. */
#ifndef RGKV_CLIENT_WATCH_INTERNAL_H
#define RGKV_CLIENT_WATCH_INTERNAL_H

#include "base/base.h"

#include <utlist.h>

#include "base/hash_table.h"
#include "client/watch/batching.h"
#include "client/watch/watcher.h"
#include "kv/watch/protocol.h"

enum pending_kind { PENDING_START, PENDING_POLL, PENDING_RENEWAL };

struct pending { /* A request in flight. */
    uint64_t id; /* 0: there is none. */
    enum pending_kind kind;
    UT_hash_handle hh;
};

struct subscription {
    struct watch *watch;
    uint32_t shard;
    uint64_t after;        /* It has had the events up to this revision, and up to the position of its stream. */
    struct pending start;  /* Its KV_WATCH or KV_WATCH_JOIN. */
    struct anchor *anchor; /* NULL: it is in no stream, because its watch is starting or paused. */
    struct subscription *prev, *next;
    uint64_t visited; /* The serial of the last event that was compared with it. */
};

enum watch_state { WATCH_NEW, WATCH_STARTING, WATCH_RUNNING, WATCH_PAUSED, WATCH_OVER };

struct watch {
    uint64_t id;
    UT_hash_handle hh;
    struct watch_spec spec; /* Its bytes are in `key` and `name`. */
    struct buf key, name;
    enum watch_state state;
    bool must_log;    /* A KV_WATCH_JOIN has found no history, so the watch starts again with KV_WATCH. */
    bool pauses;      /* It is paused, or will be when it has started. */
    uint64_t present; /* The shard's revision at the start. */
    struct subscription *subscriptions;
    unsigned n_subscriptions, n_submitted, n_started;
    struct watch *prev, *next; /* In watcher.to_start, while it has requests to submit. */
    enum watch_end end;        /* WATCH_OVER, like the next two. */
    enum rgkv_err err;
    char *why;
};

struct anchor { /* The subscriptions of a stream to one inode. */
    uint64_t ino;
    UT_hash_handle hh;
    struct subscription *subscriptions;
};

struct stream {
    uint32_t shard;
    uint64_t position; /* The events up to this revision were dispatched. */
    struct anchor *anchors;
    struct buf filter; /* Of the poll in flight, or else of the next one. */
    unsigned n_joined; /* Subscriptions since the filter was made. */
    bool changed;      /* The filter is to be made anew: subscriptions have gone, or many have come. */
    bool renews;       /* A KV_WATCH is to be submitted. */
    struct pending poll, renewal;
    struct batching batching;
    bool has_page;
    struct buf page;            /* The records of the last reply, */
    size_t page_read;           /* the bytes of them that were dispatched, */
    uint64_t page_end;          /* and the position after all of them. */
    struct stream *prev, *next; /* In watcher.awake. `prev` is NULL outside. */
};

struct queued_report {
    enum watch_report_kind kind;
    uint64_t id;
    uint32_t shard;
    size_t record; /* WATCH_EVENT: its offset in watcher.records. */
};

struct watcher {
    const struct client *engine;
    uint64_t last_id; /* Of watches and requests. */
    struct watch *watches, *to_start;
    struct stream **streams; /* By shard; NULL until it is used. */
    uint32_t n_streams;
    struct stream *awake; /* The streams that may have work. */
    struct pending *pending;
    struct buf cancelled; /* Ids of requests, as uint64_t. */

    struct queued_report *reports;
    unsigned n_reports, reports_given, reports_cap;
    struct buf records; /* Of the revision that is being reported. */
    uint64_t serial;    /* Counts the dispatched events. */

    struct effect_room { /* What the last effect borrows. */
        struct kv_request request;
        uint8_t number[KEY_NUMBER_BYTES];
        struct buf data;
        struct place_room {
            struct buf path, guards;
        } at, to;
        struct watch_event event;
        char *why;
    } room;
};

/* ---- shard_streams.c ---- */
uint64_t pending_begin(struct watcher *w, struct pending *p, enum pending_kind kind); /* Returns the new id. */
void pending_end(struct watcher *w, struct pending *p);
void pending_cancel(struct watcher *w, struct pending *p); /* It may have no request. */

void stream_join(struct watcher *w, struct subscription *s);
void stream_leave(struct watcher *w, struct subscription *s); /* It may be in no stream. */
uint64_t subscription_position(const struct watcher *w, const struct subscription *s);
bool stream_is_polled(const struct watcher *w, uint32_t shard);
void stream_wake(struct watcher *w, struct stream *s);
/* Makes the stream's next request. False: it has none, and is no longer awake. It must have no page. */
bool stream_next_request(struct watcher *w, struct stream *s, struct watcher_effect *ret_e);
void streams_free(struct watcher *w);

/* ---- watches.c ---- */
struct watch *watch_new(struct watcher *w, uint64_t id, const struct watch_spec *spec);
struct watch *watch_find(const struct watcher *w, uint64_t id);
bool watch_spans_shards(const struct watch_spec *spec);
void watch_subscribe(struct watch *t, unsigned n);         /* Makes its subscriptions. */
void watch_start_anew(struct watcher *w, struct watch *t); /* It forgets them, and their requests. */
void watch_run(struct watcher *w, struct watch *t);        /* All subscriptions have started. It runs, or is paused. */
void watch_report(struct watcher *w, struct queued_report r);
void watch_end(struct watcher *w, struct watch *t, enum watch_end end, enum rgkv_err err, const char *why);
/* Ends the watches of the stream that lack events up to this revision. */
void watches_end_behind(struct watcher *w, struct stream *s, uint64_t revision, enum watch_end end, enum rgkv_err err,
                        const char *why);
void watch_free(struct watcher *w, struct watch *t);

/* ---- dispatch.c ---- */
void dispatch_revision(struct watcher *w, struct stream *s); /* The next one of the page. No report may be queued. */
const struct watch_event *dispatch_event(struct watcher *w, const struct watch *t, const struct queued_report *r);

#endif
