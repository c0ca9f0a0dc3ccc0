#include <stdarg.h>
#include <stdio.h>

#include "base/array.h"
#include "base/near_limit.h"
#include "ctrl/status/remedy.h"
#include "ctrl/status/status.h"

static const struct {
    const char *word;
    enum cluster_state state;
} kinds[PROBLEM_KIND_COUNT] = {
#define X(name, word, state) [PROBLEM_##name] = {word, CLUSTER_##state},
    PROBLEM_KINDS(X)
#undef X
};

const char *cluster_state_word(enum cluster_state state)
{
    static const char *const words[] = {
        [CLUSTER_SOUND] = "sound", [CLUSTER_DEGRADED] = "degraded", [CLUSTER_DOWN] = "down"};
    return words[state];
}

const char *problem_word(enum problem_kind kind) { return kinds[kind].word; }
enum cluster_state problem_state(enum problem_kind kind) { return kinds[kind].state; }

static bool comes_before(enum problem_kind a, enum problem_kind b)
{
    return problem_state(a) != problem_state(b) ? problem_state(a) > problem_state(b) : a < b;
}

struct problem *problem_add(struct problems *list, enum problem_kind kind, const char *machine, const char *format, ...)
{
    unsigned at = list->n;
    while (at && comes_before(kind, list->all[at - 1].kind))
        at--;
    list->all = array_insert(list->all, &list->n, sizeof(*list->all), at);
    struct problem *p = &list->all[at];
    *p = (struct problem){.kind = kind};
    snprintf(p->machine, sizeof(p->machine), "%s", machine ? machine : "");
    char text[PROBLEM_TEXT_BYTES_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    buf_put(&p->text, bytes_str(text));
    return p;
}

const struct problem *problem_find(const struct problems *list, enum problem_kind kind)
{
    for (unsigned i = 0; i < list->n; i++)
        if (list->all[i].kind == kind)
            return &list->all[i];
    return NULL;
}

bool problems_name(const struct problems *list, enum problem_kind kind, const char *machine)
{
    ARRAY_FOR_EACH(const struct problem, p, list->all, list->n)
        if (p->kind == kind && !strcmp(p->machine, machine))
            return true;
    return false;
}

enum cluster_state problems_state(const struct problems *list)
{
    return list->n ? problem_state(list->all[0].kind) : CLUSTER_SOUND;
}

bool problems_allow_service(const struct problems *list)
{
    return problems_state(list) != CLUSTER_DOWN && !problem_find(list, PROBLEM_WRITES_REFUSED);
}

static void print_sound(const struct problems *list, struct buf *out)
{
    const struct problem *rollback = problem_find(list, PROBLEM_ROLLBACK_UNFINISHED);
    unsigned full = 0;
    if (rollback) {
        buf_put(out, buf_bytes(&rollback->text));
        return;
    }
    for (unsigned i = 0; i < list->n; i++)
        if (list->all[i].kind == PROBLEM_VOLUME_FULL && !full++)
            buf_put(out, buf_bytes(&list->all[i].text));
    bool may_be_cut = full >= NEAR_LIMITS_MAX; /* A group lists its full directories first. */
    const struct problem *owner = problem_find(list, PROBLEM_OWNER_SILENT);
    if (!full && owner)
        buf_put(out, buf_bytes(&owner->text));
    else if (!full)
        buf_printf(out, "all files can be read and written");
    else if (full > 1)
        buf_printf(out, ", and so %s %s%u more", full == 2 ? "is" : "are", may_be_cut ? "at least " : "", full - 1);
}

void problems_print_summary(const struct problems *list, struct buf *out)
{
    unsigned faults = 0;
    while (faults < list->n && problem_state(list->all[faults].kind) != CLUSTER_SOUND)
        faults++;
    buf_printf(out, "%s: ", cluster_state_word(problems_state(list)));
    if (faults)
        buf_put(out, buf_bytes(&list->all[0].text));
    else
        print_sound(list, out);
    if (faults > 1)
        buf_printf(out, " (and %u more problem%s)", faults - 1, faults == 2 ? "" : "s");
}

void problem_release(struct problem *p)
{
    buf_release(&p->volume);
    buf_release(&p->text);
    problem_clear_advice(p);
}

void problems_release(struct problems *list)
{
    for (unsigned i = 0; i < list->n; i++)
        problem_release(&list->all[i]);
    mem_free(list->all);
    *list = (struct problems){0};
}

/* Two machines alone cannot tell which of them is at fault. */
void problem_explain_stutter(struct problem *p, const char *addr, const char *other)
{
    buf_printf(&p->text, "%s and %s often miss each other's replies, so one of them or their network is slow", addr,
               other);
    remedy_add(p, REMEDY_INSPECT, NULL, "Check the load, swap and network of both machines.");
}
