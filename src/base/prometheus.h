/* Metrics in the text format of Prometheus (0.0.4). A help text has no backslash and no newline. */
#ifndef RGKV_BASE_PROMETHEUS_H
#define RGKV_BASE_PROMETHEUS_H

#include "base/bytes.h"

/* Appends the lines that precede all samples of `name`. The type is "gauge", "counter" or "histogram". */
void prometheus_head(const char *name, const char *type, const char *help, struct buf *out);
/* These append a whole metric that has one sample and no labels. */
void prometheus_single(const char *name, const char *type, const char *help, uint64_t value, struct buf *out);
void prometheus_gauge(const char *name, const char *help, uint64_t value, struct buf *out);

#endif
