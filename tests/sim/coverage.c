#include "tests/sim/coverage.h"

#include <stdio.h>

#include "kv/txn/txn.h"

void coverage_received(struct coverage *c, const struct kv_request *q)
{
    ASSERT(q->op < COVERAGE_NUMBERS);
    c->ops[q->op] += kv_op_reads(q->op);
}

void coverage_applied(struct coverage *c, const struct kv_request *q, const struct kv_result *r)
{
    struct txn_line line;
    if (r->err || r->reply.err)
        return;
    c->ops[q->op]++;
    if (q->op != KV_TXN)
        return;
    for (struct txn t = txn_of(q->data); txn_next(&t.lines, &line);)
        c->verbs[line.verb]++;
}

/* A line has one or two names. */
static bool is_verb(unsigned verb)
{
    struct txn_line one = {.verb = verb, .number = 1, .key = bytes_str("a")}, two = one;
    two.key2 = bytes_str("b");
    return txn_line_check(&one) == RGKV_OK || txn_line_check(&two) == RGKV_OK;
}

bool coverage_is_complete(const struct coverage *c)
{
    bool complete = true;
    for (unsigned n = 0; n < COVERAGE_NUMBERS; n++) {
        if (kv_op_known(n) && !c->ops[n]) {
            printf("idle: operation %u of enum kv_op (%s) never ran; add it to a workload of tests/sim\n", n,
                   kv_op_name(n) ? kv_op_name(n) : "a leader's step");
            complete = false;
        }
        if (is_verb(n) && !c->verbs[n]) {
            printf("idle: verb %u of enum txn_verb never ran; add it to tests/sim/txns/verbs.c\n", n);
            complete = false;
        }
    }
    return complete;
}
