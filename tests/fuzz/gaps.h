/* Which kinds of messages, log entries and manifests a corpus lacks. A fuzzer rarely finds a kind by itself, so each
 * needs an input that decodes. The kinds come from the enums of the product, so a new one is a gap at once. */
#ifndef RGKV_TESTS_FUZZ_GAPS_H
#define RGKV_TESTS_FUZZ_GAPS_H

#include <stdio.h>

#include "wire/msg.h"

enum corpus { CORPUS_FRAME, CORPUS_COMMAND, CORPUS_MANIFEST };

/* Each of these records the kinds of one decoded input. */
void gaps_note_msg(const struct msg *m);
void gaps_note_kv_command(const struct kv_command *c);
void gaps_note_ctrl_command(const struct ctrl_command *c);
void gaps_note_manifest(const struct manifest *m);

/* Counts the kinds that were not recorded, and prints a line for each unless `report` is NULL. */
unsigned gaps_count(enum corpus corpus, FILE *report);

/* Gives each operation alone, with each flag, and with each optional field. False: `i` is beyond the last request. */
bool sample_request(unsigned i, struct kv_request *ret_q);
bool is_admin_request(enum ctrl_op op);

#endif
