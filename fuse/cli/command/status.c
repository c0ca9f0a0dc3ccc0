#include "fuse/cli/command/status.h"

#include <stdio.h>

#include "ctrl/status/status_json.h"
#include "ctrl/text/overview.h"
#include "fuse/cli/command/files.h"
#include "fuse/virtual/control/lock_text.h"
#include "fuse/cli/command/json_layout.h"
#include "fuse/cli/command/text_rows.h"
#include "fuse/cli/frame/find_mount.h"

static void print_bytes(struct bytes text, FILE *to) { fwrite(text.data, 1, text.len, to); }

/* Takes the value. */
static void print_json(json_t *value)
{
    struct buf out = {0};
    json_print(value, &out);
    print_bytes(buf_bytes(&out), stdout);
    buf_release(&out);
}

/* Takes the value. */
static void print_lines(json_t *value, void (*layout)(const json_t *, struct buf *))
{
    struct buf out = {0};
    layout(value, &out);
    print_bytes(buf_bytes(&out), stdout);
    buf_release(&out);
    json_decref(value);
}

/* True if the credential may read only the text, or if the JSON is too long. */
static bool needs_text(int number) { return number == EPERM || number == EFBIG; }

/* ---- nodes, shards, moves ---- */

static json_t *rows_from_text(const char *mount, const char *name, int *code)
{
    struct buf text = {0};
    if (*code != COMMAND_DOWN && !command_read_file(mount, name, &text))
        *code = COMMAND_DOWN;
    json_t *rows = text_rows_json(name, buf_bytes(&text));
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
    int number = reply_read(in->mount, name, &text), code = COMMAND_OK;
    if (number && !needs_text(number)) {
        command_complain(in->mount, name, number);
        code = COMMAND_DOWN;
    }
    print_lines(number ? rows_from_text(in->mount, in->name, &code) : json_parse(buf_bytes(&text)), json_layout_rows);
    buf_release(&text);
    return code;
}

/* ---- health ---- */

static int code_of_health(struct bytes word)
{
    if (bytes_eq(word, bytes_str("ok")))
        return COMMAND_OK;
    return bytes_eq(word, bytes_str("degraded")) ? COMMAND_REFUSED : COMMAND_DOWN;
}

static json_t *health_or_complain(const char *mount)
{
    json_t *health = reply_read_json(mount, "json/health");
    if (health)
        return health;
    command_complain(mount, "health", errno);
    return json_pack("{ss s{} s[] s{} s[] s[]}", "health", "", "groups", "why", "survives", "lost", "do");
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

/* A credential for one directory may read the state, but not all lists. Those stay empty, which is no failure. */
static void put_rows_from_text(const char *mount, const char *name, json_t *status, int *code)
{
    struct buf text = {0};
    int number = *code == COMMAND_DOWN ? 0 : reply_read(mount, name, &text);
    if (number)
        command_complain(mount, name, number);
    if (number && number != EPERM)
        *code = COMMAND_DOWN;
    json_put(status, name, text_rows_json(name, buf_bytes(&text)));
    buf_release(&text);
}

static int status_as_json(const char *mount)
{
    json_t *status = reply_read_json(mount, "json/status");
    bool in_parts = !status;
    if (in_parts)
        status = health_or_complain(mount);
    int code = code_of_status(status);
    if (in_parts) {
        json_t *state = reply_read_json(mount, "json/state");
        json_object_update_missing(status, state);
        json_decref(state);
        put_rows_from_text(mount, "nodes", status, &code);
        put_rows_from_text(mount, "moves", status, &code);
    }
    print_lines(status, json_layout_status);
    return code;
}

/* A credential for one directory may not read the page, but the problems at its top. Returns false if that fails. */
static bool read_problems(const char *mount, bool verbose, struct buf *out)
{
    struct problems list = {0};
    json_t *state = reply_read_json(mount, "json/state");
    if (!state)
        return false;
    problems_from_json(state, &list);
    status_print_head(&(struct status){.problems = list}, verbose, out);
    buf_printf(out, "\nThe credential of this mount may not see the groups and machines.\n");
    problems_release(&list);
    json_decref(state);
    return true;
}

/* Prints why the mount is down, for a mount that gets no page, such as one whose credential is refused. */
static bool explain_down(const char *mount)
{
    json_t *health = reply_read_json(mount, "json/health");
    const char *why = json_string_value(json_array_get(json_object_get(health, "why"), 0));
    bool down = why && code_of_status(health) == COMMAND_DOWN;
    if (down)
        printf("down: %s\n", why);
    json_decref(health);
    return down;
}

int command_status(const struct invocation *in)
{
    if (command_mount_is_stale(in->mount)) {
        (void)fprintf(stderr, "rgkvfs: %s\n", STALE_REFUSAL);
        return COMMAND_WRONG;
    }
    if (in->json)
        return status_as_json(in->mount);
    struct buf text = {0};
    bool verbose = in->given & ARG_VERBOSE;
    int number = reply_read(in->mount, verbose ? "details" : "status", &text);
    if (number == EPERM && read_problems(in->mount, verbose, &text))
        number = 0;
    if (number && !explain_down(in->mount))
        command_complain(in->mount, "status", number);
    print_bytes(buf_bytes(&text), stdout);
    buf_release(&text);
    json_t *health = number ? NULL : reply_read_json(in->mount, "json/health");
    int code = code_of_status(health);
    json_decref(health);
    return code;
}

/* ---- locks ---- */

/* The array is the first line of the file. The notes follow it, and go to the standard error. */
static int print_list_json(struct bytes text)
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

static int print_list_text(struct bytes text)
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
    int number = reply_read(in->mount, name, &text);
    int code = number == EACCES ? COMMAND_REFUSED : COMMAND_DOWN;
    if (number)
        command_complain(in->mount, name, number);
    else
        code = (in->json ? print_list_json : print_list_text)(buf_bytes(&text));
    buf_release(&text);
    return code;
}
