/* What the files of this folder share. */
#ifndef RGKV_TESTS_SIM_WATCHES_MODEL_H
#define RGKV_TESTS_SIM_WATCHES_MODEL_H

#include "client/watch/watcher.h"
#include "tests/sim/tree.h"
#include "tests/sim/watches/watches.h"

#define WATCHES_MAX 6u

enum change_kind { NAME_ADDED, NAME_REMOVED, FILE_CHANGED };

struct change {
    enum change_kind kind;
    uint64_t since, revision; /* The shard's, before and after the command. A transaction has one for each line. */
    struct name_entry entry;
    bool required; /* It must have an event. Others may: a directory's version also grows with changes in it. */
};

struct shard_model {
    uint64_t since, revision;   /* As of its last change. */
    uint64_t lost_revision;     /* The last change whose events the history may have lost, or 0. */
    struct name_entry *entries; /* Sorted by directory and name. */
    unsigned n_entries;
    struct change *changes;
    unsigned n_changes, changes_cap;
};

struct watch_model {
    uint64_t id; /* 0: the slot is free. */
    struct watch_spec spec;
    char path[TREE_PATH_BYTES]; /* The spec's key or name is in it. */
    uint32_t shard;             /* Unless it spans all. */
    uint64_t root;              /* The directory that it is confined to, by the mount or by the node. */
    bool started, paused, must_resume;
    struct progress_in_shard {
        uint64_t after;    /* It may get no event up to this revision. */
        unsigned checked;  /* The changes before this one have had their events. */
        uint64_t revision; /* Of the last event. */
        struct buf ops;    /* For each change an uint16_t, with a bit for each operation that has matched it. */
    } shards[SIM_NSHARDS_MAX];
};

struct sim_watches {
    struct prng prng;
    struct shard_model shards[SIM_NSHARDS_MAX];
    struct sim_caller *caller; /* NULL until watches_begin. */
    struct watcher *watcher;
    uint64_t within; /* The mount has a credential for this directory, so the node confines its requests. Or 0. */
    struct watch_model watches[WATCHES_MAX];
    struct sent_request *requests;
    uint64_t starting; /* The watch whose first requests are being submitted, or 0. */
    bool finishing;
};

/* ---- check.c ---- */
void check_begun(struct sim *s, struct watch_model *w); /* The watch is about to be started. */
void check_report(struct sim *s, struct watch_model *w, const struct watch_report *r);
const struct change *check_missing(struct sim *s, struct watch_model *w); /* The first change without its event. */
void check_release(struct watch_model *w);                                /* Frees the slot. */

#endif
