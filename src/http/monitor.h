/* Keeps the documents that describe the cluster up to date. It fetches them from the controller's leader every two
 * seconds, as a client like a mount. HTTP requests only read the result, so their number makes no difference to the
 * cluster. If no controller answers, the documents have the result of a roll call (net/roll_caller.h). */
#ifndef RGKV_HTTP_MONITOR_H
#define RGKV_HTTP_MONITOR_H

#include "http/documents.h"
#include "net/net_client.h"

struct monitor;

struct monitor *monitor_new(uv_loop_t *loop, const struct net_client_options *o); /* `o` names a controller. */
/* NULL: the first fetch has not ended, or the loop has stood still for long. Valid until the loop runs again. */
const struct documents *monitor_documents(const struct monitor *m);
struct blob *monitor_volumes(struct monitor *m); /* As volumes_document() in volumes.h. */
void monitor_close(struct monitor *m);           /* The loop frees `m`. */

#endif
