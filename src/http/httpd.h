/* A read-only HTTP server on the node's loop: libmicrohttpd, without a thread.
 *
 * Its clients cannot take much from the node. They share a fixed number of connections, of which each has a fixed
 * buffer, and a twentieth of the loop's time. When the last connection is taken, the one that has gone longest without
 * a request is closed, so slow clients cannot lock out others. */
#ifndef RGKV_HTTP_HTTPD_H
#define RGKV_HTTP_HTTPD_H

#include <uv.h>

#include "base/bytes.h"

#define HTTPD_CONNS_MIN 4u
#define HTTPD_CONNS_MAX 64u
#define HTTPD_OWN_DESCRIPTORS 2u /* The listener and an epoll descriptor, beside the connections. */

struct httpd;

struct httpd_reply {
    unsigned status;
    const char *content_type;
    struct blob *body; /* Borrowed; the server takes a reference. */
};

struct httpd_options {
    uv_loop_t *loop;
    const char *addr;   /* "host:port"; port 0 means any. */
    unsigned conns_max; /* From HTTPD_CONNS_MIN to HTTPD_CONNS_MAX. */
    /* Answers a GET or HEAD at once. False: there is no such path. */
    bool (*get)(void *arg, const char *path, struct httpd_reply *ret_reply);
    void *arg;
};

/* The errors are those of listener_bind, with a sentence. After an error the loop frees what was allocated. */
MUST_USE enum rgkv_err httpd_new(const struct httpd_options *o, struct httpd **ret_h, struct buf *why);
const char *httpd_addr(const struct httpd *h); /* With the port that was bound. */
void httpd_close(struct httpd *h);             /* Closes all connections. The loop frees `h`. */

#endif
