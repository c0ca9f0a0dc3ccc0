/* Turns the readings of one check into verdicts. */
#ifndef RGKV_CTRL_VERIFY_COMPARE_H
#define RGKV_CTRL_VERIFY_COMPARE_H

#include "ctrl/verify/verify.h"

struct verify_readings { /* Of all voters of the group. */
    unsigned n;
    uint64_t members[MEMBERS_MAX];
    struct verify_reading of[MEMBERS_MAX];
};

/* False if two members took their snapshots at different entries, which a change of leader can cause. */
bool verify_comparable(const struct verify_readings *all);
/* The end of the range that all members with digests have covered. It lies after the check's start. Without any
 * reading that has an end, the check's shards count as finished. */
struct verify_end verify_common_end(const struct verify_readings *all, const struct verify_check *check);
/* Sets the verdicts of `c`, up to its end. Members without a comparable result are FAULT_UNCHECKED. */
void verify_compare(const struct verify_readings *all, struct verify_command *c);

#endif
