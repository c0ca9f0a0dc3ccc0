/* A node's data directory:
 *
 *     lock        held as long as a daemon runs
 *     manifest    who this node is and which replicas it has (a small file)
 *     headroom    space for a start on a full disk (store/headroom.h)
 *     spare-segments/   files for the logs to reuse, while the node runs (store/wal/spares.h)
 *     cloned      the cluster has refused this directory as a copy: no node starts while this file exists
 *     upgrade-agreed   the user has stopped all nodes of the cluster, and agrees to datadir_raise_format()
 *     lost-addresses   the addresses to which the node may return (rgkvd/lost_addresses.h)
 *     replicas/   one directory each (server/replica_files.h)
 *     former-N/   the data of an earlier identity, which `rgkvfs connect --fresh` has put aside
 *     key         its keys; none: the node is open (rgkvd/keys.h)
 *
 * It is made if missing (mode 0700), never adopted: a directory that holds something else, or replicas without their manifest, is refused. */
#ifndef RGKV_RGKVD_DATADIR_H
#define RGKV_RGKVD_DATADIR_H

#include "store/vfs.h"
#include "wire/msg.h"

/* Locks it until the process ends. A blank one gives a manifest of zeros. CONFLICT (locked, or not ours), DAMAGED, NOT_FOUND
 * (no parent), IO, NO_SPACE; always with a sentence. */
MUST_USE enum rgkv_err datadir_open(struct vfs *v, const char *dir, struct manifest *ret_m, struct buf *why);
/* Raises the format of `m` to the floor (base/format.h). Once that manifest is saved, the cluster's old release refuses
 * the directory, so the user must have agreed by creating the file `upgrade-agreed`. Returns CONFLICT, with a sentence,
 * if that file is needed and missing. The server deletes the file when it has saved the manifest. */
MUST_USE enum rgkv_err datadir_raise_format(const char *dir, struct manifest *m, struct buf *why);
/* Creates the file `cloned` durably. A failure has a sentence. */
MUST_USE enum rgkv_err datadir_mark_cloned(struct vfs *v, const char *dir, struct buf *why);
bool datadir_is_cloned(const char *dir, struct buf *why); /* True if that file exists, and then with a sentence. */
/* Adds advice to the sentence of a failed start, if that is about a directory outside of the systemd service's own. */
void datadir_advise(const char *dir, struct buf *why);

#endif
