#include "ctrl/status/judge_old_copies.h"

#include <inttypes.h>

#include "ctrl/repair/old_copies.h"
#include "ctrl/status/fleet_advice.h"
#include "ctrl/status/judge.h"

/* Returns the reason for which the copy stays, or NULL if the cluster is about to delete it or has not judged it. */
static const char *reason_for(enum old_copy_verdict verdict)
{
    switch (verdict) {
    case OLD_COPY_IS_AHEAD:
        return "it has changes that the current copy lacks";
    case OLD_COPY_MAY_BE_AHEAD:
        return "it may have changes that the current copy lacks";
    case OLD_COPY_IS_SECOND:
        return "only one other copy exists";
    case OLD_COPY_HAS_BLOCKS:
        return "the current copy has damage";
    case OLD_COPY_NEEDS_AUDIT:
        return "the current copy is still being verified";
    case OLD_COPY_WAITS:
    case OLD_COPY_MAY_GO:
        break;
    }
    return NULL;
}

static void advise(const struct status *s, const struct old_copy_cursor *c, enum old_copy_verdict verdict,
                   struct problem *p)
{
    const struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    const uint64_t missing_bytes = old_copy_missing_bytes(&f, c);
    if (verdict == OLD_COPY_NEEDS_AUDIT) {
        remedy_add(p, REMEDY_WAIT, NULL, "After that the old copy is replaced automatically.");
        return;
    }
    if (missing_bytes) {
        remedy_add(p, REMEDY_FREE_SPACE, p->machine,
                   "Free %" PRIu64 " MiB, so that a new copy fits beside the old one.", (missing_bytes >> 20) + 1);
        advise_successor(s, c->node->report.node, p);
    }
    if (c->copy.gid && (verdict == OLD_COPY_IS_AHEAD || verdict == OLD_COPY_MAY_BE_AHEAD)) {
        struct remedy *look = remedy_add(p, REMEDY_INSPECT, p->machine, "To read the old copy, first export it.");
        look->is_inline = true;
        remedy_set_template(look, "rgkvfs recover --export DIRECTORY");
    }
    struct remedy *r =
        remedy_add(p, REMEDY_RUN, NULL, "If you need nothing from the old copy, delete it to free its space.");
    r->loses_data = true;
    remedy_put_words(r, "rgkvfs recover --discard");
    remedy_put_word(r, bytes_str(p->machine));
}

void judge_old_copies(struct status *s)
{
    const struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    for (struct old_copy_cursor c = {0}; old_copies_next(&f, &c);) {
        const enum old_copy_verdict verdict = old_copy_verdict(&f, &c);
        const uint64_t missing_bytes = old_copy_missing_bytes(&f, &c);
        const char *addr = c.node->report.addr;
        char name[32];
        if (!reason_for(verdict))
            continue;
        struct problem *p =
            problem_add(&s->problems, missing_bytes ? PROBLEM_OLD_COPY_NEEDS_SPACE : PROBLEM_OLD_COPY_KEPT, addr,
                        "%s keeps an old copy of %s, because %s%s", addr, ctrl_group_name(c.copy.gid, name),
                        reason_for(verdict), missing_bytes ? "; a new copy does not fit beside it" : "");
        advise(s, &c, verdict, p);
    }
}
