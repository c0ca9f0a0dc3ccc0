#include "base/prometheus.h"

#include <inttypes.h>

void prometheus_head(const char *name, const char *type, const char *help, struct buf *out)
{
    buf_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

void prometheus_single(const char *name, const char *type, const char *help, uint64_t value, struct buf *out)
{
    prometheus_head(name, type, help, out);
    buf_printf(out, "%s %" PRIu64 "\n", name, value);
}

void prometheus_gauge(const char *name, const char *help, uint64_t value, struct buf *out)
{
    prometheus_single(name, "gauge", help, value, out);
}
