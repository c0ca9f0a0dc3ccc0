/* Finds the number of the directory that a key is for. With the number,
 * a key follows its directory through renames.
 *
 * The number is an extended attribute of the list (access.h), because mounts reject unknown words in a line and
 * drop comments. The attribute has the key's name. Its value is le64 number, then the le64 ids of two keys for which it
 * is valid: an invite and its replacement. So a later key of the same name does not inherit it.
 *
 *     read the attribute ──▶ stat the number ──▶ done
 *             │ none               │ removed
 *             └──────────────▶ stat the path ──▶ write the attribute ──▶ done
 *
 * Pure: the caller sends each request and brings the reply. */
#ifndef RGKV_AUTH_KEY_DIR_H
#define RGKV_AUTH_KEY_DIR_H

#include "auth/access.h"

enum key_dir_step { KEY_DIR_READ, KEY_DIR_STAT_NUMBER, KEY_DIR_STAT_PATH, KEY_DIR_WRITE, KEY_DIR_DONE };

struct key_dir {
    enum key_dir_step step;
    enum rgkv_err err; /* Outcome at KEY_DIR_DONE. A missing directory is no error. */
    /* Outcome. 0: the directory never existed. A removed one keeps its number until the path leads to a new one. */
    uint64_t number;
    struct access_line line;
    uint64_t successor; /* Id of the key that replaces an invite, or the key's own id. */
    bool has_successor; /* The stored attribute is valid for the successor. */
    uint8_t room[24];   /* Key or data of the current request. */
};

/* The line has a path. `successor` may be NULL. */
void key_dir_init(struct key_dir *d, const struct access_line *l, const uint8_t *successor);
/* The next request, which borrows from `d`. False: the search is done. */
bool key_dir_next(struct key_dir *d, struct kv_request *ret_q);
/* `reply` may be NULL if `err` is set. */
void key_dir_replied(struct key_dir *d, enum rgkv_err err, const struct kv_reply *reply);
/* The request that deletes the attribute of a removed key. It borrows the name. */
struct kv_request key_dir_forget(const char *name);

#endif
