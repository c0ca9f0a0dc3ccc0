/* Each wait reads .ctrl/machines until a judge is content with it. */
#include "fuse/cli/command/machines.h"

#include <stdio.h>
#include <unistd.h>

#include "ctrl/machines/admin.h"
#include "fuse/cli/command/files.h"
#include "fuse/cli/command/growth_text.h"
#include "fuse/cli/command/machines_table.h"
#include "fuse/cli/frame/progress_bar.h"
#include "loop/clock.h"

#define LOG_GAP_US 10000000u /* Without a terminal, progress is printed so often. */
#define BLOCKED_US 10000000u /* An obstacle ends the wait if it lasts so long. */
#define ABSENT_US 60000000u  /* So does a node that does not report, or a controller that does not reply. */
#define FIGURES_US 10000000u /* A command waits so long for the reports that give the added room. */

static bool next_machine(struct bytes *text, struct bytes *ret_line)
{
    return (*ret_line = reply_take_line(text, "role", NULL)).len;
}

static bool is_named(struct bytes line, const char *name)
{
    return machine_has_name(reply_field(line, "machine").text, reply_field(line, "host").text, name);
}

/* ---- waiting ---- */

enum verdict { WAIT_RUNS, WAIT_DONE, WAIT_BLOCKED, WAIT_ABSENT, WAIT_DOWN };

struct wait {
    const char *mount, *name;
    enum verdict (*judge)(struct wait *w, struct bytes text); /* It sets the next two members. */
    struct buf sentence;
    struct progress progress;
    struct field node;   /* The id of the departing machine, once it is known. */
    bool is_kept_spare;  /* The arriving node runs with --spare. */
    uint64_t arrived_us; /* The time at which that node first had its role, or 0. */
    enum verdict verdict;
    uint64_t since_us; /* The time at which the verdict has changed last. */
    uint64_t read_us;  /* The time at which the last read has ended. */
    struct progress_bar bar;
    uint64_t logged_hash, logged_us;
};

static enum verdict judge_line(struct wait *w, struct bytes line)
{
    bool blocked = reply_has(line, "blocked", NULL);
    if (!blocked && !reply_has(line, "why", NULL))
        return WAIT_DONE;
    buf_printf(&w->sentence, "%s %s", reply_field(line, "machine").text,
               reply_field(line, blocked ? "blocked" : "why").text);
    w->progress = progress_in(line);
    return blocked ? WAIT_BLOCKED : WAIT_RUNS;
}

static void show(struct wait *w, uint64_t now_us)
{
    const struct progress *p = w->progress.total_bytes ? &w->progress : NULL;
    uint64_t hash = hash64(buf_bytes(&w->sentence));
    if (progress_bar_wanted()) {
        progress_bar_draw(&w->bar, buf_string(&w->sentence), p);
        return;
    }
    if (hash == w->logged_hash && (!p || now_us < w->logged_us + LOG_GAP_US))
        return;
    w->logged_hash = hash;
    w->logged_us = now_us;
    if (p) {
        buf_printf(&w->sentence, ": ");
        progress_print(p, &w->sentence);
    }
    printf("%s\n", buf_string(&w->sentence));
    fflush(stdout);
}

static enum verdict conclude(struct wait *w, struct bytes text)
{
    uint64_t may_fail = reply_number(text, "may_fail");
    if (reply_has(text, "may_fail", "unknown")) {
        buf_clear(&w->sentence);
        return WAIT_RUNS;
    }
    if (may_fail)
        buf_printf(&w->sentence, "%lu machine%s may fail.", may_fail, may_fail == 1 ? "" : "s");
    else
        buf_printf(&w->sentence, "No machine may fail: that takes three running voters that have caught up.");
    return WAIT_DONE;
}

static bool goes_on(void *arg, struct bytes text, int number)
{
    static const uint64_t limits_us[] = {
        [WAIT_RUNS] = UINT64_MAX, [WAIT_BLOCKED] = BLOCKED_US, [WAIT_ABSENT] = ABSENT_US, [WAIT_DOWN] = ABSENT_US};
    struct wait *w = arg;
    uint64_t now_us = clock_now_us();
    buf_clear(&w->sentence);
    w->progress = (struct progress){0};
    enum verdict v = number ? WAIT_DOWN : w->judge(w, text);
    if (number)
        buf_printf(&w->sentence, ".ctrl/machines cannot be read: %s", strerror(number));
    if (v == WAIT_DONE)
        v = conclude(w, text);
    if (v != w->verdict) /* A read that fails has waited since the one before. */
        w->since_us = v == WAIT_DOWN ? w->read_us : now_us;
    w->read_us = now_us;
    w->verdict = v;
    if (now_us - w->since_us >= limits_us[v])
        return false;
    if (w->sentence.len && v != WAIT_BLOCKED)
        show(w, now_us);
    return true;
}

static int await(struct wait *w)
{
    struct buf text = {0};
    w->read_us = clock_now_us();
    reply_await(w->mount, "machines", goes_on, w, &text);
    buf_release(&text);
    enum verdict v = w->verdict;
    progress_bar_clear(&w->bar);
    if (v == WAIT_DONE)
        printf("%s\n", buf_string(&w->sentence));
    else
        fprintf(stderr, "rgkvfs: %s. rgkvfs machines shows what is still pending\n", buf_string(&w->sentence));
    buf_release(&w->sentence);
    return v == WAIT_DONE ? COMMAND_OK : v == WAIT_DOWN ? COMMAND_DOWN : COMMAND_REFUSED;
}

/* ---- a machine arrives ---- */

static const char *role_sentence(struct bytes text, struct bytes line)
{
    if (reply_has(line, "role", "non-voter"))
        return "has a copy, and gets its vote when one more machine has connected";
    if (!reply_has(line, "role", "spare"))
        return "has a copy and a vote";
    return reply_has(text, "copies", "off") ? "is in no group: rgkvfs copies 3, replace or join can use it"
                                            : "is a spare";
}

static bool awaits_figures(struct wait *w, struct bytes text, struct bytes own)
{
    if (!w->arrived_us)
        w->arrived_us = w->read_us;
    return growth_text_lacks_figures(text, own) && w->read_us < w->arrived_us + FIGURES_US;
}

/* An earlier identity of the machine seems to run until its last report has expired. */
static enum verdict judge_arrival(struct wait *w, struct bytes text)
{
    struct bytes own = BYTES_EMPTY;
    unsigned running = 0;
    for (struct bytes line, rest = text; next_machine(&rest, &line);) {
        if (!is_named(line, w->name) || !reply_has(line, "state", "up"))
            continue;
        own = line;
        running++;
    }
    if (running != 1) {
        buf_printf(&w->sentence, "the node at %s has not reported to the controller yet", w->name);
        return WAIT_ABSENT;
    }
    if (reply_has(own, "role", "removed")) {
        buf_printf(&w->sentence, "%s was removed: rgkvfs connect --fresh gives it a new identity", w->name);
        return WAIT_BLOCKED;
    }
    bool has_share = growth_text_has_share(text, own);
    enum verdict v = has_share ? WAIT_DONE : judge_line(w, own);
    if (v != WAIT_DONE)
        return v;
    if (awaits_figures(w, text, own))
        return WAIT_RUNS;
    buf_printf(&w->sentence, "%s %s.\n", w->name,
               has_share ? "is a member, and gets its share of the files in the background" : role_sentence(text, own));
    growth_text_print_arrival(text, own, w->is_kept_spare, &w->sentence);
    return WAIT_DONE;
}

int command_await_machine(const char *mount, const char *addr, bool is_kept_spare)
{
    return await(&(struct wait){.mount = mount, .name = addr, .judge = judge_arrival, .is_kept_spare = is_kept_spare});
}

/* ---- a machine departs ---- */

static enum verdict judge_departure(struct wait *w, struct bytes text)
{
    for (struct bytes line, rest = text; !w->node.text[0] && next_machine(&rest, &line);)
        if (is_named(line, w->name) && reply_has(line, "role", "leaving"))
            w->node = reply_field(line, "node");
    struct bytes own = reply_line(text, "node", w->node.text);
    if (!own.len || reply_has(own, "role", "removed")) {
        buf_printf(&w->sentence, "%s is removed.\n", w->name);
        return WAIT_DONE;
    }
    if (!reply_has(own, "role", "leaving")) {
        buf_printf(&w->sentence, "%s stays, because another command has cancelled this one", w->name);
        return WAIT_BLOCKED;
    }
    struct bytes successor = reply_line(text, "node", reply_field(own, "successor").text);
    return judge_line(w, successor.len && !reply_has(own, "blocked", NULL) ? successor : own);
}

/* Writes the name of the command and its `n` operands. */
static int submit(const struct invocation *in, int n, const char *operands)
{
    char *words[4] = {(char *)in->name};
    if (in->n_words != n) {
        fprintf(stderr, "rgkvfs: write rgkvfs %s %s; a mount point after that needs a slash, as in ./kv\n", in->name,
                operands);
        return COMMAND_WRONG;
    }
    memcpy(words + 1, in->words, (size_t)n * sizeof(*words));
    words[n + 1] = "force";
    return command_write_file(in->mount, "machines", words, 1 + n + !!(in->given & ARG_FORCE));
}

static int depart(const struct invocation *in, int n, const char *operands)
{
    int code = submit(in, n, operands);
    return code ? code : await(&(struct wait){.mount = in->mount, .name = in->words[0], .judge = judge_departure});
}

int command_remove(const struct invocation *in) { return depart(in, 1, "HOST"); }
int command_replace(const struct invocation *in) { return depart(in, 2, "OLD NEW"); }

/* ---- the list and the policy ---- */

static int read_machines(const char *mount, struct buf *text)
{
    int number = reply_read(mount, "machines", text);
    if (number == EPERM)
        fprintf(stderr, "rgkvfs: this needs a key for all files\n");
    else if (number)
        command_complain(mount, "machines", number);
    return !number ? COMMAND_OK : number == EPERM ? COMMAND_REFUSED : COMMAND_DOWN;
}

int command_machines(const struct invocation *in)
{
    struct buf text = {0}, table = {0};
    int code = read_machines(in->mount, &text);
    bool is_for_people = !code && isatty(STDOUT_FILENO);
    if (is_for_people)
        machines_table_print(buf_bytes(&text), &table);
    fputs(buf_string(is_for_people ? &table : &text), stdout);
    buf_release(&text);
    buf_release(&table);
    return code;
}

/* A setting that has no line is off. */
static int print_setting(const struct invocation *in, const char *key)
{
    struct buf text = {0};
    int code = read_machines(in->mount, &text);
    if (!code)
        printf("%s\n", reply_has(buf_bytes(&text), key, NULL) ? reply_field(buf_bytes(&text), key).text : "off");
    buf_release(&text);
    return code;
}

static enum verdict judge_copies(struct wait *w, struct bytes text)
{
    uint64_t members = 0, wanted = reply_number(text, "copies");
    struct bytes busy = BYTES_EMPTY, blocked = BYTES_EMPTY;
    for (struct bytes line, rest = text; next_machine(&rest, &line);) {
        members += reply_has(line, "role", "voter") || reply_has(line, "role", "non-voter");
        if (reply_has(line, "why", NULL) && !reply_has(busy, "total_bytes", NULL))
            busy = line;
        if (reply_has(line, "blocked", NULL))
            blocked = line;
    }
    if (reply_has(text, "fewest_copies", NULL)) /* With growth, a group can have fewer members than the cluster. */
        members = MIN(members, reply_number(text, "fewest_copies"));
    if (blocked.len && reply_has(reply_line(text, "successor", reply_field(blocked, "node").text), "why", NULL))
        busy = blocked; /* Its predecessor would wait for ever. */
    if (busy.len || (blocked.len && members < wanted))
        return judge_line(w, busy.len ? busy : blocked);
    if (members < wanted)
        buf_printf(&w->sentence, "The cluster has %lu of %lu copies: connect more machines.\n", members, wanted);
    return WAIT_DONE;
}

int command_copies(const struct invocation *in)
{
    if (!in->n_words)
        return print_setting(in, "copies");
    int code = submit(in, 1, "3|5|off");
    return code ? code : await(&(struct wait){.mount = in->mount, .judge = judge_copies});
}

int command_heal(const struct invocation *in)
{
    return in->n_words ? submit(in, 1, "TIME|on|off") : print_setting(in, "heal");
}

int command_grow(const struct invocation *in)
{
    struct buf text = {0}, sentences = {0};
    if (!in->n_words)
        return print_setting(in, "grow");
    int code = submit(in, 1, "on|off");
    if (!code)
        code = read_machines(in->mount, &text);
    if (!code)
        growth_text_print_setting(buf_bytes(&text), &sentences);
    fputs(buf_string(&sentences), stdout);
    buf_release(&text);
    buf_release(&sentences);
    return code;
}
