/* --config FILE: both programs read their files in /etc/default themselves (config_text.h), because systemd ignores a
 * line that it does not understand.
 *
 * The last assignment of a variable counts. A variable of the environment overrides the files, unless it only repeats
 * one of their assignments: systemd may have read the same files, and a unit's drop-in may name additional ones. The
 * variables that systemd sets for any service, such as PATH, override nothing.
 *
 * A file with a command may hold passwords. Messages about it quote only the names of variables and our own values. */
#ifndef RGKV_LOOP_CONFIG_FILE_H
#define RGKV_LOOP_CONFIG_FILE_H

#include "loop/config_variables.h"

struct config_value {
    char *text;          /* NULL: the variable is not set, and has no fallback. */
    char *origin;        /* "FILE:LINE", or "$NAME" for the environment and the fallback. */
    bool in_environment; /* An assignment in a file explains the value that the environment has. */
};

struct config {
    struct config_value values[CONFIG_VARIABLES];
    const char *first_path; /* The first FILE. NULL: the command line has no --config. */
    int position;           /* The index in `argv` at which the first --config stood. */
    struct buf notes;       /* Lines for the log. */
    struct buf exports;     /* Other programs' variables: each name and each value ends with a NUL. */
    struct buf unused;      /* Lines that set no variable of ours: each "FILE:LINE" and each text ends with a NUL. */
    int argc;
    char **argv; /* The command line without its --config options. The words are borrowed. */
};

/* Reads the files that the command line names; a missing file counts as empty. `required` is the variable without
 * which the program would do something else than intended. A doubtful line is an error in a file that lacks this
 * variable, and otherwise a note. The function exports RGKVFS_KEY. Errors: INVALID and IO, with file, line and cause.
 * The values are also set after an error. The caller releases `c` in each case. */
MUST_USE enum rgkv_err config_read(struct config *c, int argc, char **argv, enum config_variable required,
                                   struct buf *why);
/* Does the same, but leaves the environment alone. */
MUST_USE enum rgkv_err config_peek(struct config *c, int argc, char **argv, enum config_variable required,
                                   struct buf *why);
/* Does the same as config_read() for one file. */
MUST_USE enum rgkv_err config_read_file(struct config *c, const char *path, enum config_variable required,
                                        struct buf *why);
/* Puts all variables of the files into the environment, for the commands that this process runs. */
void config_export(const struct config *c);
/* Inserts a borrowed word into c->argv where the first --config stood, after the words that were inserted before. */
void config_insert(struct config *c, char *word);
/* Splits a value as systemd splits $NAME, and inserts its words. `words` is empty, and then owns them. */
void config_insert_words(struct config *c, const char *value, struct buf *words);
/* Prints the notes to the standard error. */
void config_print_notes(const struct config *c, const char *program);
void config_release(struct config *c);

#endif
