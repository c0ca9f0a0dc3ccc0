#include "ctrl/status/small_disks.h"

#include <stdlib.h>

#include "base/capacity.h"
#include "ctrl/growth/input.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/status/phrase.h"
#include "ctrl/status/roster.h"

/* The disks of one machine together. */
struct machine_space {
    uint64_t node;         /* Its first node. */
    uint64_t bytes;        /* The data that its disks can hold. Other programs' files and the reserve do not count. */
    uint64_t active_bytes; /* The part of `bytes` on disks that are no spares. */
    bool is_used;          /* It has such a disk. That disk may be full of other files, so `active_bytes` may be 0. */
};

struct spaces {
    struct machine_space *all; /* The largest first. */
    unsigned n, copies;
};

static int larger_first(const void *a, const void *b)
{
    const struct machine_space *x = a, *y = b;
    return x->bytes != y->bytes ? (x->bytes < y->bytes) - (x->bytes > y->bytes)
                                : (x->node > y->node) - (x->node < y->node);
}

/* Sums the disks of each machine that holds files, or that may get some. Returns false if a report is missing. The
 * caller frees `all` in each case. */
static bool measure(const struct fleet *f, const struct layout *l, struct spaces *ret_s)
{
    *ret_s = (struct spaces){.all = mem_zalloc(l->n_disks * sizeof(*ret_s->all)), .copies = l->copies};
    ARRAY_FOR_EACH(const struct layout_disk, d, l->disks, l->n_disks) {
        const struct plan_node *n = plan_node(f->plan, d->node);
        struct machine_space *m = &ret_s->all[d->machine];
        if (d->use != USE_ALL && d->use != USE_SPARE)
            continue;
        if (!n || !n->report.disk_total)
            return false;
        m->node = m->node ? m->node : d->node;
        m->bytes += d->size_bytes;
        if (d->n_groups || (d->use == USE_ALL && f->growth->mode != GROWTH_OFF)) {
            m->active_bytes += d->size_bytes;
            m->is_used = true;
        }
    }
    for (unsigned i = 0; i < l->n_disks; i++)
        if (ret_s->all[i].node)
            ret_s->all[ret_s->n++] = ret_s->all[i];
    for (unsigned i = 0; !l->copies && i < l->n_groups; i++)
        ret_s->copies = MAX(ret_s->copies, l->groups[i].n);
    if (ret_s->n)
        qsort(ret_s->all, ret_s->n, sizeof(*ret_s->all), larger_first);
    return true;
}

/* Returns the most data that fits with all its copies. A cluster with too few machines has one copy on each. */
static uint64_t fitting_bytes(const struct spaces *s)
{
    uint64_t *sizes = mem_alloc(s->n * sizeof(*sizes));
    unsigned n = 0;
    ARRAY_FOR_EACH(const struct machine_space, m, s->all, s->n)
        if (m->is_used)
            sizes[n++] = m->active_bytes;
    uint64_t bytes = n && s->copies ? capacity_bytes(sizes, n, MIN(n, s->copies)) : 0;
    mem_free(sizes);
    return bytes;
}

/* Returns the index of the first small machine; all later ones are small, too. For each of them, the median of the
 * other machines is at the same index. Of two medians the larger counts. */
static unsigned first_small(const struct spaces *s)
{
    unsigned i = s->n;
    while (i > 1 && s->all[i - 1].bytes < s->all[(s->n - 2) / 2].bytes / 2)
        i--;
    return i;
}

static json_t *warning_json(const struct status *status, const struct fleet *f, const struct spaces *s)
{
    struct buf text = {0};
    json_t *addrs = json_array();
    const uint64_t bytes = fitting_bytes(s);
    for (const struct machine_space *m = s->all + first_small(s); m < s->all + s->n; m++) {
        struct bytes addr = bytes_str(fleet_addr(f, m->node));
        json_add(addrs, json_text(addr));
        roster_print_name(status, addr, &text);
        buf_printf(&text, " has space for only %s, much less than other machines%s. ", phrase_bytes(m->bytes).text,
                   m->is_used ? "" : ", so as a spare it can replace only a machine that holds less");
    }
    buf_printf(&text, "At most %s of data fits with all its copies, even if df shows more. See rgkv-planning(7)",
               phrase_bytes(bytes).text);
    json_t *o = json_pack("{s:o, s:o, s:o}", "text", json_text(buf_bytes(&text)), "addrs", addrs, "capacity_bytes",
                          json_count(bytes));
    buf_release(&text);
    return o;
}

json_t *small_disks_json(const struct status *s)
{
    struct layout l;
    struct spaces spaces;
    if (!s->plan || !s->view->n_groups)
        return json_null();
    const struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    growth_build_layout(&f, &l);
    bool warns = measure(&f, &l, &spaces) && first_small(&spaces) < spaces.n;
    json_t *o = warns ? warning_json(s, &f, &spaces) : json_null();
    mem_free(spaces.all);
    layout_release(&l);
    return o;
}
