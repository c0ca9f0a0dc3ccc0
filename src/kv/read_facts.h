/* The facts of a read (cache/facts.h). */
#ifndef RGKV_KV_READ_FACTS_H
#define RGKV_KV_READ_FACTS_H

#include "kv/cross/cross.h"

/* Like read_execute and op_redirect_if_moved. If the request has `lease`, the recorder gets its facts. */
enum rgkv_err read_with_facts(struct op *o, struct buf *out, struct kv_reply *r);

#endif
