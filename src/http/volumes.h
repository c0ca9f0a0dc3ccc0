/* Keeps the body of /volumes.json: the top-level directories with their owners. Listing them reads the cluster's whole
 * root, so it happens only while somebody requests the document, and takes at most a tenth of the time. */
#ifndef RGKV_HTTP_VOLUMES_H
#define RGKV_HTTP_VOLUMES_H

#include "net/net_client.h"

#define VOLUMES_UNOWNED_MAX 1000u /* Further directories without an owner are only counted. */

struct volumes;

struct volumes *volumes_new(struct net_client *client); /* It keeps the client. */
/* Returns the last list, and begins a new one if that is due. NULL: there is no recent list yet. The blob is valid
 * until the loop runs again. */
struct blob *volumes_document(struct volumes *v);
void volumes_free(struct volumes *v); /* Call it before the client is closed. */

#endif
