#include "fuse/inode/lookup_failures.h"

static struct lookup_failure *slot_of(struct lookup_failures *f, int tid)
{
    return &f->slots[(unsigned)tid % LOOKUP_FAILURE_SLOTS];
}

void lookup_failures_add(struct lookup_failures *f, int tid, uint64_t parent, const char *name, enum rgkv_err err,
                         uint64_t now_us)
{
    struct lookup_failure *s = slot_of(f, tid);
    size_t size = strlen(name) + 1;
    *s = (struct lookup_failure){.tid = tid, .parent = parent, .err = err, .at_us = now_us};
    if (size <= sizeof s->name)
        memcpy(s->name, name, size);
}

enum rgkv_err lookup_failures_take(struct lookup_failures *f, int tid, uint64_t parent, const char *name,
                                   uint64_t now_us)
{
    struct lookup_failure *s = slot_of(f, tid);
    if (s->tid != tid || s->parent != parent || strcmp(s->name, name) != 0)
        return RGKV_OK;
    s->parent = 0;
    return now_us - s->at_us <= LOOKUP_FAILURE_US ? s->err : RGKV_OK;
}
