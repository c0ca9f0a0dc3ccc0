#include "fuse/shared/open/lineage.h"

uint64_t lineage_base(const struct lineage *l, uint64_t base)
{
    return base > l->from && base <= l->to ? l->from : base;
}

bool lineage_outdates(const struct lineage *l, uint64_t version) { return version >= l->from && version < l->to; }

void lineage_add(struct lineage *l, uint64_t base_before, uint64_t version)
{
    if (base_before > l->to) {
        l->earlier_from = l->from;
        l->earlier_to = l->to;
    }
    if (version > l->to) {
        l->from = lineage_base(l, base_before);
        l->to = version;
    } else if (version >= l->from) { /* The reply to a later change came first. */
        l->from = MIN(l->from, base_before);
    } else if (base_before > l->earlier_to) {
        l->earlier_from = base_before;
        l->earlier_to = version;
    } else {
        l->earlier_to = MAX(l->earlier_to, version);
    }
    if (l->from <= l->earlier_to)
        l->from = MIN(l->from, l->earlier_from);
}
