/* What fuzz_txn_steps.c and its seeds share. Shard 0 has d/f, and shard 1 has a/f with its hard link a/l. */
#ifndef RGKV_TESTS_FUZZ_TXN_ACTIONS_H
#define RGKV_TESTS_FUZZ_TXN_ACTIONS_H

#define FUZZ_SHARDS 2u

enum fuzz_action {
    FUZZ_TXN,       /* The data is that of a KV_TXN. */
    FUZZ_STEP,      /* The data is that of a KV_TXN_STEP. */
    FUZZ_SEND,      /* The first coordinator's step reaches its participant. */
    FUZZ_ADVANCE,   /* The first part logs its next step. */
    FUZZ_INTERFERE, /* The data is a byte for the operation, and two keys with a space between them. */
    FUZZ_ACTIONS,
};

#endif
