#include "http/old_losses.h"

#include <inttypes.h>
#include <stdio.h>

#include "ctrl/status/outage_advice.h"

static bool has_line(struct bytes text, const char *start)
{
    while (text.len)
        if (bytes_starts(bytes_take_word(&text, "\n"), bytes_str(start)))
            return true;
    return false;
}

void old_losses_judge(struct status *s, struct bytes text)
{
    char line[ADDR_BYTES_MAX + 16];
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups) {
        snprintf(line, sizeof(line), "survives %" PRIu64 " down", g->group.gid);
        if (g->shards && has_line(text, line))
            remedy_add(problem_add(&s->problems, PROBLEM_GROUP_DOWN, NULL, "group %" PRIu64 " has no leader",
                                   g->group.gid),
                       REMEDY_INSPECT, NULL, "`rgkvfs status` says what to do.");
    }
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines) {
        snprintf(line, sizeof(line), "lost %s ", m->addr);
        if (has_line(text, line))
            advise_start(problem_add(&s->problems, PROBLEM_LOST, m->addr, "%s is silent", m->addr), m->addr);
    }
}
