/* Edits the text of a file in /etc/default, and keeps all else that the administrator has written there. Pure. */
#ifndef RGKV_FUSE_SETUP_DEFAULTS_H
#define RGKV_FUSE_SETUP_DEFAULTS_H

#include "auth/addr_text.h"

/* Returns the last value of a variable, or "". The caller frees it. */
char *defaults_get(struct bytes file, const char *name);
/* Appends the file with one assignment of the variable, at its end. An empty value leaves none. */
void defaults_set(struct bytes file, const char *name, struct bytes value, struct buf *out);

bool defaults_has_option(const char *options, const char *name);
bool defaults_has_flag(const char *options, const char *name); /* For an option without a value. */
/* Appends the options of a node with another --listen and --controllers. NULL leaves either out. */
void defaults_place_node(const char *options, const char *listen, const struct addr_list *controllers, struct buf *out);
/* Returns the value of an option, or "". The caller frees it. */
char *defaults_option(const char *options, const char *name);

#endif
