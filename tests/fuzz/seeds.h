/* What the writers of first corpora share. */
#ifndef RGKV_TESTS_FUZZ_SEEDS_H
#define RGKV_TESTS_FUZZ_SEEDS_H

#include "base/bytes.h"

/* DIR/NAME-NUMBER: the first byte, then the content. Ends the program if it cannot be written. */
void seed_write(const char *dir, const char *name, unsigned number, uint8_t choice, struct bytes content);
static inline uint8_t command_choice(const struct blob *payload) { return payload->data[1] - 1; } /* Its family, for fuzz_command. */
void frame_kind_seeds(const char *dir);
void command_kind_seeds(const char *dir);
void manifest_kind_seeds(const char *dir);
void store_seeds(const char *wal_dir, const char *rows_dir);
void lock_seeds(const char *dir);
void txn_step_seeds(const char *dir);
void volume_seeds(const char *dir);
void watch_seeds(const char *dir);

#endif
