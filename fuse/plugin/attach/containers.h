/* Finds the processes of the containers that use volumes, in their mount tables (binds.h). No container engine is
 * asked, and no file system gets a request. A volume is named by the source of its mount, which no other mount has. */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_CONTAINERS_H
#define RGKV_FUSE_PLUGIN_ATTACH_CONTAINERS_H

#include <sys/types.h>

#include "base/json.h"

/* Returns a new JSON object whose keys are the sources in use. Containers that /proc hides are not seen. */
json_t *containers_sources(void);
bool containers_use(const char *source);
/* Calls `each` for all processes of the containers that use the source. `process` is a borrowed pidfd, and `ns` the
 * number of the process's mount namespace. */
typedef void containers_visitor(void *arg, pid_t pid, int process, ino_t ns);
void containers_for_each(const char *source, containers_visitor *each, void *arg);
/* Reads a file of the process in /proc into an empty buffer, and returns that text. It is "" if the process is gone. */
char *containers_read_proc(pid_t pid, const char *file, struct buf *out);
/* Kills all processes of the containers that use the source, and waits some seconds for their end. Returns how many
 * there were. */
unsigned containers_kill(const char *source);

#endif
