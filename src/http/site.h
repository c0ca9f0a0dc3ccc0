/* What a node serves with --http, or after `rgkvfs page on`.
 *
 *     site.c        paths to replies                    httpd.c     libmicrohttpd on the loop, and its limits
 *     monitor.c     fetches from the controller         page/       the page for people (assets.h)
 *     documents.c   the bodies, made once per fetch     history.c   rates and latency for the page's plots
 *     volumes.c     the top-level directories, on demand */
#ifndef RGKV_HTTP_SITE_H
#define RGKV_HTTP_SITE_H

#include "net/net_client.h"

struct site;

struct site_options {
    uv_loop_t *loop;
    const char *addr;                 /* "host:port"; port 0 means any. */
    unsigned descriptors;             /* Of site_descriptors. */
    struct net_client_options client; /* The cluster to describe; at least one controller. */
};

/* How many descriptors the site takes at most, out of the node's budget for connections. */
unsigned site_descriptors(unsigned budget);
/* The errors are those of listener_bind, with a sentence. */
MUST_USE enum rgkv_err site_new(const struct site_options *o, struct site **ret_s, struct buf *why);
const char *site_addr(const struct site *s); /* With the port that was bound. */
void site_close(struct site *s);             /* Frees it; the rest closes while the loop runs. NULL is fine. */

#endif
