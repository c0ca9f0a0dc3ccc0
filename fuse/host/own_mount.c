#include "fuse/host/own_mount.h"

#include <glob.h>

#include "fuse/host/files.h"
#include "fuse/host/instance.h"
#include "fuse/host/mountpoint.h"

#define LINKS "/etc/systemd/system/*.wants/rgkvfs@?*.service"

static bool shows_all(char *options)
{
    struct options o;
    struct buf unused = {0};
    bool shows = !options || !*options ||
                 (!options_parse(4, (char *[]){"rgkvfs", "/", "-o", options}, &o, &unused) && !o.prefix[0] &&
                  !o.read_only && o.control == CONTROL_RW);
    buf_release(&unused);
    return shows;
}

static bool mounts_whole_cluster(const char *instance)
{
    struct config c;
    struct buf file = {0}, unused = {0};
    buf_printf(&file, SETUP_MOUNT_FILE "@%s", instance);
    char *argv[] = {"--config", SETUP_MOUNT_FILE, "--config", buf_string(&file)};
    const struct config_value *source = &c.values[CONFIG_CONTROLLERS];
    bool mounts = !config_peek(&c, ARRAY_LEN(argv), argv, CONFIG_CONTROLLERS, &unused) &&
                  (!source->text || text_starts(source->origin, SETUP_MOUNT_FILE ":")) &&
                  shows_all(c.values[CONFIG_MOUNT_OPTIONS].text);
    config_release(&c);
    buf_release(&file);
    buf_release(&unused);
    return mounts;
}

/* Returns the mount point, which the caller frees, or NULL if `usual` stays the best choice. */
static char *find_among_units(const char *usual)
{
    glob_t links = {0};
    char *found = NULL;
    bool has_usual = false;
    if (glob(LINKS, 0, NULL, &links))
        return NULL;
    for (size_t i = 0; i < links.gl_pathc; i++) {
        struct buf path = {0};
        char *instance = strchr(strrchr(links.gl_pathv[i], '/'), '@') + 1;
        *strrchr(instance, '.') = '\0';
        const char *mountpoint = instance_put_mountpoint(instance, &path);
        has_usual |= !strcmp(mountpoint, usual);
        if (!found && mounts_whole_cluster(instance))
            found = mem_strdup(mountpoint);
        buf_release(&path);
    }
    globfree(&links);
    if (!has_usual)
        return found;
    mem_free(found);
    return NULL;
}

void own_mount_fill_in(struct config *c, enum config_variable variable)
{
    struct config_value *v = &c->values[variable];
    struct mounted there = {0};
    const char *usual = config_definitions[variable].fallback;
    if (!v->text || v->origin[0] != '$' || strcmp(v->text, usual) != 0)
        return;
    (void)mountpoint_probe(usual, &there);
    char *found = there.rgkvfs ? NULL : find_among_units(usual);
    if (!found)
        return;
    mem_free(v->text);
    v->text = found;
}
