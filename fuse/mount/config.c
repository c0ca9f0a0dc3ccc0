#include "fuse/mount/config.h"

#include <unistd.h>

#include "base/size.h"
#include "fuse/host/instance.h"
#include "fuse/host/option_slips.h"

static bool is_given(const struct config_value *v) { return v->text && v->text[0]; }

/* Parses one value alone, so that an error can name its line. */
static enum rgkv_err check_value(const struct config_value *v, int argc, char **argv, struct buf *why)
{
    struct options unused;
    buf_printf(why, "%s: ", v->origin);
    enum rgkv_err err = options_parse(argc, argv, &unused, why);
    if (!err)
        buf_clear(why);
    return err;
}

static enum rgkv_err insert_values(struct config *c, struct buf *why)
{
    const struct config_value *source = &c->values[CONFIG_CONTROLLERS], *options = &c->values[CONFIG_MOUNT_OPTIONS];
    enum rgkv_err err = RGKV_OK;
    if (is_given(source)) {
        err = check_value(source, 3, (char *[]){"rgkvfs", source->text, "/"}, why);
        config_insert(c, source->text);
    }
    if (!err && is_given(options)) {
        err = check_value(options, 4, (char *[]){"rgkvfs", "/", "-o", options->text}, why);
        config_insert(c, "-o");
        config_insert(c, options->text);
    }
    return err;
}

static enum rgkv_err check_unused_lines(struct config *c, const struct options *o, struct buf *why)
{
    enum rgkv_err err = RGKV_OK;
    for (struct bytes rest = buf_bytes(&c->unused); rest.len && !err;) {
        const char *origin = (const char *)bytes_take_field(&rest, 0).data;
        const char *line = (const char *)bytes_take_field(&rest, 0).data;
        err = option_slips_check_line(o, origin, line, &c->notes, why);
    }
    return err;
}

void config_note_private_store(struct config *c)
{
    const struct config_value *source = &c->values[CONFIG_CONTROLLERS];
    if (!c->first_path)
        return;
    buf_clear(&c->notes);
    if (is_given(source))
        buf_printf(&c->notes, "%s says %s", source->origin, source->text);
    else if (access(c->first_path, F_OK))
        buf_printf(&c->notes, "%s does not exist", c->first_path);
    else
        buf_printf(&c->notes, "%s names no controllers", c->first_path);
    buf_printf(&c->notes, ", so this mount is a private store on this machine alone. "
                          "To mount a cluster, write RGKVFS_CONTROLLERS=HOST,HOST,HOST there\n");
    config_print_notes(c, "rgkvfs");
}

enum rgkv_err config_parse_options(struct config *c, int argc, char **argv, struct options *ret_o, struct buf *why)
{
    enum rgkv_err err = config_read(c, argc, argv, CONFIG_CONTROLLERS, why);
    if (!err)
        err = insert_values(c, why);
    if (!err)
        err = options_parse(c->argc, c->argv, ret_o, why);
    if (!err)
        err = check_unused_lines(c, ret_o, why);
    if (!err)
        err = instance_check_file(c, ret_o, argc, argv, why);
    if (!err && size_warn(&c->notes, "cache_size", ret_o->cache_bytes))
        buf_put_u8(&c->notes, '\n');
    if (!err)
        option_slips_print(ret_o, &c->notes);
    config_print_notes(c, "rgkvfs");
    return err ? err : option_slips_check(ret_o, why);
}
