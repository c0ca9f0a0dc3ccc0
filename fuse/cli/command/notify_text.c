#include "fuse/cli/command/notify_text.h"

#include <stdio.h>

#include "base/quote.h"
#include "ctrl/status/status_json.h"
#include "ctrl/text/overview.h"
#include "ctrl/text/prose.h"

/* A sum does not depend on the order of the items. */
static void count(struct notice *n, struct bytes kind, struct bytes subject)
{
    n->fingerprint += hash64_seeded(subject, hash64(kind)) << 32;
}

static void count_warning(struct notice *n, const json_t *w)
{
    uint64_t sum = n->fingerprint + hash64_seeded(json_get_text(w, "subject"), hash64(json_get_text(w, "kind")));
    n->fingerprint = n->fingerprint >> 32 << 32 | (uint32_t)sum;
}

static void count_problems(struct notice *n, const json_t *problems)
{
    for (size_t i = 0; i < json_array_size(problems); i++) {
        const json_t *p = json_array_get(problems, i);
        if (!bytes_eq(json_get_text(p, "state"), bytes_str(cluster_state_word(CLUSTER_SOUND))))
            count(n, json_get_text(p, "kind"), json_get_text(p, "machine"));
    }
}

static bool has_only_new_leader(const struct problems *list)
{
    ARRAY_FOR_EACH(const struct problem, p, list->all, list->n)
        if (p->kind != PROBLEM_NEW_LEADER && problem_state(p->kind) != CLUSTER_SOUND)
            return false;
    return problem_find(list, PROBLEM_NEW_LEADER) != NULL;
}

static bool has_text(const struct problems *list, struct bytes text)
{
    ARRAY_FOR_EACH(const struct problem, p, list->all, list->n)
        if (bytes_eq(buf_bytes(&p->text), text))
            return true;
    return false;
}

/* Counts all warnings, and lists them in `details`. A warning that is also among the `printed` problems is not listed,
 * because `details` already has its text, with advice. */
static void add_warnings(struct notice *n, const json_t *warnings, const struct problems *printed, struct buf *details)
{
    size_t total = json_array_size(warnings);
    for (size_t i = 0; i < total; i++) {
        const json_t *w = json_array_get(warnings, i);
        count_warning(n, w);
        if (has_text(printed, json_get_text(w, "text")))
            continue;
        buf_printf(details, "%s- ", details->len ? "" : "\nneeds attention\n");
        quote_text(details, json_get_text(w, "text"));
        buf_put_u8(details, '\n');
    }
    if (total)
        buf_printf(&n->summary, " (%zu warning%s)", total, total == 1 ? "" : "s");
}

/* The summary of a sound cluster names only a full directory, but a mail's subject must name any warning. */
static void print_summary(const char *word, const json_t *state, const struct problems *list, struct buf *out)
{
    const json_t *first = json_array_get(json_object_get(state, "warnings"), 0);
    if (first && problems_state(list) == CLUSTER_SOUND && !problem_find(list, PROBLEM_VOLUME_FULL)) {
        buf_printf(out, "%s: ", word);
        quote_text(out, json_get_text(first, "text"));
    } else {
        quote_text(out, json_get_text(state, "summary"));
    }
}

/* Gives `s` the addresses and host names of the nodes in a status as JSON. The caller frees s->machines. */
static void read_hosts(struct bytes text, struct status *s)
{
    json_t *status = json_parse(text), *nodes = json_object_get(status, "nodes"), *node;
    size_t i;
    s->machines = mem_zalloc(json_array_size(nodes) * sizeof(*s->machines));
    json_array_foreach(nodes, i, node) {
        struct status_machine *m = &s->machines[s->n_machines++];
        (void)snprintf(m->addr, sizeof m->addr, "%s", json_get_string(node, "addr"));
        if (quote_is_safe(json_get_text(node, "host")))
            (void)snprintf(m->called_host, sizeof m->called_host, "%s", json_get_string(node, "host"));
    }
    json_decref(status);
}

/* Appends the problems as `rgkvfs status` words them, below one heading in each state. */
static void add_problems(const struct status *s, struct buf *details)
{
    struct buf page = {0};
    status_print_head(s, false, &page);
    struct bytes rest = buf_bytes(&page);
    (void)bytes_take_field(&rest, '\n'); /* Skip the summary line. */
    if (s->problems.n && problems_state(&s->problems) == CLUSTER_SOUND)
        buf_printf(details, "\nneeds attention\n");
    buf_put(details, rest);
    buf_release(&page);
}

static void add_state(struct notice *n, const json_t *state, struct bytes status, struct buf *details)
{
    struct status s = {0};
    struct buf summary = {0};
    problems_from_json(state, &s.problems);
    read_hosts(status, &s);
    n->state = cluster_state_word(problems_state(&s.problems));
    n->is_premature = has_only_new_leader(&s.problems);
    n->may_name_hosts = s.problems.n && !problem_find(&s.problems, PROBLEM_OTHER_OUTAGE);
    print_summary(n->state, state, &s.problems, &summary);
    prose_add_hosts(&s, buf_bytes(&summary), &n->summary);
    count_problems(n, json_object_get(state, "problems"));
    add_problems(&s, details);
    add_warnings(n, json_object_get(state, "warnings"), &s.problems, details);
    buf_release(&summary);
    problems_release(&s.problems);
    mem_free(s.machines);
}

static void add_reason(struct notice *n, struct bytes output)
{
    static const char prefix[] = "rgkvfs: ";
    struct bytes line = bytes_take_word(&output, "\n");
    if (bytes_starts(line, bytes_str(prefix)))
        line = bytes_from(line, strlen(prefix));
    n->state = "unknown";
    buf_printf(&n->summary, "%s: ", n->state);
    quote_text(&n->summary, line.len ? line : bytes_str("rgkvfs check has failed"));
}

void notice_init(struct notice *n, struct bytes output, struct bytes status, bool has_mount, const char *mount)
{
    struct buf details = {0};
    json_t *state = json_parse(output);
    *n = (struct notice){0};
    if (state && !has_mount) {
        buf_printf(&n->summary, "down: ");
        quote_name(&n->summary, bytes_str(mount));
        buf_printf(&n->summary, " is not mounted; the cluster is ");
        count(n, bytes_str("unmounted"), BYTES_EMPTY);
    }
    if (state)
        add_state(n, state, status, &details);
    else
        add_reason(n, output);
    if (state && !has_mount)
        n->state = cluster_state_word(CLUSTER_DOWN);
    count(n, bytes_str("state"), bytes_str(n->state));
    n->fingerprint = MAX(n->fingerprint, NOTICE_UNSENT + 1);
    buf_put(&n->text, buf_bytes(&n->summary));
    buf_put_u8(&n->text, '\n');
    buf_put(&n->text, buf_bytes(&details));
    buf_release(&details);
    json_decref(state);
}

void notice_release(struct notice *n)
{
    buf_release(&n->summary);
    buf_release(&n->text);
}
