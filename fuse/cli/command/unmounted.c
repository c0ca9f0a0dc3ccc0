#include "fuse/cli/command/unmounted.h"

#include <stdio.h>

#include "fuse/cli/command/check.h"
#include "fuse/cli/command/json_layout.h"
#include "fuse/cli/direct/direct.h"

/* Releases the sentence. */
static int fail(struct buf *sentence, struct buf *why)
{
    buf_printf(why, "%sthe cluster cannot be asked: %s", why->len ? "; " : "", buf_string(sentence));
    buf_release(sentence);
    return COMMAND_WRONG;
}

int command_status_unmounted(const struct target *t, const struct invocation *in, struct buf *why)
{
    struct buf text = {0};
    enum direct_form page = in->given & ARG_VERBOSE ? DIRECT_DETAILS : DIRECT_OVERVIEW;
    enum direct_outcome outcome = direct_read(t, in->json ? DIRECT_ALL : page, &text);
    if (outcome == DIRECT_FAILED)
        return fail(&text, why);
    json_t *status = in->json ? json_parse(buf_bytes(&text)) : NULL;
    if (status) {
        buf_clear(&text);
        json_layout_status(status, &text);
        json_decref(status);
    }
    fputs(buf_string(&text), stdout);
    buf_release(&text);
    return outcome == DIRECT_JUDGED ? COMMAND_OK : COMMAND_DOWN;
}

int command_check_unmounted(const struct target *t, const struct invocation *in, struct buf *why)
{
    struct buf text = {0};
    json_t *state = direct_read(t, DIRECT_STATE, &text) == DIRECT_FAILED ? NULL : json_parse(buf_bytes(&text));
    if (!state)
        return fail(&text, why);
    buf_release(&text);
    return command_check_report(state, in->json);
}
