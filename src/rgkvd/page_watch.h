/* Opens, moves and closes the status page of a running node, as net/page_file.h says (P143). No failure ends the node:
 * the cause is logged once, and the watch tries again each second. */
#ifndef RGKV_RGKVD_PAGE_WATCH_H
#define RGKV_RGKVD_PAGE_WATCH_H

#include "http/site.h"
#include "rgkvd/log.h"
#include "rgkvd/options.h"

struct page_watch {
    /* The caller sets these three. */
    enum rgkv_err (*open_site)(void *arg, const char *addr, struct site **ret_site, struct buf *why);
    void *arg;
    struct log *log;

    uv_timer_t timer;
    uv_work_t job;
    char wanted[ADDR_BYTES_MAX]; /* The address that the job has last read. */
    struct buf trouble;          /* The failure of the running check. */
    uint64_t logged_hash;        /* Hash of the last check's failure. */
    struct site *site;           /* NULL: the page is not served. */
    char served[ADDR_BYTES_MAX]; /* The value of `wanted` when `site` was opened. */
};

/* True for the node with the service's data directory, unless it has --http. Other nodes ignore the file. */
bool page_watch_applies(const struct options *o);
void page_watch_start(struct page_watch *w, uv_loop_t *loop, const struct options *o);
void page_watch_close(struct page_watch *w); /* `w` must live until the loop ends. */

#endif
