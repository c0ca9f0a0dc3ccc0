/* The result of a transaction as rgkv-txn(7) describes it. The model shares no code with the state machine. */
#ifndef RGKV_TESTS_SIM_TXNS_VERBS_MODEL_H
#define RGKV_TESTS_SIM_TXNS_VERBS_MODEL_H

#include "kv/txn/txn.h"

#define MODEL_NAMES 8u
#define MODEL_LINES_MAX 6u
#define MODEL_ROOT MODEL_NAMES /* In place of a parent. */
#define MODEL_TEXT_BYTES 128u

struct model_name {
    char path[32];
    unsigned parent;
    uint32_t shard;
};

struct model_file {
    enum kv_type type; /* 0: the name is free. */
    char value[MODEL_TEXT_BYTES];
    char xattr[MODEL_TEXT_BYTES]; /* Empty: it has none. */
    uint64_t ino, version;        /* As read last. 0: the file is new. */
    bool changed;                 /* Its version must have grown since. */
};

struct model {
    struct model_name names[MODEL_NAMES];
    struct model_file files[MODEL_NAMES]; /* One for each name. */
};

struct model_line {
    enum txn_verb verb;
    unsigned name, target;       /* The target is that of TXN_RENAME, and another name. */
    char text[MODEL_TEXT_BYTES]; /* A value, or that of the attribute. */
    uint64_t ino, version;       /* Of a condition. */
};

/* The error may name any false condition. Without one it names the first failed change of any shard. A line may have
 * several reasons to fail, and the manual does not order them. */
struct model_result {
    bool fails;
    uint64_t errors[MODEL_LINES_MAX]; /* For each line: a bit for each enum rgkv_err that it may be reported with. */
};
/* Changes the model only if the transaction succeeds. */
struct model_result model_run(struct model *m, const struct model_line *lines, unsigned n);

#endif
