/* How far a long piece of work has come, for moves of shards, members that catch up, and verification. */
#ifndef RGKV_BASE_PROGRESS_H
#define RGKV_BASE_PROGRESS_H

#include "base/bytes.h"

#define PROGRESS_SAMPLES 8u

struct progress {
    uint64_t done_bytes;
    uint64_t total_bytes;      /* It may be an estimate, and it is never less than done_bytes. */
    uint64_t bytes_per_second; /* The rate of the last seconds. 0: the work stands still, or has just begun. */
};

/* Measures a rate over about PROGRESS_SAMPLES seconds. {0} is a meter without samples. */
struct progress_meter {
    struct progress_sample {
        uint64_t at_us, done_bytes;
    } samples[PROGRESS_SAMPLES]; /* The oldest comes first. */
    unsigned n;
    uint64_t bytes_per_second;
};

/* Call it regularly, also when nothing was done. A count that falls lowers the rate, at most to 0. */
void progress_meter_update(struct progress_meter *m, uint64_t done_bytes, uint64_t now_us);

/* Raises a total that was estimated too low. */
struct progress progress_of(uint64_t done_bytes, uint64_t total_bytes, uint64_t bytes_per_second);
unsigned progress_percent(const struct progress *p);               /* It rounds down. Work without bytes is at 100. */
bool progress_left_us(const struct progress *p, uint64_t *ret_us); /* False: there is no rate to estimate it by. */

/* For people: "41 MiB of 110 MiB (37%), 6.2 MiB/s, 11 s left". */
void progress_print(const struct progress *p, struct buf *out);
/* For scripts: " done_bytes=N total_bytes=N bytes_per_second=N", then " left_us=N" if that is known. */
void progress_print_fields(const struct progress *p, struct buf *out);

#endif
