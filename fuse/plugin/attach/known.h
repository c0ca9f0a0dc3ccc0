/* The names of the volumes that this machine has seen, as empty files on its disk. They answer Get and List during an
 * outage: Docker forgets a volume whose Get fails, also at a boot, and may then make a local one in its place. */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_KNOWN_H
#define RGKV_FUSE_PLUGIN_ATTACH_KNOWN_H

#include "fuse/catalog/registry.h"

bool known_has(const char *name);
void known_note(const char *name, bool exists);
/* As registry_find(). It also creates or deletes the name's local file, according to the result. */
MUST_USE enum rgkv_err known_find(struct cluster *c, const char *name, struct registry_entry *ret_e, struct buf *why);
/* Returns an object whose keys are the names. */
json_t *known_names(void);
/* Updates the local files and `names`, a result of known_names(), from the cluster. An error may leave a part done. */
MUST_USE enum rgkv_err known_refresh(struct cluster *c, json_t *names, struct buf *why);

#endif
