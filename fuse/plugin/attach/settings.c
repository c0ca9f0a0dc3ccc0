#include "fuse/plugin/attach/settings.h"

#include <stdio.h>
#include <stdlib.h>

#include "fuse/host/local.h"
#include "fuse/host/target.h"

#define SETTINGS_FILE "settings"

static json_t *overriding; /* It takes the place of the file. */

void settings_print_options(const char *options, const char *name, bool shared, unsigned wait_s, struct buf *out)
{
    buf_printf(out, "%s%sallow_other,hard,ctrl=none,snapdir=none,", options, *options ? "," : "");
    if (shared)
        buf_printf(out, "prefix=%s", name);
    else
        buf_printf(out, "volume=%s,nocreate,wait=%u", name, wait_s);
}

static enum rgkv_err parse(const char *controllers, const char *options, bool shared, struct options *ret_o,
                           struct buf *why)
{
    struct buf all = {0};
    settings_print_options(options, "NAME", shared, 0, &all);
    char *argv[] = {"rgkvfs", *controllers ? (char *)controllers : "none", "/", "-o", buf_string(&all), NULL};
    enum rgkv_err err = options_parse(ARRAY_LEN(argv) - 1, argv, ret_o, why);
    buf_release(&all);
    return err;
}

static enum rgkv_err describe(const char *controllers, const char *options, json_t **ret_stored, struct buf *why)
{
    struct options o;
    if (parse(controllers, options, true, &o, why) || parse(controllers, options, false, &o, why))
        return RGKV_INVALID;
    if (*controllers && !o.n_controllers)
        return FAILURE(why, RGKV_INVALID, "the plug-in needs a cluster: rgkvfs init makes one");
    const char *given = o.key[0] ? o.key : getenv("RGKVFS_KEY");
    if (given && *given && *given != '/')
        return FAILURE(why, RGKV_INVALID, "the key file needs an absolute path");
    json_t *stored = json_pack("{ss ss ss?}", "controllers", controllers, "options", options, "key", given);
    if (!stored)
        return FAILURE(why, RGKV_INVALID, "the options are not UTF-8");
    *ret_stored = stored;
    return RGKV_OK;
}

enum rgkv_err settings_store(const char *controllers, const char *options, struct buf *why)
{
    json_t *stored;
    enum rgkv_err err = describe(controllers, options, &stored, why);
    return err ? err : local_write(LOCAL_RUN_DIR, SETTINGS_FILE, stored, why);
}

enum rgkv_err settings_override(const char *controllers, const char *options, struct buf *why)
{
    ASSERT(!overriding);
    return describe(controllers, options, &overriding, why);
}

static enum rgkv_err find_cluster(const json_t *stored, struct settings *s, struct buf *why)
{
    struct options o;
    struct target t;
    if (parse(json_get_string(stored, "controllers"), "", true, &o, why))
        return RGKV_INVALID;
    addr_list_add_all(&s->controllers, o.controllers, o.n_controllers);
    if (s->controllers.n)
        return RGKV_OK;
    target_find(&t);
    addr_list_add_all(&s->controllers, t.addrs, t.n);
    if (!s->key[0])
        (void)snprintf(s->key, sizeof s->key, "%s", t.key);
    if (!t.n)
        return FAILURE(why, RGKV_INVALID, "this machine has no cluster: run rgkvfs init or rgkvfs connect first");
    return RGKV_OK;
}

enum rgkv_err settings_load(struct settings *ret_s, struct buf *why)
{
    json_t *stored = overriding ? json_incref(overriding) : local_read(LOCAL_RUN_DIR, SETTINGS_FILE);
    *ret_s = (struct settings){0};
    (void)snprintf(ret_s->key, sizeof ret_s->key, "%s", json_get_string(stored, "key"));
    (void)snprintf(ret_s->options, sizeof ret_s->options, "%s", json_get_string(stored, "options"));
    enum rgkv_err err = find_cluster(stored, ret_s, why);
    if (!ret_s->key[0] && getenv("RGKVFS_KEY"))
        (void)snprintf(ret_s->key, sizeof ret_s->key, "%s", getenv("RGKVFS_KEY"));
    json_decref(stored);
    return err;
}

enum rgkv_err settings_connect(struct cluster *c, uint64_t timeout_us, struct buf *why)
{
    struct settings s;
    *c = (struct cluster){0};
    enum rgkv_err err = settings_load(&s, why);
    return err ? err : cluster_open_within(c, &s.controllers, s.key[0] ? s.key : NULL, timeout_us, why);
}
