/* Keys: how requests name files, and which shard a name belongs to.
 *
 * A key is a path without the leading slash: components of 1 to 255 bytes, none of them "." or "..", no NUL, and 1,024
 * bytes in all. Since FORMAT_DIR_PREFIXES a key may begin with an inode number instead: a slash and 16 hexadecimal
 * digits. The number alone names that file, wherever it is now; a slash and a path after it name what is below that
 * directory. Results of type struct bytes point into the argument. */
#ifndef RGKV_ROWS_KEY_H
#define RGKV_ROWS_KEY_H

#include "base/bytes.h"

#define KEY_NUMBER_BYTES 17u
#define INO_SHARD_BIT 51u /* The bits of an inode number from here on are its first shard plus one. */

enum rgkv_err kv_key_check(struct bytes key); /* OK, INVALID, NAME_TOO_LONG */
/* XXH3_64 of the first component modulo nshards, or the shard of the inode number. */
uint32_t kv_key_shard(struct bytes key, uint32_t nshards);
uint32_t kv_ino_shard(uint64_t ino, uint32_t nshards); /* The shard in which the file was created. */

struct bytes key_top(struct bytes key);    /* The first component. */
struct bytes key_parent(struct bytes key); /* Empty for a name in the root. */
bool key_below(struct bytes key, struct bytes dir);
/* True if the key begins with an inode number; *ret_below is the path after it. */
bool key_number(struct bytes key, uint64_t *ret_ino, struct bytes *ret_below);
struct bytes key_for_ino(uint64_t ino, uint8_t to[KEY_NUMBER_BYTES]);
/* True for a number and a slash: the dentry key of a file with several names (kv/fs/alias.c). */
bool dentry_is_shared(struct bytes dentry);
/* The last `names` components. False if the key has fewer, or if `names` is 0. */
bool key_last(struct bytes key, uint64_t names, struct bytes *ret_last);

#endif
