#include "base/duration.h"
#include "base/suggest.h"
#include "ctrl/machines/admin.h"
#include "ctrl/machines/record.h"

#define SPACES " \t\r\n"
#define SYNTAX                                                                                                         \
    "write `remove HOST [force]`, `replace OLD NEW [force]`, `keep HOST`, `copies 3`, `heal 30m` or `grow on`"

static const char *const verbs[] = {
    [MACHINES_SET_COPIES] = "copies", [MACHINES_SET_HEAL] = "heal", [MACHINES_REMOVE] = "remove",
    [MACHINES_REPLACE] = "replace",   [MACHINES_KEEP] = "keep",     "grow",
};

static bool is(struct bytes word, const char *text) { return bytes_eq(word, bytes_str(text)); }

static enum rgkv_err parse_copies(struct bytes word, struct machines_command *m, struct buf *why)
{
    m->copies = is(word, "3") ? 3 : is(word, "5") ? 5 : 0;
    if (m->copies || is(word, "off") || is(word, "0"))
        return RGKV_OK;
    return FAILURE(why, RGKV_INVALID, "the number of copies is 3 or 5, or off");
}

static enum rgkv_err take_heal(struct bytes *text, struct machines_command *m, struct buf *why)
{
    struct bytes time = *text, word = bytes_take_word(text, SPACES);
    m->heal_s = is(word, "on") ? HEAL_S_DEFAULT : 0;
    if (m->heal_s || is(word, "off"))
        return RGKV_OK;
    *text = BYTES_EMPTY;
    enum rgkv_err err = duration_parse_s(time, BARE_REFUSED, &m->heal_s, why);
    if (!err && m->heal_s)
        return RGKV_OK;
    return FAILURE(why, RGKV_INVALID, "%swrite a healing time, as in 30m, or on or off", err ? "; " : "");
}

static enum rgkv_err parse_name(struct bytes word, char name[static MACHINE_NAME_BYTES_MAX], struct buf *why)
{
    if (!word.len)
        return FAILURE(why, RGKV_INVALID, "a machine is missing: " SYNTAX);
    if (word.len >= MACHINE_NAME_BYTES_MAX)
        return FAILURE(why, RGKV_INVALID, "the name of the machine is too long");
    memcpy(name, word.data, word.len);
    return RGKV_OK;
}

static enum rgkv_err parse_operands(struct bytes *text, struct machines_command *m, struct buf *why)
{
    if (m->action == MACHINES_SET_HEAL)
        return take_heal(text, m, why);
    struct bytes word = bytes_take_word(text, SPACES);
    if (m->action == MACHINES_SET_COPIES)
        return parse_copies(word, m, why);
    enum rgkv_err err = parse_name(word, m->name, why);
    if (!err && m->action == MACHINES_REPLACE)
        err = parse_name(bytes_take_word(text, SPACES), m->successor_name, why);
    struct bytes rest = *text;
    m->force = m->action != MACHINES_KEEP && is(bytes_take_word(&rest, SPACES), "force");
    if (m->force)
        *text = rest;
    return err;
}

static enum rgkv_err parse_growth(struct bytes text, struct ctrl_command *ret_k, struct buf *why)
{
    struct bytes word = bytes_take_word(&text, SPACES);
    if ((!is(word, "on") && !is(word, "off")) || bytes_take_word(&text, SPACES).len)
        return FAILURE(why, RGKV_INVALID, "write `grow on` or `grow off`");
    *ret_k =
        (struct ctrl_command){.op = CTRL_GROWTH, .growth.action = is(word, "on") ? GROWTH_TURN_ON : GROWTH_TURN_OFF};
    return RGKV_OK;
}

enum rgkv_err machines_parse(struct bytes text, struct ctrl_command *ret_k, struct buf *why)
{
    struct ctrl_command k = {.op = CTRL_MACHINES};
    struct bytes verb = bytes_take_word(&text, SPACES);
    if (is(verb, "grow"))
        return parse_growth(text, ret_k, why);
    while (k.machines.action < ARRAY_LEN(verbs) && !is(verb, verbs[k.machines.action]))
        k.machines.action++;
    if (k.machines.action == ARRAY_LEN(verbs)) {
        buf_printf(why, SYNTAX);
        suggest(verb, verbs, ARRAY_LEN(verbs), why);
        return RGKV_INVALID;
    }
    enum rgkv_err err = parse_operands(&text, &k.machines, why);
    if (!err && bytes_take_word(&text, SPACES).len)
        err = FAILURE(why, RGKV_INVALID, "there are too many words: " SYNTAX);
    if (!err)
        err = machines_command_check(&k, why);
    if (!err)
        *ret_k = k;
    return err;
}
