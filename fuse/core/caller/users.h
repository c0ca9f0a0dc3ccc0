/* The programs that use one open file. A request of the kernel names only its thread, so /proc has to show whether that
 * thread belongs to the process that opened or wrote the file, and whether a close is that process's last one. */
#ifndef RGKV_FUSE_USERS_H
#define RGKV_FUSE_USERS_H

#include "fuse/core/caller/proc.h"

/* Threads and processes are 0 if they are unknown, as in another pid namespace. */
struct users {
    int opener;            /* The thread that opened the file. */
    long opener_process;   /* Its process, once users_opener_process has needed it. */
    int writer;            /* The thread that wrote last. */
    long writer_process;   /* Its process, which may outlive the thread. */
    uint64_t writer_files; /* The kernel's id of the last writer's descriptor table, or 0. */
    uint64_t closed_by;    /* The first descriptor table of an unknown process to close the unwritten file, or 0. */
};

/* The facts that identify the open file in /proc. */
struct users_file {
    dev_t device;
    uint64_t st_ino, node_id;
    int access; /* O_RDONLY, O_WRONLY or O_RDWR. */
};

enum unstored { UNSTORED_CREATION, UNSTORED_TRUNCATION, UNSTORED_WRITES }; /* What a close would store. */

/* True if the process has the file open with the same access mode. It reads the first 1,024 descriptors. */
bool users_has_descriptor(struct users_file f, long process);
void users_set_writer(struct users *u, int tid);
/* True if `user` (proc_user) belongs to the process that wrote last, or to a child that has inherited the file. */
bool users_is_writer(const struct users *u, struct users_file f, int user);
/* True for such a user, and for one that belongs to the process that opened the file. */
bool users_include(const struct users *u, struct users_file f, int user);
/* The process that opened the file, or -1. It reads /proc only once. */
long users_opener_process(struct users *u);
/* Call it when the thread `tid` closes a descriptor of the table `files`. True if the writer may still have the file
 * open: a shell closes a descriptor before it writes, and a child closes inherited ones. */
bool users_still_open(struct users *u, struct users_file f, enum unstored what, int tid, struct task_status why,
                      uint64_t files);

#endif
