/* The commands that read or write one control file. All functions print their errors to the standard error. */
#ifndef RGKV_FUSE_COMMAND_FILES_H
#define RGKV_FUSE_COMMAND_FILES_H

#include "fuse/cli/command/command.h"
#include "fuse/cli/frame/reply.h"

/* Prints the control file that is named like the command. Returns the exit code. */
int command_show(const struct invocation *in);
/* Writes the words to the control file that is named like the command. Returns the exit code. */
int command_write(const struct invocation *in);
int command_evict(const struct invocation *in); /* Writes `end VOLUME` to `volumes`. Returns the exit code. */

/* Appends the content of MOUNT/.ctrl/NAME. Returns false on an error. */
bool command_read_file(const char *mount, const char *name, struct buf *out);
void command_complain(const char *mount, const char *name, int number); /* Prints the errno of that file. */
/* Writes the words as one line to MOUNT/.ctrl/NAME. Returns the exit code. */
int command_write_file(const char *mount, const char *name, char *const *words, int n);
/* Like command_write_file(). After a successful write, reads the same descriptor into `answer` if it is not NULL. */
int command_ask_file(const char *mount, const char *name, char *const *words, int n, struct buf *answer);

#endif
