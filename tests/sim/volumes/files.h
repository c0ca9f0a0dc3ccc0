/* A small local file system. It knows nothing of the product but the form of a call and of its result. */
#ifndef RGKV_TESTS_SIM_VOLUMES_FILES_H
#define RGKV_TESTS_SIM_VOLUMES_FILES_H

#include "client/volume/volume.h"

#define MODEL_FILES 96u
#define MODEL_ROOT 0u   /* The slot of the volume's directory. As a child it means that the name is absent. */
#define MODEL_NAMES 6u  /* "a" to "f" */
#define MODEL_XATTRS 2u /* "user.a" and "user.b" */

struct model_file {
    struct volume_stat stat;       /* The mode of a free slot is 0. The number is 0 until a result has told it. */
    struct blob *data;             /* The bytes of a file, or a link's target. NULL is empty. */
    uint32_t xattrs[MODEL_XATTRS]; /* The four bytes of each value. 0: it is absent. */
    uint8_t children[MODEL_NAMES]; /* Their slots. */
    uint8_t parent;                /* Of a directory. */
    bool linkable;                 /* It comes from VOLUME_TMPFILE, and has had no name yet. */
};

struct model {
    struct model_file files[MODEL_FILES];
};
struct model *model_copy(const struct model *m);
void model_free(struct model *m); /* NULL is allowed. */

const char *model_name(unsigned name);
const char *model_xattr_name(unsigned xattr);
unsigned model_slot_of(const struct model *m, uint64_t ino); /* MODEL_FILES: no file has that number. */
unsigned model_count(const struct model *m, uint32_t type);  /* Of files that have a name. Type 0 counts all. */

/* A call, with the slots and the indexes for its numbers and names. */
struct model_call {
    struct volume_call call;
    unsigned file, dir2, name, name2; /* `name` may be that of an attribute, and MODEL_NAMES begins a listing. */
    unsigned created;                 /* A free slot, for a new file. */
    struct blob *data;                /* `call.data` points into it. */
};
bool model_call_changes(const struct model_call *c);
enum rgkv_err model_change(struct model *m, const struct model_call *c); /* An error changes nothing. */

/* The first appends the right answers, and the second one answer; each stands in brackets. A change must be applied
 * first, with the outcome `err`. */
void model_print_answer(const struct model *m, const struct model_call *c, enum rgkv_err err, struct buf *out);
void model_print_result(const struct model_call *c, const struct volume_result *r, struct buf *out);

/* Compares the files that have names. `why` may be NULL; else it gets the first difference. */
bool model_equal(const struct model *a, const struct model *b, struct buf *why);

#endif
