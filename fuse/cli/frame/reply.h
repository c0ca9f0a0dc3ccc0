/* Reads and writes the control files of a mount. `name` is a path below MOUNT/.ctrl. Each function has the time limit
 * of patience.h, and then fails as on a mount without `hard`: with EHOSTDOWN, or with ETIMEDOUT if a change may be
 * applied. Nothing here prints. */
#ifndef RGKV_FUSE_FRAME_REPLY_H
#define RGKV_FUSE_FRAME_REPLY_H

#include "base/json.h"

/* Prepares for the calls on a mount: a longer `timeout=` of the mount raises the time limit. Returns false, with a
 * sentence, if the mount's release is older than FLOOR_RELEASE, because its control files could be misread. */
MUST_USE bool reply_begin(const char *mount, struct buf *why);
/* Returns a descriptor, or -1 with errno. Each call on it needs its own patience_begin(). */
int reply_open(const char *mount, const char *name, int flags);
int reply_probe(const char *mount, const char *name); /* Returns 0 if the file exists, or an errno. */
/* Appends the content of the file. Returns 0 or an errno, which it also leaves in `errno`. */
int reply_read(const char *mount, const char *name, struct buf *out);
int reply_read_unlimited(const char *mount, const char *name, struct buf *out); /* For a file that waits by design. */
json_t *reply_read_json(const char *mount, const char *name);                   /* Returns NULL and sets `errno`. */
/* Reads the file into `text` again and again, while `goes_on` returns true. `number` and the result are those of the
 * last reply_read(). */
int reply_await(const char *mount, const char *name, bool (*goes_on)(void *arg, struct bytes text, int number),
                void *arg, struct buf *text);

/* ---- Fields. A field is NAME=VALUE or NAME="VALUE", or NAME VALUE at the beginning of a line. ---- */

struct field {
    char text[1024];
};

struct field reply_field(struct bytes text, const char *name); /* Returns the first value of that name, or "". */
uint64_t reply_number(struct bytes text, const char *name);    /* Returns 0 if the field is missing. */
/* True if the first field of that name has the value. NULL stands for any value but "". */
bool reply_has(struct bytes text, const char *name, const char *value);
/* Returns the first line for which reply_has() is true, or an empty view. The second function also advances `text`. */
struct bytes reply_line(struct bytes text, const char *name, const char *value);
struct bytes reply_take_line(struct bytes *text, const char *name, const char *value);

/* ---- Changes, and their reasons. ---- */

struct written {
    int number;         /* An errno, or 0. */
    bool opened;        /* The errno is that of the write. */
    struct buf reasons; /* The reason of the refusal, or the warnings, a line each. It is empty if they are unknown. */
};

/* Writes the text with one call. The caller releases `reasons`. */
struct written reply_write(const char *mount, const char *name, struct bytes text);
/* Like reply_write(). If the write succeeds and `answer` is not NULL, then reads from the same descriptor and appends
 * to `answer`. If that read fails, the result's `number` is its errno. */
struct written reply_ask(const char *mount, const char *name, struct bytes text, struct buf *answer);
/* True if the text of the file `version` names that release or a later one. Pure. */
bool reply_version_is_since(const char *version, const char *release);
/* Replaces the reason of a change that got no answer, if it is missing or blames a signal. */
void reply_explain_silence(int number, struct buf *reason);

/* The file `error` has the failures and warnings of all programs on the mount, and its lines name no program. */
struct error_log {
    struct buf text;
    uint64_t failures; /* The mount's count of all failures so far. */
};

/* A failed call on a control file, such as "ctrl-open" on "join". `number` is its errno. */
struct logged_call {
    const char *op, *name;
    int number;
};

struct error_log reply_mark_log(const char *mount); /* Precedes the call. The caller releases `text`. */
/* Follows the call, and appends what reply_find_reasons() finds. */
void reply_read_reasons(const char *mount, const struct error_log *before, struct logged_call call, struct buf *out);
/* Appends the sentence of a failed call, with a newline. It appends nothing if the line could be another program's:
 * two lines fit, or lines were lost in between. Pure. */
void reply_find_reasons(const struct error_log *before, const struct error_log *after, struct logged_call call,
                        struct buf *out);

#endif
