/* Verification in the judgement and its outputs. Each function does nothing if the plan has no record. */
#ifndef RGKV_CTRL_STATUS_VERIFICATION_H
#define RGKV_CTRL_STATUS_VERIFICATION_H

#include "base/json.h"
#include "ctrl/status/status.h"

void judge_verification(struct status *s);
bool verification_retired(const struct status *s, uint64_t member);    /* It is being repaired. */
void verification_print_work(const struct status *s, struct buf *out); /* Only the lines of running checks. */
void verification_print_line(const struct status *s, struct buf *out); /* For `status`. */
void verification_print_metrics(const struct status *s, struct buf *out);
/* Returns null, or {"running", "run", "result", "ended_s", "next_s"}. The caller adds the progress. */
json_t *verification_json(const struct status *s);

#endif
