/* rgkvfs verify and rgkvfs repair. Each writes to .ctrl/verify, and waits for the outcome. */
#include <inttypes.h>
#include <stdio.h>

#include "ctrl/verify/verify_text.h"
#include "fuse/cli/command/files.h"
#include "fuse/cli/frame/progress_bar.h"
#include "fuse/cli/command/table.h"

#define FILE_NAME "verify"
#define WAITS "its repair waits" /* Occurs in the text of each repair that waits. */
#define SILENT_POLLS 25u         /* A repair that can begin has begun after this many polls. */

struct wait {
    struct buf text;
    struct progress_bar bar;
    unsigned silent_polls;
};

static bool has_repair(struct bytes state, const char *value) { return reply_line(state, "repair", value).len; }

/* Prints the sentence of each line that has the field `name`, if the sentence contains `part`. */
static void print_findings(struct bytes state, const char *name, const char *part)
{
    for (struct bytes line; (line = reply_take_line(&state, name, NULL)).len;)
        if (strstr(reply_field(line, "why").text, part))
            puts(reply_field(line, "why").text);
    fflush(stdout);
}

/* Returns true if any member is faulty. */
static bool print_hopeless(struct bytes state)
{
    if (has_repair(state, "impossible"))
        puts("A group without a quorum of healthy members cannot be repaired: see rgkv-damage(7).");
    if (has_repair(state, "risky"))
        puts("Nothing is deleted. Free some space or connect a spare: see rgkvfs status.\n"
             "rgkvfs repair --force " REPAIR_RISK ".");
    if (has_repair(state, "recount"))
        puts("A shard with wrong usage counters must be recounted: see \"Wrong usage counters\" in rgkv-verify(7).");
    return has_repair(state, NULL);
}

/* Waits while `goes_on` is true, and returns the exit code of `report`. */
static int await(const char *mount, bool (*goes_on)(void *, struct bytes, int), int (*report)(struct bytes state))
{
    struct wait w = {0};
    int number = reply_await(mount, FILE_NAME, goes_on, &w, &w.text);
    progress_bar_clear(&w.bar);
    if (number)
        command_complain(mount, FILE_NAME, number);
    int code = number ? COMMAND_DOWN : report(buf_bytes(&w.text));
    buf_release(&w.text);
    return code;
}

/* ---- verify ---- */

static bool run_goes_on(void *arg, struct bytes state, int number)
{
    char title[64];
    struct progress p = progress_in(state);
    if (!bytes_starts(state, bytes_str("running")))
        return false;
    snprintf(title, sizeof(title), "%" PRIu64 " of %" PRIu64 " shards are verified", reply_number(state, "done_shards"),
             reply_number(state, "total_shards"));
    progress_bar_draw(&((struct wait *)arg)->bar, title, &p);
    return true;
}

static int report_run(struct bytes state)
{
    print_findings(state, "why", "");
    if (has_repair(state, "possible"))
        puts("To rebuild the faulty members from the sound ones: rgkvfs repair");
    if (print_hopeless(state))
        return COMMAND_REFUSED;
    if (reply_has(state, "result", "differ")) {
        if (!reply_line(state, "rows", NULL).len)
            puts("faulty members were found, and have been replaced; rgkvfs status names their machines");
        return COMMAND_REFUSED;
    }
    if (reply_has(state, "result", "agree")) {
        printf("all replicas of %" PRIu64 " shards agree, and their checksums are right\n",
               reply_number(state, "total_shards"));
        return COMMAND_OK;
    }
    puts(reply_has(state, "result", "stopped") ? "the verification was stopped" : "the verification is incomplete");
    return COMMAND_DOWN;
}

/* The rate is parsed here too, so that a mistake gets the exit code of a wrong usage. */
static int start(const struct invocation *in)
{
    struct buf line = {0}, why = {0};
    struct verify_command unused;
    int code = COMMAND_WRONG;
    buf_printf(&line, "start");
    for (int i = 0; i < in->n_words; i++)
        buf_printf(&line, "%s%s", i ? "" : " ", in->words[i]);
    if (verify_parse(buf_bytes(&line), &unused, &why))
        fprintf(stderr, "rgkvfs: %s\n", buf_string(&why));
    else
        code = command_write_file(in->mount, FILE_NAME, (char *[]){buf_string(&line)}, 1) ? COMMAND_DOWN : COMMAND_OK;
    buf_release(&line);
    buf_release(&why);
    return code;
}

/* Returns the exit code: `code` if no file is damaged, or COMMAND_DOWN if a `required` list cannot be read. */
static int report_damaged_files(const char *mount, int code, bool required)
{
    struct buf list = {0};
    int number = reply_read(mount, "damaged", &list);
    if (number && required) {
        command_complain(mount, "damaged", number);
        code = code ? code : COMMAND_DOWN;
    } else if (!number && list.len) {
        printf("These files have data that is damaged on all members that answer; "
               "see \"Files are damaged\" in rgkv-damage(7):\n%s",
               buf_string(&list));
        code = COMMAND_REFUSED;
    }
    buf_release(&list);
    return code;
}

int command_verify(const struct invocation *in)
{
    int code = start(in);
    return code ? code : report_damaged_files(in->mount, await(in->mount, run_goes_on, report_run), true);
}

/* ---- repair ---- */

static bool repair_goes_on(void *arg, struct bytes state, int number)
{
    struct wait *w = arg;
    if (!has_repair(state, "running"))
        return false;
    if (reply_line(state, "step", "verifies").len) {
        progress_bar_draw(&w->bar, "the other members are verified first", NULL);
    } else if (!memmem(state.data, state.len, WAITS, strlen(WAITS))) {
        progress_bar_draw(&w->bar, "a new member copies the data; rgkvfs status shows how far it is", NULL);
    } else if (++w->silent_polls == SILENT_POLLS) {
        progress_bar_clear(&w->bar);
        print_findings(state, "repair", WAITS);
        puts("rgkvfs status names the unreachable machines or bad blocks. "
             "The repair goes on without this command, too.");
        fflush(stdout);
    }
    return true;
}

static int report_repair(struct bytes state)
{
    print_findings(state, "cause", "");
    if (print_hopeless(state))
        return COMMAND_REFUSED;
    puts("each faulty member has been replaced by a copy of the healthy ones");
    return COMMAND_OK;
}

/* True while a node has reported damage that the controller has not recorded. A repair would miss that damage. */
static bool recording_goes_on(void *, struct bytes state, int) { return reply_line(state, "reported", NULL).len; }

int command_repair(const struct invocation *in)
{
    struct buf text = {0};
    int code = COMMAND_OK, number = reply_await(in->mount, FILE_NAME, recording_goes_on, NULL, &text);
    if (number) {
        command_complain(in->mount, FILE_NAME, number);
        buf_release(&text);
        return COMMAND_DOWN;
    }
    struct bytes state = buf_bytes(&text);
    bool force = in->given & ARG_FORCE;
    if (!force && has_repair(state, "risky") && !has_repair(state, "possible")) {
        code = await(in->mount, repair_goes_on, report_repair);
    } else if (has_repair(state, NULL)) {
        print_findings(state, "repair", "");
        code = command_write_file(in->mount, FILE_NAME, (char *[]){force ? "repair force" : "repair"}, 1);
        code = code ? code : await(in->mount, repair_goes_on, report_repair);
    } else {
        puts("no member needs a repair; rgkvfs verify looks for faulty ones");
        code = report_damaged_files(in->mount, code, false);
    }
    buf_release(&text);
    return code;
}
