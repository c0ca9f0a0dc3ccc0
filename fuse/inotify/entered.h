/* Which directories are working directories. getcwd(3) fails while such a directory lacks its dentry, so a replay must
 * not displace it. /proc shows a directory only after chdir(2) has returned, and so the mount records the calls too. */
#ifndef RGKV_FUSE_INOTIFY_ENTERED_H
#define RGKV_FUSE_INOTIFY_ENTERED_H

#include "base/base.h"

#define ENTERING_SLOTS 64u
#define ENTERING_US 1000000u /* From a lookup until its chdir(2) has returned. */

/* The latest names that chdir(2) has looked up. Pure. */
struct entering {
    struct {
        uint64_t hash, until_us;
    } slots[ENTERING_SLOTS];
    unsigned next;
};

void entering_add(struct entering *e, uint64_t dir_id, const char *name, uint64_t now_us);
bool entering_has(const struct entering *e, uint64_t dir_id, const char *name, uint64_t now_us);

/* For the helper process. True if a process works in the directory `st_ino` of the file system that has `fd`. */
bool directory_is_entered(int fd, uint64_t st_ino);

#endif
