/* The permission checks that the kernel makes for an ordinary call. It never sees the paths of a transaction.
 * For a file with an access control list they go by its safe mode (kv/rights.h). */
#ifndef RGKV_KV_TXN_MODES_H
#define RGKV_KV_TXN_MODES_H

#include "kv/fs/fs.h"
#include "kv/txn/txn.h"

enum { MAY_SEARCH = 1, MAY_WRITE = 2, MAY_READ = 4 };

/* Each returns OK, DENIED or NOT_PERMITTED. */
enum rgkv_err modes_allow(const struct txn_caller *c, const struct kv_attr *a, uint32_t wanted);
/* Every directory on the way, as far as they exist. Only root gets from the store's root to a private one. */
enum rgkv_err modes_allow_path(struct op *o, const struct txn_caller *c, struct bytes key);
/* Creating a name in `dir`; or, if `old` is not NULL, removing or replacing the name of that file. */
enum rgkv_err modes_allow_name(const struct txn_caller *c, const struct kv_attr *dir, const struct kv_attr *old);
enum rgkv_err modes_allow_xattr(const struct txn_caller *c, const struct kv_attr *a);

/* Returns a mode that grants this caller exactly what the file's access control list does. */
uint32_t modes_of_acl(const struct txn_caller *c, const struct kv_attr *a, struct bytes list);
struct kv_attr modes_root(const struct txn_caller *c); /* The attributes of the store's root. */
struct kv_attr modes_parent(struct op *o, const struct txn_caller *c, const struct dentry *p); /* Also of the root. */
/* Sets the mode, umask and owner that a new file in `dir` gets, and KV_CLEAR_SUID. */
void modes_for_request(const struct txn_caller *c, const struct kv_attr *dir, struct kv_request *q);

#endif
