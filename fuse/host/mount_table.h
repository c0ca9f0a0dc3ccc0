/* Reads /proc/self/mountinfo. No mounted file system gets a request, so one that hangs does no harm. */
#ifndef RGKV_FUSE_MOUNT_TABLE_H
#define RGKV_FUSE_MOUNT_TABLE_H

#include <limits.h>
#include <stdio.h>
#include <sys/types.h>

#define MOUNT_SOURCE_STALE "rgkvfs:stale" /* The source of each mount with -o stale. */

/* A file system that is bound to several places has an entry for each. */
struct mount_entry {
    int id;
    char device[24]; /* "0:57" */
    bool rgkvfs;
    bool is_stale; /* It shows a stale copy, so no command may choose it by default. */
    uid_t owner;   /* Only of a FUSE mount. */
    gid_t group;   /* The group with which the owner has mounted it. */
    char path[PATH_MAX];
    char root[PATH_MAX];       /* The directory of the file system that is at `path`. */
    char source[NAME_MAX + 1]; /* Its beginning, with the escapes of the table. Only of an rgkvfs mount. */
};

struct mount_table {
    FILE *file; /* NULL: the table cannot be read, and looks empty. */
    char *line;
    size_t room;
};

struct mount_table mount_table_open(void);
bool mount_table_next(struct mount_table *t, struct mount_entry *ret_e); /* False at the end. */
void mount_table_close(struct mount_table *t);
bool mount_table_find_device(const char *device, struct mount_entry *ret_e); /* Its first entry. False: it has none. */

bool mount_table_parse_device(const char *text, dev_t *ret_device); /* Parses "0:57". */

#endif
