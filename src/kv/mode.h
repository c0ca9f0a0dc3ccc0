/* Converts a file's type and permissions between the store's form and st_mode.
 *
 * Pipes and sockets connect the programs of one machine, so the store needs only their type. It keeps them as symbolic
 * links with a bit in the mode: every release can store that, and an older mount shows a link. Only the owner of a
 * volume can give them setuid or setgid. */
#ifndef RGKV_KV_MODE_H
#define RGKV_KV_MODE_H

#include <sys/stat.h>

#include "kv/kv.h"

mode_t mode_shown(const struct kv_attr *a);
bool mode_is_special(const struct kv_attr *a);               /* a pipe or a socket */
uint32_t mode_of_special(mode_t mode);                       /* the stored mode for mknod(2) of one */
uint32_t mode_changed(const struct kv_attr *a, mode_t mode); /* the stored mode for chmod(2) of any file */
uint32_t mode_in_batch(mode_t mode);                         /* the stored mode for any st_mode in a volume */
uint32_t mode_without_setgid(const struct kv_attr *a);       /* the stored mode after KV_CLEAR_SGID */

#endif
