/* A node's cache of the directories of keys, and the searches (key_dir.h) that fill it. */
#ifndef RGKV_SERVER_KEY_DIRS_H
#define RGKV_SERVER_KEY_DIRS_H

#include "auth/access.h"
#include "net/net_client.h"

struct key_dirs;

struct key_dirs *key_dirs_new(net_client_sender *send, void *arg);
void key_dirs_free(struct key_dirs *s); /* None of its requests may be in flight. */

/* Returns the number of the key's directory, or 0 if it is unknown. An entry that is older than the list is refreshed
 * in the background. */
uint64_t key_dirs_number(struct key_dirs *s, const struct access_line *l);
/* Searches again, because the directory is unknown or seems to be gone. False: a search has just ended, so the cached
 * number is current. */
bool key_dirs_search(struct key_dirs *s, const struct access_line *l);
/* The list has a new version. Entries of removed keys are dropped. */
void key_dirs_list_changed(struct key_dirs *s, const struct access_list *list);

#endif
