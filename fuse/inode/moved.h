/* Directories that another mount moved. The kernel knows a directory by one name. When a LOOKUP finds it under another one, the kernel moves its entry
 * there; but not when the entry is above the new one, and not while it cannot have all locks: in rename(2), which holds them, and while another thread has
 * them. Then it looks up all names of the call once more, and after that the program is told ESTALE.
 *
 * A further number for the directory (struct side) is new to the kernel, so nothing has to be moved. It is for the calls that cannot do without: by the first
 * number an entry keeps what is mounted below it, and the path of who works there. The next LOOKUP names the first number again. */
#ifndef RGKV_FUSE_MOVED_H
#define RGKV_FUSE_MOVED_H

#include "fuse/inode/inode.h"

#define MOVED_SLOTS 64u
#define MOVED_AGAIN_US 1000000u /* between a LOOKUP and that of the second attempt */

/* What a thread was told last. Another thread with the same slot simply wins. */
struct moved {
    int tid;
    uint64_t
        dir; /* the node of a directory that was elsewhere before, and of which the thread has asked nothing since; 0: none */
    bool replaces; /* the kernel had another entry there. It looks a second time when that is gone */
    bool failed;   /* the thread is at its second attempt */
    uint64_t at_us;
};

/* The number that the answer to a LOOKUP of the directory `n` names; the lookup that was counted is of that number. `elsewhere`: n had another name until now;
 * `replaces`: as above. */
uint64_t moved_number(struct moved *all, struct inodes *t, int tid, struct inode *n, bool elsewhere, bool replaces,
                      uint64_t now_us);
/* The thread asks something of that node: so the kernel has its entry. */
void moved_used(struct moved *all, int tid, const struct inode *n);

#endif
