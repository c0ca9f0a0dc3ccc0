/* Notices that the machine has lost the node's address, and whether a new start would find another one (self.h). */
#ifndef RGKV_RGKVD_ADDRESS_WATCH_H
#define RGKV_RGKVD_ADDRESS_WATCH_H

#include <uv.h>

#include "rgkvd/options.h"
#include "store/vfs.h"

enum address_state {
    ADDRESS_PRESENT,
    ADDRESS_GONE,    /* The machine has no other address that the options allow. */
    ADDRESS_CHANGED, /* It has one, so the node should start again. */
};

struct address_watch {
    /* The caller sets these. */
    struct options given; /* The options before self_find(). */
    struct vfs *vfs;
    void (*changed)(void *arg, enum address_state state);
    void *arg;

    struct sockaddr_storage addr;
    enum address_state state;
    uv_timer_t timer;
    uv_work_t job; /* A thread does the check, because it may block. */
    enum address_state job_result;
};

/* `used` are the options after self_find(). A node on a loopback address or behind a NAT is not watched. `w` must live
 * until the loop has ended. */
void address_watch_start(struct address_watch *w, uv_loop_t *loop, const struct options *used);
void address_watch_close(struct address_watch *w);

#endif
