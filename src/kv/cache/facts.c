#include "kv/cache/facts.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"
struct bytes kv_read_facts(const struct kv *k) { return BYTES_EMPTY; }
void kv_report_changes(struct kv *k, bool on) {}
struct change_facts kv_change_facts(const struct kv *k) { return (struct change_facts){0}; }
