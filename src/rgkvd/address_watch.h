/* Notices that the machine has lost the node's address, and whether a new start would find another one (self.h). Also
 * notices that an address is back to which a new start would return. */
#ifndef RGKV_RGKVD_ADDRESS_WATCH_H
#define RGKV_RGKVD_ADDRESS_WATCH_H

#include <uv.h>

#include "rgkvd/lost_addresses.h"
#include "rgkvd/options.h"

enum address_state {
    ADDRESS_PRESENT,
    ADDRESS_GONE,     /* The machine has no other address that the options allow. */
    ADDRESS_CHANGED,  /* It has one, so the node should start again. */
    ADDRESS_RETURNED, /* A lost address has been back for long enough, so the node should start again. */
};

struct address_watch {
    /* The caller sets these. */
    struct options given; /* The options before self_find(). */
    struct lost_addresses lost;
    struct vfs *vfs;
    void (*changed)(void *arg, enum address_state state);
    void *arg;

    const char *name; /* The node's address, as text. */
    struct sockaddr_storage addr;
    unsigned checks_present; /* Checks that have found that address. */
    unsigned checks_back;    /* Checks in a row after which a new start would have returned to a lost address. */
    enum address_state state;
    uv_timer_t timer;
    uv_work_t job; /* A thread does the check, because it may block. */
    enum address_state job_result;
};

/* `used` are the options after self_find(). A node on a loopback address or behind a NAT is not watched. Both structs
 * must live until the loop has ended. */
void address_watch_start(struct address_watch *w, uv_loop_t *loop, const struct options *used);
void address_watch_close(struct address_watch *w);

#endif
