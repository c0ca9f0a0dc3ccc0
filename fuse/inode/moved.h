/* Directories that another mount has moved. The kernel has one dentry for a directory, and moves it when a LOOKUP finds
 * the directory under another name. It cannot do so if the old dentry is above the new one, or if it cannot take all
 * locks: in rename(2), or while another thread holds them. It then repeats all lookups of the system call once, and
 * after that returns ESTALE.
 *
 * An alias (struct alias) is new to the kernel, so no dentry has to move. Only calls that would fail get one, because
 * the dentry of the first id keeps the mounts below it and the paths of working directories. The next LOOKUP returns
 * the first id again. */
#ifndef RGKV_FUSE_MOVED_H
#define RGKV_FUSE_MOVED_H

#include "fuse/inode/inode.h"

#define MOVED_SLOTS 64u
#define MOVED_AGAIN_US 1000000u /* between a LOOKUP and that of the second attempt */

/* The last reply to a thread. Slots are hashed by thread, and the newer entry wins. */
struct moved {
    int tid;
    uint64_t dir;  /* the id of a moved directory that the thread has not used since; 0: none */
    bool replaces; /* the kernel had another dentry there, and repeats the LOOKUP after dropping it */
    bool failed;   /* the thread is at its second attempt */
    uint64_t at_us;
    uint64_t call; /* task_call().hash: a second attempt belongs to the same system call */
};

/* The node id for the reply to a LOOKUP of the directory `n`. The counted lookup moves to that id. `elsewhere`: `n` had
 * another name until now. `replaces`: as above. */
uint64_t moved_node_id(struct moved *all, struct inodes *t, int tid, struct inode *n, bool elsewhere, bool replaces,
                       uint64_t now_us);
/* Records a request of the thread for that node, which proves that the kernel has its dentry. */
void moved_used(struct moved *all, int tid, const struct inode *n);
/* The thread's system call has succeeded, so its next LOOKUP is no second attempt. */
void moved_call_ended(struct moved *all, int tid);

#endif
