/* The file `groups` in the data directory lists the cluster's groups as the node saw them last. Only rgkvd --lost reads
 * it, to name the groups that the node lacks. The file is written once the cluster has several shard groups, and may be
 * missing or outdated.
 *
 * It is a small file (store/smallfile.h). For each group it has le64 gid, u8 members, and each member's address with a
 * NUL. The controller has gid 0. Joining members are left out. */
#ifndef RGKV_RGKVD_KNOWN_GROUPS_H
#define RGKV_RGKVD_KNOWN_GROUPS_H

#include "auth/addr_text.h"
#include "server/server.h"

struct known_group {
    uint64_t gid;
    struct addr_list members;
};

void known_groups_load(struct vfs *v, const char *data, struct buf *out); /* Appends nothing after an error. */
bool known_groups_next(struct bytes *content, struct known_group *ret_g); /* Advances `content`. False: the end. */

/* Keeps the file current. It borrows the arguments of known_groups_start(). */
struct known_groups_writer {
    const struct server *server;
    struct vfs *vfs;
    const char *data;
    uv_timer_t timer;
    uv_work_t job;      /* The write runs in a thread, and the timer rests meanwhile. */
    struct buf content; /* Of the last write. */
    bool has_failed;
    uint64_t view_version; /* Of the view that was compared last. */
};

void known_groups_start(struct known_groups_writer *w, uv_loop_t *loop, const struct server *server, struct vfs *v,
                        const char *data);
void known_groups_close(struct known_groups_writer *w);
void known_groups_release(struct known_groups_writer *w); /* After the loop has ended. */

#endif
