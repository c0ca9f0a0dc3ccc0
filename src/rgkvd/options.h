/* The daemon's command line, as a struct. Pure: no file, no environment, nothing printed. */
#ifndef RGKV_RGKVD_OPTIONS_H
#define RGKV_RGKVD_OPTIONS_H

#include "base/bytes.h"

enum options_action {
    OPTIONS_RUN,
    OPTIONS_MAKE_KEY,
    OPTIONS_AWAIT_DISK,
    OPTIONS_LOST,
    OPTIONS_HOLD,
    OPTIONS_SERVE_STALE,
    OPTIONS_VERSION,
    OPTIONS_HELP
};

#define OPTIONS_LOST_MAX 64u

struct options {
    enum options_action action;
    char listen[ADDR_BYTES_MAX];    /* "" or "auto:PORT": self.h chooses it */
    char advertise[ADDR_BYTES_MAX]; /* "": as it listens */
    char http[ADDR_BYTES_MAX];      /* "": no HTTP server */
    const char *data;           /* these two point into argv */
    const char *key;            /* NULL: where key files are */
    unsigned n_controllers;
    char controllers[MEMBERS_MAX][ADDR_BYTES_MAX];
    unsigned n_lost;            /* of OPTIONS_LOST */
    char lost[OPTIONS_LOST_MAX][ADDR_BYTES_MAX];
    bool yes;
    bool salvage;               /* Of OPTIONS_LOST: damaged logs are cut off, and `lost` may be empty. */
    bool inspect;               /* Of OPTIONS_LOST: the copies are only described. */
    uint32_t nshards;
    int64_t snapshot_bytes;     /* -1: never */
    uint64_t memory_bytes;
    bool avoid_leading;
    bool spare;
    bool prefault;              /* memory is touched at the start, and not when it is needed */
    int nice;                   /* of the loop's thread; 0: as the process */
    uint64_t election_us, heartbeat_us;
    bool insecure;
    bool die_with_parent;
    uint64_t parent;            /* the process id that must be the parent; 0: any but init */
};

/* INVALID with one sentence in `why`. */
MUST_USE enum rgkv_err options_parse(int argc, char *const argv[], struct options *ret_o, struct buf *why);
extern const char options_usage[];

#endif
