/* A sound cluster's overview has a limited number of lines. The state, the machines, the room and the backup always
 * appear. The running work comes next, and the notices get the remaining lines. Any other state has no limit. */
#include "ctrl/text/overview.h"

#include <limits.h>

#include "ctrl/plan/plan_progress.h"
#include "ctrl/status/backups.h"
#include "ctrl/status/fleet_advice.h"
#include "ctrl/status/judge_growth.h"
#include "ctrl/status/moves.h"
#include "ctrl/status/room.h"
#include "ctrl/status/roster.h"
#include "ctrl/status/verification.h"
#include "ctrl/text/prose.h"
#include "ctrl/text/text.h"

#define PROBLEM_INDENT 2u
#define LABEL_COLUMNS 8u
#define VERBOSE "rgkvfs status --verbose"

static unsigned count_lines(const struct buf *text)
{
    unsigned n = 0;
    for (size_t i = 0; i < text->len; i++)
        n += text->data[i] == '\n';
    return n;
}

/* ---- problems ---- */

enum depth { DEPTH_NONE, DEPTH_TEXT, DEPTH_REMEDY };

static bool is_about_addresses(enum problem_kind kind)
{
    return kind == PROBLEM_NEW_ADDRESS || kind == PROBLEM_MOVED || kind == PROBLEM_CLONED;
}

/* Takes sentences of the problem, and appends them with host names. */
static void put_named(const struct status *s, const struct problem *p, struct buf *sentences, struct buf *out)
{
    if (is_about_addresses(p->kind))
        buf_put(out, buf_bytes(sentences));
    else
        prose_name_hosts(s, buf_bytes(sentences), out);
    buf_release(sentences);
}

static void word_problem(const struct status *s, const struct problem *p, struct buf *text, struct buf *advice)
{
    struct buf plain = {0};
    const char *host = is_about_addresses(p->kind) ? roster_host_at(s, bytes_str(p->machine)) : "";
    buf_printf(text, "- %s%s", host, *host ? ": " : "");
    buf_put(&plain, buf_bytes(&p->text));
    put_named(s, p, &plain, text);
    problem_print_intro(p, &plain);
    put_named(s, p, &plain, advice);
}

static void print_steps(const struct status *s, const struct problem *p, struct buf *out)
{
    for (unsigned i = 0; i < p->n_remedies; i++) {
        struct buf plain = {0}, line = {0};
        buf_printf(&line, "  %u. ", i + 1);
        remedy_print(&p->remedies[i], &plain);
        put_named(s, p, &plain, &line);
        prose_wrap(buf_bytes(&line), PROBLEM_INDENT, out);
        remedy_print_commands(&p->remedies[i], COMMAND_INDENT, out);
        buf_release(&line);
    }
}

/* Commands keep their addresses, because not every command takes a host name. */
static void print_problem(const struct status *s, const struct problem *p, enum depth depth, struct buf *out)
{
    if (depth == DEPTH_NONE)
        return;
    struct buf text = {0}, advice = {0};
    word_problem(s, p, &text, &advice);
    bool has_advice = depth == DEPTH_REMEDY && advice.len;
    bool text_leads_to_commands = !advice.len && p->n_remedies == 1 && p->remedies[0].command.len;
    buf_printf(&text, "%s", has_advice ? ". " : text_leads_to_commands ? ":" : "");
    if (has_advice && text.len + advice.len > PROSE_COLUMNS) {
        prose_wrap(buf_bytes(&text), PROBLEM_INDENT, out);
        buf_set(&text, bytes_str("  "));
    }
    if (has_advice)
        buf_put(&text, buf_bytes(&advice));
    prose_wrap(buf_bytes(&text), PROBLEM_INDENT, out);
    if (p->n_remedies == 1 && (has_advice || text_leads_to_commands))
        remedy_print_commands(p->remedies, COMMAND_INDENT, out);
    else if (p->n_remedies > 1 && depth == DEPTH_REMEDY)
        print_steps(s, p, out);
    buf_release(&text);
    buf_release(&advice);
}

static void print_head(const struct status *s, struct buf *out)
{
    problems_print_summary(&s->problems, out);
    buf_printf(out, problems_state(&s->problems) == CLUSTER_SOUND ? "\n" : "\n\nneeds attention\n");
    ARRAY_FOR_EACH(const struct problem, p, s->problems.all, s->problems.n)
        print_problem(s, p, DEPTH_REMEDY, out);
}

void status_print_head(const struct status *s, bool verbose, struct buf *out)
{
    if (verbose)
        ctrl_print_problems(&s->problems, out);
    else
        print_head(s, out);
}

/* ---- notices that do not all fit ---- */

static unsigned problem_lines(const struct status *s, const struct problem *p, enum depth depth)
{
    struct buf text = {0};
    print_problem(s, p, depth, &text);
    unsigned lines = count_lines(&text);
    buf_release(&text);
    return lines;
}

/* The first notice of each kind has priority, so that a dozen full volumes do not hide a failing disk. */
static void choose_depths(const struct status *s, unsigned lines, enum depth *depths)
{
    static const struct pass {
        bool is_first_of_kind;
        enum depth depth;
    } passes[] = {{true, DEPTH_TEXT}, {true, DEPTH_REMEDY}, {false, DEPTH_TEXT}, {false, DEPTH_REMEDY}};
    for (const struct pass *pass = passes; pass < passes + ARRAY_LEN(passes); pass++)
        for (unsigned i = 0; lines && i < s->problems.n; i++) {
            const struct problem *p = &s->problems.all[i];
            if (pass->is_first_of_kind != (p == problem_find(&s->problems, p->kind)))
                continue;
            unsigned added = problem_lines(s, p, pass->depth) - problem_lines(s, p, depths[i]);
            if (added <= lines) {
                lines -= added;
                depths[i] = pass->depth;
            }
        }
}

/* Appends the state, notices of at most `lines` lines, and a line that says what is missing. */
static void print_some_notices(const struct status *s, unsigned lines, struct buf *out)
{
    enum depth *depths = mem_zalloc(s->problems.n * sizeof(*depths));
    unsigned omitted = 0;
    choose_depths(s, lines, depths);
    problems_print_summary(&s->problems, out);
    buf_put_u8(out, '\n');
    for (unsigned i = 0; i < s->problems.n; i++) {
        print_problem(s, &s->problems.all[i], depths[i], out);
        omitted += depths[i] == DEPTH_NONE;
    }
    if (omitted)
        buf_printf(out, "- %u %snotice%s, and what to do: " VERBOSE "\n", omitted,
                   omitted < s->problems.n ? "more " : "", omitted == 1 ? "" : "s");
    else
        buf_printf(out, "- what to do about each notice: " VERBOSE "\n");
    mem_free(depths);
}

/* ---- the lines with a label ---- */

/* Takes lines, and appends them with host names and line breaks until `out` would exceed `lines_max`. */
static void print_labelled(const struct status *s, struct buf *lines, unsigned lines_max, struct buf *out)
{
    struct buf named = {0};
    for (struct bytes rest = buf_bytes(lines); rest.len; buf_clear(&named)) {
        size_t before = out->len;
        prose_name_hosts(s, bytes_take_field(&rest, '\n'), &named);
        prose_wrap(buf_bytes(&named), LABEL_COLUMNS, out);
        if (count_lines(out) > lines_max) {
            out->len = before;
            break;
        }
    }
    buf_release(&named);
    buf_release(lines);
}

static void print_release(const struct status *s, struct buf *out)
{
    const char *release = NULL;
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines) {
        if (m->up && release && strcmp(release, m->report->version) != 0) {
            buf_printf(out, "   mixed releases");
            return;
        }
        if (m->up)
            release = m->report->version;
    }
    if (release)
        buf_printf(out, "   release %s", release);
}

/* Prints how many machines the weakest group can lose. The number is unknown while a group has no leader. */
static void print_tolerance(const struct status *s, struct buf *out)
{
    unsigned least = UINT_MAX;
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups) {
        if (g->group.gid && !g->shards)
            continue;
        if (!g->voters)
            return;
        least = MIN(least, g->spare);
    }
    buf_printf(out, "   can lose %u machine%s", least, least == 1 ? "" : "s");
}

/* Installers read the word after "cluster", and users grep for the backup's line, which therefore stays whole. */
static void print_cluster(const struct status *s, struct buf *out)
{
    struct buf lines = {0};
    buf_printf(&lines, "cluster %016lx", s->view->cluster);
    print_release(s, &lines);
    buf_printf(&lines, "   growth %s", growth_mode_word(status_growth_mode(s)));
    print_tolerance(s, &lines);
    buf_put_u8(&lines, '\n');
    (s->outlook.is_known ? room_print_capacity : room_print_least_free)(s, &lines);
    print_labelled(s, &lines, UINT_MAX, out);
    backups_print_line(s, out);
}

static void print_moves(const struct status *s, struct buf *out)
{
    struct progress progress;
    if (!s->shards_moving)
        return;
    buf_printf(out, "moving  %u shard%s", s->shards_moving, s->shards_moving == 1 ? "" : "s");
    if (plan_progress_of_moves(s->plan, &progress)) {
        buf_printf(out, ": ");
        progress_print(&progress, out);
    }
    buf_put_u8(out, '\n');
}

static void print_work_and_risks(const struct status *s, bool has_local_locks, unsigned lines_max, struct buf *out)
{
    struct buf lines = {0};
    moves_print_slowed(s, &lines);
    room_print_work(s, &lines);
    verification_print_work(s, &lines);
    print_moves(s, &lines);
    if (s->outlook.after_loss.verdict == DRAIN_LACKS_ROOM)
        room_print_loss(s, &lines);
    if (has_local_locks)
        buf_printf(&lines, "locks   the locks of some mounts do not hold across machines\n");
    print_labelled(s, &lines, lines_max, out);
}

/* ---- the whole ---- */

static void print_body(const struct status *s, bool has_local_locks, unsigned lines_max, struct buf *body)
{
    roster_print_overview(s, PROSE_COLUMNS, body);
    buf_put_u8(body, '\n');
    print_cluster(s, body);
    print_work_and_risks(s, has_local_locks, lines_max - 1, body);
    buf_printf(body, "more    groups, mounts and events: " VERBOSE " (.ctrl/details)\n");
}

static unsigned lines_allowed(const struct status *s)
{
    if (problems_state(&s->problems) != CLUSTER_SOUND)
        return UINT_MAX;
    return OVERVIEW_LINES_MAX + MAX(s->n_machines, OVERVIEW_MACHINES) - OVERVIEW_MACHINES;
}

void overview_print(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us, bool has_local_locks,
                    struct buf *out)
{
    struct status s;
    struct buf head = {0}, body = {0};
    status_init(&s, v, p, now_us);
    reword_silent_spares(&s);
    unsigned head_lines_min = s.problems.n ? 2 : 1; /* The state, and the number of notices. */
    unsigned body_lines_max = lines_allowed(&s) - head_lines_min;
    print_body(&s, has_local_locks, body_lines_max, &body);
    unsigned free_lines = body_lines_max - MIN(body_lines_max, count_lines(&body));
    print_head(&s, &head);
    if (count_lines(&head) <= head_lines_min + free_lines)
        buf_put(out, buf_bytes(&head));
    else
        print_some_notices(&s, free_lines, out);
    buf_put(out, buf_bytes(&body));
    buf_release(&head);
    buf_release(&body);
    status_release(&s);
}
