/* The bodies of the replies that describe the cluster, ready to be sent to any number of clients. Pure. */
#ifndef RGKV_HTTP_DOCUMENTS_H
#define RGKV_HTTP_DOCUMENTS_H

#include "http/history.h"

enum document { DOCUMENT_HEALTH, DOCUMENT_METRICS, DOCUMENT_STATUS, DOCUMENT_HISTORY, DOCUMENT_COUNT };

struct documents { /* {0} has no bodies yet. */
    struct blob *bodies[DOCUMENT_COUNT];
    bool serves; /* All files can be read and written. */
    struct history history;
};

/* Replaces all bodies, and takes `status`, which is STATUS_JSON_ALL. `metrics` is the controller's text; it is empty
 * if no controller answered. */
void documents_update(struct documents *d, json_t *status, struct bytes metrics, uint64_t now_us);
void documents_release(struct documents *d);

#endif
