/* The one decision of which version a read shows: "Reading" in rgkv-calls(7), as a table in read_rule.c. Pure. */
#ifndef RGKV_FUSE_READ_RULE_H
#define RGKV_FUSE_READ_RULE_H

enum read_fact {
    READ_UNPINNED = 1 << 0,      /* the descriptor has no version: it has just written */
    READ_RENEWED = 1 << 1,       /* the program has seen a newer version, but the mount lacked its bytes */
    READ_FOREIGN_PAGES = 1 << 2, /* the kernel has pages of the pinned version through another descriptor */
    READ_PAGED = 1 << 3,         /* the kernel wants a page of the pinned version: for a mapping, sendfile or splice */
    /* pages are for all versions (-o cache, a writer in place, -o reexport), and this mount has seen another one */
    READ_SHARED_PAGES_OUTDATED = 1 << 4,
    READ_JUST_SHOWN = 1 << 5,     /* the first read, right after the open or the fstat that brought the version */
    READ_AT_START = 1 << 6,       /* offset 0 */
    READ_SEEKS = 1 << 7,          /* the read does not go on where the last one ended */
    READ_AT_END = 1 << 8,         /* at or beyond the end of the pinned version */
    READ_END_SEEN = 1 << 9,       /* the last read(2) has returned the end */
    READ_REPLACED_HERE = 1 << 10, /* this mount has replaced the whole value since */
    READ_NOTHING_READ = 1 << 11,  /* the program has no byte of the pinned version yet */
    READ_MAY_WRITE = 1 << 12,     /* O_RDWR */
    READ_LOCKED = 1 << 13,        /* the program has taken a lock since the version was fetched (lock/refresh.h) */
    READ_ONLY_MAPPED = 1 << 14,   /* the program has closed the descriptor and kept a mapping, or executes the file */
};

enum read_choice {
    READ_FOLLOW, /* the newest version, unless that has replaced the pinned one (P155) */
    READ_NEWEST, /* the newest version, whatever it is */
};

/* `facts`: a set of enum read_fact. */
enum read_choice read_rule(unsigned facts);

#endif
