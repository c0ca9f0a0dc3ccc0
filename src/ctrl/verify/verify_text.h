/* The control file `verify` (rgkvfs-ctrl(5)), and the sentences that `status` shares with it. */
#ifndef RGKV_CTRL_VERIFY_TEXT_H
#define RGKV_CTRL_VERIFY_TEXT_H

#include "base/progress.h"
#include "ctrl/verify/record.h"

#define VERIFY_REPAIR_WAITS "its repair waits until the sound members are up" /* Ends the sentence of a finding. */
#define REPAIR_RISK "deletes one damaged copy first: if the whole copy then fails, files may be lost"

/* "start [RATE]", "stop" or "repair". INVALID with a sentence. */
MUST_USE enum rgkv_err verify_parse(struct bytes text, struct verify_command *ret_c, struct buf *why);
/* A line for the run, then one for each finding. `progress` counts only during a run. */
void verify_print(const struct verify_record *r, const struct ctrl_view *v, const struct progress *progress,
                  struct buf *out);

const char *verify_result_word(enum verify_result result);
const char *verify_fault_word(enum verify_fault fault);
/* One sentence without a full stop. The finding's member must be in the view. */
void verify_print_finding(const struct verify_finding *f, const struct ctrl_view *v, struct buf *out);
void verify_print_time(uint64_t wall_s, struct buf *out); /* 2027-01-31T14:00:00Z */

#endif
