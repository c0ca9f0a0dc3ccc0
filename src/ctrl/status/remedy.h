/* What to do about a problem, as data. Every output derives its advice from these remedies. Pure.
 *
 * A problem lists its remedies in order, the safest first. The administrator takes the next one only if the previous
 * one is impossible or has not helped. Each problem that is not a notice has at least one. */
#ifndef RGKV_CTRL_STATUS_REMEDY_H
#define RGKV_CTRL_STATUS_REMEDY_H

#include "base/json.h"
#include "ctrl/status/status.h"

/* Programs read the words, so these never change. rgkv-status(7) explains them. */
#define REMEDY_ACTIONS(X)                                                                                              \
    X(WAIT, "wait")                                                                                                    \
    X(RUN, "run")                                                                                                      \
    X(START_NODE, "start_node")                                                                                        \
    X(ADD_MACHINE, "add_machine")                                                                                      \
    X(RESET_NODE, "reset_node")                                                                                        \
    X(GIVE_UP_NODE, "give_up_node")                                                                                    \
    X(FREE_SPACE, "free_space")                                                                                        \
    X(FIX_NETWORK, "fix_network")                                                                                      \
    X(RESTORE_FILES, "restore_files")                                                                                  \
    X(RESTORE_BACKUP, "restore_backup")                                                                                \
    X(INSPECT, "inspect")

enum remedy_action {
#define X(name, word) REMEDY_##name,
    REMEDY_ACTIONS(X)
#undef X
};

struct remedy {
    enum remedy_action action;
    char machine[ADDR_BYTES_MAX]; /* Where to act. "": on any machine. */
    bool loses_data;
    /* The command is cited within the sentence. Scripts run the indented lines of `status` and the JSON's "commands",
     * so an alternative, or a command that gives up copies without asking, must stay out of both. */
    bool is_inline;
    struct buf text;    /* Whole sentences. Empty: the command follows the problem's text directly. */
    struct buf command; /* Shell lines without the last newline, or nothing. They may have placeholders. */
    struct buf argv;    /* NUL-ended words. Empty unless the command is complete. */
};

/* Appends a remedy. The result is valid until the problem's next remedy. `machine` may be NULL. */
struct remedy *remedy_add(struct problem *p, enum remedy_action action, const char *machine, const char *format, ...)
    PRINTF(4, 5);
/* Appends words to the command. They are separated by spaces, so a user's text needs remedy_put_word(). */
void remedy_put_words(struct remedy *r, const char *format, ...) PRINTF(2, 3);
void remedy_put_word(struct remedy *r, struct bytes word);
/* Sets a complete command that needs a shell, such as a write to a control file. */
void remedy_set_script(struct remedy *r, const char *format, ...) PRINTF(2, 3);
/* Sets a command with a placeholder. The remedy then has no argv. */
void remedy_set_template(struct remedy *r, const char *format, ...) PRINTF(2, 3);
void problem_clear_advice(struct problem *p); /* Releases the detail and the remedies. */

/* Appends the warning, the machine and the text. It ends with the command if that is inline, or else with a colon if
 * there is a command. */
void remedy_print(const struct remedy *r, struct buf *out);
#define COMMAND_INDENT "    " /* In `status` only commands are indented this far. */
void remedy_print_commands(const struct remedy *r, const char *indent, struct buf *out); /* Nothing if it is inline. */
/* Appends what `status` says before the numbered remedies: the detail. A single remedy follows it without a number. */
void problem_print_intro(const struct problem *p, struct buf *out);
/* Append the JSON's "advice", which is the detail and all remedies in one paragraph, and the lines of "commands". */
void problem_print_advice(const struct problem *p, struct buf *out);
void problem_print_commands(const struct problem *p, struct buf *out);

json_t *remedies_json(const struct problem *p);
/* Reads the detail and the remedies of a problem's object. */
void remedies_from_json(const json_t *object, struct problem *p);

#endif
