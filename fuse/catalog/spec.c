#include "fuse/catalog/spec.h"

#include <stdlib.h>
#include <strings.h>

#include "base/quote.h"
#include "base/size.h"
#include "base/suggest.h"

#define DIGITS "0123456789"
#define LETTERS_AND_DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" DIGITS

/* These are the names that both engines allow for their own volumes. */
bool spec_name_is_valid(const char *name)
{
    return strspn(name, LETTERS_AND_DIGITS) && !name[strspn(name, LETTERS_AND_DIGITS "_.-")] &&
           strlen(name) <= SPEC_NAME_MAX;
}

enum rgkv_err spec_check_name(const char *name, struct buf *why)
{
    if (spec_name_is_valid(name))
        return RGKV_OK;
    quote_name(why, bytes_of(name, strnlen(name, SPEC_NAME_MAX + 1)));
    buf_printf(why,
               " is no name for a volume: write up to %u letters, digits, _, . and -, with a letter or digit first",
               SPEC_NAME_MAX);
    spec_explain_claim(name, why);
    return RGKV_INVALID;
}

void spec_explain_claim(const char *word, struct buf *why)
{
    const char *slash = word + strspn(word, LETTERS_AND_DIGITS "-");
    if (slash > word && *slash == '/' && strspn(slash + 1, LETTERS_AND_DIGITS) && !strchr(slash + 1, '/'))
        buf_printf(why, "; for a claim, write the NAME of its row in rgkvfs volume list");
}

/* Kubernetes writes 20Gi. */
static bool parse_size(const char *text, struct spec *s)
{
    size_t len = strlen(text);
    s->unlimited = !strcmp(text, "none");
    return s->unlimited ||
           (!size_parse(bytes_of(text, len - (len && text[len - 1] == 'i')), &s->max_bytes) && s->max_bytes);
}

/* `-o shared` arrives with an empty value. */
bool spec_parse_truth(const char *text, bool *ret_true)
{
    static const char *const yes[] = {"true", "yes", "on", "1", ""}, *const no[] = {"false", "no", "off", "0"};
    bool is_true = false, is_false = false;
    for (size_t i = 0; i < ARRAY_LEN(yes); i++)
        is_true |= !strcasecmp(text, yes[i]);
    for (size_t i = 0; i < ARRAY_LEN(no); i++)
        is_false |= !strcasecmp(text, no[i]);
    *ret_true = is_true;
    return is_true || is_false;
}

static bool parse_shared(const char *text, struct spec *s)
{
    bool is_shared, valid = spec_parse_truth(text, &is_shared);
    s->sharing = is_shared ? SPEC_SHARED : SPEC_OWNED;
    return valid;
}

static bool parse_private(const char *text, struct spec *s)
{
    bool is_private, valid = spec_parse_truth(text, &is_private);
    s->privacy = is_private ? SPEC_PRIVATE : SPEC_PUBLIC;
    return valid;
}

static bool parse_snapshots(const char *text, struct spec *s)
{
    bool is_on, valid = spec_parse_truth(text, &is_on);
    s->snapshots = is_on ? SPEC_SNAPSHOTS_ON : SPEC_SNAPSHOTS_OFF;
    return valid;
}

static bool parse_id(const char *text, uint32_t *ret_id)
{
    unsigned long long id = strtoull(text, NULL, 10);
    *ret_id = (uint32_t)id;
    return *text && !text[strspn(text, DIGITS)] && id < UINT32_MAX;
}

static bool parse_uid(const char *text, struct spec *s) { return parse_id(text, &s->uid); }
static bool parse_gid(const char *text, struct spec *s) { return parse_id(text, &s->gid); }

static const struct {
    const char *name, *expected;
    bool (*parse)(const char *text, struct spec *s);
} known_options[] = {
    {"size", "a size such as 20G", parse_size},  {"shared", "true or false", parse_shared},
    {"uid", "the number of a user", parse_uid},  {"gid", "the number of a group", parse_gid},
    {"private", "true or false", parse_private}, {"snapshots", "on or off", parse_snapshots},
};

static enum rgkv_err parse_option(const char *name, const char *value, struct spec *s, struct buf *why)
{
    struct suggestion similar = suggestion_for(bytes_str(name));
    for (size_t i = 0; i < ARRAY_LEN(known_options); i++) {
        suggestion_consider(&similar, known_options[i].name);
        if (strcmp(name, known_options[i].name) != 0)
            continue;
        if (value && known_options[i].parse(value, s))
            return RGKV_OK;
        buf_printf(why, "%s=", name);
        quote_name(why, bytes_str(value ? value : ""));
        bool is_size = value && known_options[i].parse == parse_size;
        return FAILURE(why, RGKV_INVALID, ": write %s%s", known_options[i].expected,
                       is_size ? size_hint(bytes_str(value)) : "");
    }
    buf_printf(why, "a volume has no option ");
    quote_name(why, bytes_str(name));
    if (!suggestion_print(&similar, why))
        for (size_t i = 0; i < ARRAY_LEN(known_options); i++)
            buf_printf(why, "%s %s", i ? "," : "; its options are", known_options[i].name);
    return RGKV_INVALID;
}

enum rgkv_err spec_parse(json_t *options, struct spec *ret_s, struct buf *why)
{
    struct spec s = {0};
    const char *name;
    json_t *value;
    if (options && !json_is_null(options) && !json_is_object(options))
        return FAILURE(why, RGKV_INVALID, "the options are no JSON object");
    json_object_foreach(options, name, value)
        if (parse_option(name, json_string_value(value), &s, why))
            return RGKV_INVALID;
    *ret_s = s;
    return RGKV_OK;
}
