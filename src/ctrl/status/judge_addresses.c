#include "ctrl/status/judge_addresses.h"

#include "ctrl/plan/plan_addresses.h"
#include "ctrl/status/judge.h"

#define SETTLE_US (15ull * 1000000u) /* The probes of the old address, and the first heartbeats at the new one. */
#define SHOWN_US (3600ull * 1000000u)

void address_print_command(const char *addr, struct buf *out)
{
    buf_printf(out,
               "sed -i -E 's/--(listen|advertise)[ =]+[][:alnum:].:[-]+/--listen auto:%s/g' /etc/default/rgkvd && "
               "systemctl restart rgkvd",
               addr_port(addr));
}

static bool is_symptom(enum problem_kind kind)
{
    return kind == PROBLEM_LOST || kind == PROBLEM_CUT_OFF || kind == PROBLEM_ONE_WAY || kind == PROBLEM_SLOW ||
           kind == PROBLEM_PORT_CLOSED;
}

/* Returns the number of problems that were removed. */
static unsigned remove_symptoms(struct problems *list, const char *addr)
{
    unsigned before = list->n;
    list->n = 0;
    for (unsigned i = 0; i < before; i++) {
        struct problem p = list->all[i];
        if (!is_symptom(p.kind) || strcmp(p.machine, addr) != 0) {
            list->all[list->n++] = p;
            continue;
        }
        problem_release(&p);
    }
    return before - list->n;
}

/* The report has arrived, so the machine has another address. */
static void add_gone(struct status *s, const struct status_machine *m)
{
    remove_symptoms(&s->problems, m->addr);
    struct problem *p = problem_add(&s->problems, PROBLEM_NEW_ADDRESS, m->addr,
                                    "the address of %s has changed, but its node still uses the old one", m->addr);
    struct buf line = {0};
    address_print_command(m->addr, &line);
    struct remedy *r = remedy_add(p, REMEDY_RUN, m->addr, "Give the machine its old address again, or run this.");
    remedy_set_script(r, "%s", buf_string(&line));
    buf_release(&line);
}

/* A clone also announces a new address. Its original stays where it is, and goes on reporting. */
static void judge_change(struct status *s, const struct status_machine *m, const struct address_change *c)
{
    uint64_t age_us = s->now_us - c->announced_us;
    bool arrived = !strcmp(m->addr, c->to), left = !m->report || m->age_us >= age_us;
    bool settles = age_us < SETTLE_US && (arrived ? m->up : left);
    if (settles && remove_symptoms(&s->problems, c->from) + remove_symptoms(&s->problems, c->to)) {
        struct problem *p = problem_add(&s->problems, PROBLEM_NEW_ADDRESS, m->addr,
                                        "the address of %s has changed to %s", c->from, c->to);
        remedy_add(p, REMEDY_WAIT, NULL, "The other nodes follow it within seconds.");
    } else if (arrived && age_us < SHOWN_US) {
        problem_add(&s->problems, PROBLEM_MOVED, m->addr, "a machine changed its address to %s %s ago", c->to,
                    phrase_duration(age_us).text);
    }
}

void judge_addresses(struct status *s)
{
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines) {
        const struct address_change *change = plan_address_change(s->plan, m->node);
        if (m->up && ctrl_report_metric(m->report, 0, CTRL_METRIC_ADDRESS_GONE))
            add_gone(s, m);
        else if (change)
            judge_change(s, m, change);
    }
}
