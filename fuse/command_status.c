#include "fuse/command_status.h"

#include <stdio.h>
#include <unistd.h>

#include "fuse/command_files.h"
#include "fuse/control/lock_text.h"
#include "fuse/old_texts.h"

static void print_bytes(struct bytes text, FILE *to) { fwrite(text.data, 1, text.len, to); }

/* Takes the value. */
static void print_json(json_t *value)
{
    struct buf out = {0};
    json_print(value, &out);
    print_bytes(buf_bytes(&out), stdout);
    buf_release(&out);
}

/* The mount or the cluster is of an older release, the credential may read only the text, or the JSON is too long. */
static bool needs_text(int number)
{
    return number == ENOENT || number == EOPNOTSUPP || number == EPERM || number == EFBIG;
}

/* ---- nodes, shards, moves ---- */

static json_t *rows_from_text(const char *mount, const char *name, int *code)
{
    struct buf text = {0};
    if (*code != COMMAND_DOWN && !command_read_file(mount, name, &text))
        *code = COMMAND_DOWN;
    json_t *rows = old_rows_json(name, buf_bytes(&text));
    buf_release(&text);
    return rows;
}

int command_rows(const struct invocation *in)
{
    if (!in->json)
        return command_show(in);
    char name[32];
    struct buf text = {0};
    snprintf(name, sizeof name, "json/%s", in->name);
    int number = command_try_file(in->mount, name, &text), code = COMMAND_OK;
    if (number && !needs_text(number)) {
        command_complain(in->mount, name, number);
        code = COMMAND_DOWN;
    }
    if (number)
        print_json(rows_from_text(in->mount, in->name, &code));
    else
        print_bytes(buf_bytes(&text), stdout);
    buf_release(&text);
    return code;
}

/* ---- health ---- */

json_t *command_health_json(const char *mount)
{
    struct buf text = {0};
    json_t *health = command_try_file(mount, "json/health", &text) ? NULL : json_parse(buf_bytes(&text));
    buf_clear(&text);
    if (!health && command_try_file(mount, "health", &text) == 0)
        health = old_health_json(buf_bytes(&text));
    int number = errno;
    buf_release(&text);
    errno = number;
    return health;
}

static int code_of_health(struct bytes word)
{
    if (bytes_eq(word, bytes_str("ok")))
        return COMMAND_OK;
    return bytes_eq(word, bytes_str("degraded")) ? COMMAND_REFUSED : COMMAND_DOWN;
}

static json_t *health_or_complain(const char *mount)
{
    json_t *health = command_health_json(mount);
    if (!health)
        command_complain(mount, "health", errno);
    return health ? health : old_health_json(BYTES_EMPTY);
}

int command_health(const struct invocation *in)
{
    if (in->json) {
        json_t *health = health_or_complain(in->mount);
        int code = code_of_health(json_get_text(health, "health"));
        print_json(health);
        return code;
    }
    struct buf text = {0};
    command_read_file(in->mount, "health", &text);
    struct bytes rest = buf_bytes(&text);
    print_bytes(rest, stdout);
    int code = code_of_health(bytes_take_word(&rest, "\n"));
    buf_release(&text);
    return code;
}

/* ---- status ---- */

/* Returns COMMAND_DOWN if no controller answers. A degraded cluster is no failure of `status`. */
static int code_of_status(const json_t *health)
{
    return code_of_health(json_get_text(health, "health")) == COMMAND_DOWN ? COMMAND_DOWN : COMMAND_OK;
}

static int status_as_json(const char *mount)
{
    struct buf text = {0};
    json_t *status = command_try_file(mount, "json/status", &text) ? NULL : json_parse(buf_bytes(&text));
    bool from_text = !status;
    buf_release(&text);
    if (from_text)
        status = health_or_complain(mount);
    int code = code_of_status(status);
    if (from_text) {
        json_put(status, "nodes", rows_from_text(mount, "nodes", &code));
        json_put(status, "moves", rows_from_text(mount, "moves", &code));
    }
    print_json(status);
    return code;
}

/* An old mount would wait for the controller, and a refused credential gets no page. */
static bool explain_down(const char *mount)
{
    json_t *health = command_health_json(mount);
    const char *why = json_string_value(json_array_get(json_object_get(health, "why"), 0));
    bool down = why && code_of_status(health) == COMMAND_DOWN;
    if (down)
        printf("down: %s\n", why);
    json_decref(health);
    return down;
}

int command_status(const struct invocation *in)
{
    if (in->json)
        return status_as_json(in->mount);
    struct buf text = {0};
    bool old_mount = command_try_file(in->mount, "json", &text) == ENOENT;
    if (old_mount && explain_down(in->mount)) {
        buf_release(&text);
        return COMMAND_DOWN;
    }
    int number = command_try_file(in->mount, "status", &text);
    if (number && !explain_down(in->mount))
        command_complain(in->mount, "status", number);
    print_bytes(buf_bytes(&text), stdout);
    buf_release(&text);
    json_t *health = number ? NULL : command_health_json(in->mount);
    int code = code_of_status(health);
    json_decref(health);
    return code;
}

/* ---- locks ---- */

/* The array is the first line of the file. The notes follow it, and go to the standard error. */
static int print_locks_json(struct bytes text)
{
    int code = COMMAND_OK;
    print_bytes(bytes_take_word(&text, "\n"), stdout);
    putchar('\n');
    for (struct bytes line; (line = bytes_take_word(&text, "\n")).len;) {
        json_t *o = json_parse(line);
        struct bytes note = json_get_text(o, "note");
        fprintf(stderr, "rgkvfs: %.*s\n", (int)note.len, note.len ? (const char *)note.data : "");
        if (bytes_starts(note, bytes_str(LOCK_NOTE_INCOMPLETE)))
            code = COMMAND_DOWN;
        json_decref(o);
    }
    return code;
}

static int print_locks_text(struct bytes text)
{
    print_bytes(text, stdout);
    for (struct bytes line; (line = bytes_take_word(&text, "\n")).len;)
        if (bytes_starts(line, bytes_str("# " LOCK_NOTE_INCOMPLETE)))
            return COMMAND_DOWN;
    return COMMAND_OK;
}

int command_locks(const struct invocation *in)
{
    const char *name = in->json ? "json/locks" : "locks";
    struct buf text = {0};
    int number = command_try_file(in->mount, name, &text), code = number == EACCES ? COMMAND_REFUSED : COMMAND_DOWN;
    if (number)
        command_complain(in->mount, name, number);
    else
        code = (in->json ? print_locks_json : print_locks_text)(buf_bytes(&text));
    buf_release(&text);
    return code;
}
