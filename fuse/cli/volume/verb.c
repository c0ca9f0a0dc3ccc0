#include "fuse/cli/volume/verb.h"

#include "base/json.h"
#include "base/quote.h"
#include "fuse/catalog/registry.h"
#include "fuse/catalog/snapshots.h"

static bool copy_name(struct bytes name, char ret_name[static NAME_MAX + 1])
{
    if (!name.len || name.len > NAME_MAX || memchr(name.data, '/', name.len) || bytes_eq(name, bytes_str(".")) ||
        bytes_eq(name, bytes_str("..")))
        return false;
    memcpy(ret_name, name.data, name.len);
    return true;
}

enum rgkv_err verb_parse_ref(const char *word, enum ref_form form, struct volume_ref *ret_ref, struct buf *why)
{
    static const char *const forms[] = {
        [REF_VOLUME] = "the name of a top-level directory, such as db",
        [REF_SNAPSHOT] = "of the form NAME@SNAPSHOT, such as db@before-upgrade",
        [REF_EITHER] = "of the form NAME or NAME@SNAPSHOT, such as db@before-upgrade",
    };
    struct volume_ref ref = {0};
    const char *at = form == REF_VOLUME || !*word ? NULL : strchr(word + 1, '@');
    if (copy_name(bytes_of(word, at ? (size_t)(at - word) : strlen(word)), ref.name) &&
        (at ? copy_name(bytes_str(at + 1), ref.snapshot) : form != REF_SNAPSHOT)) {
        *ret_ref = ref;
        if (!strcmp(ref.name, RECORDS_DIR))
            return FAILURE(why, RGKV_NOT_PERMITTED, RECORDS_DIR " is no volume: it has the records of all volumes");
        return RGKV_OK;
    }
    quote_name(why, bytes_of(word, strnlen(word, 2 * (size_t)NAME_MAX)));
    buf_printf(why, " is not %s", forms[form]);
    spec_explain_claim(word, why);
    return RGKV_INVALID;
}

/* Takes the whole word as a name if such a directory exists. INVALID: both readings name a directory. */
static enum rgkv_err prefer_directory(struct cluster *c, const char *word, struct volume_ref *ref, struct buf *why)
{
    struct volume_ref whole = {0};
    if (!copy_name(bytes_str(word), whole.name) || !snapshots_knows(c, word))
        return RGKV_OK;
    if (!snapshots_knows(c, ref->name)) {
        *ref = whole;
        return RGKV_OK;
    }
    quote_name(why, bytes_str(word));
    buf_printf(why, " is a directory, but could also be a snapshot of ");
    quote_name(why, bytes_str(ref->name));
    return FAILURE(why, RGKV_INVALID, ": add @SNAPSHOT to mean the first, or rename one of them");
}

enum rgkv_err verb_connect_ref(struct verb_call *call, enum ref_form form, struct volume_ref *ret_ref, struct buf *why)
{
    const char *word = call->in.words[0];
    enum rgkv_err err = verb_parse_ref(word, form, ret_ref, why);
    if (err || (err = verb_connect(call, why)) || !*ret_ref->snapshot)
        return err;
    size_t len = snapshots_split(&call->cluster, word);
    (void)snprintf(ret_ref->name, sizeof ret_ref->name, "%.*s", (int)len, word);
    (void)snprintf(ret_ref->snapshot, sizeof ret_ref->snapshot, "%s", word + len + 1);
    return form == REF_EITHER ? prefer_directory(&call->cluster, word, ret_ref, why) : RGKV_OK;
}

json_t *verb_options(char *const *words)
{
    json_t *options = json_object();
    for (; *words; words++) {
        struct bytes value = bytes_str(*words);
        json_t *key = json_text(bytes_take_field(&value, '='));
        json_put(options, json_string_value(key), json_text(value));
        json_decref(key);
    }
    return options;
}

void verb_report(void *arg, const struct progress *p)
{
    struct verb_call *call = arg;
    progress_bar_draw(&call->bar, call->title ? call->title : call->in.name, p);
}
