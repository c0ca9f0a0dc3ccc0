/* Applies kv/rights.h to the rows of a file. Only a file whose `security` asks for it costs a read of its xattr row. */
#ifndef RGKV_KV_FS_FILE_RIGHTS_H
#define RGKV_KV_FS_FILE_RIGHTS_H

#include "kv/fs/fs.h"
#include "kv/rights.h"

/* The changes of one request to one file. It begins as {0}, and ends with file_rights_store. */
struct file_rights {
    struct rights rights;
    bool changed; /* `rights` is filled in, and its row must be written. */
};

/* These change the mode, `security` and `xattrs` in `a`, and no row. */
void file_rights_chmod(struct op *o, struct file_rights *f, struct kv_attr *a, uint32_t mode);
void file_rights_drop_capability(struct op *o, struct file_rights *f, struct kv_attr *a);
/* For a new file at o->at, whose mode is the request's. It also applies the request's umask. */
void file_rights_inherit(struct op *o, struct file_rights *f, struct kv_attr *a);
size_t file_rights_inherited_bytes(struct op *o, enum kv_type type); /* The length of such a file's xattr row. */

/* Writes the xattr row. It must follow op_store, which may copy the old row for a snapshot. */
void file_rights_store(struct op *o, struct file_rights *f, uint64_t ino);

/* Reads the rows that the functions above need. `a` is NULL for a new file. */
void file_rights_probe(struct op *o, const struct kv_attr *a);
/* True if the request turns this symlink into a pipe or a socket (kv/mode.h), which is how those are created. */
bool file_becomes_special(const struct kv_request *q, const struct kv_attr *a);

#endif
