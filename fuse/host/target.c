#include "fuse/host/target.h"

#include <glob.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <stdio.h>
#include <unistd.h>

#include "ctrl/text/text.h"
#include "fuse/host/options.h"
#include "loop/config_file.h"
#include "loop/config_text.h"
#include "net/remembered.h"

#define NODE_FILE "/etc/default/rgkvd"
#define MOUNT_FILE "/etc/default/rgkvfs"

static void add_addrs(struct target *t, const char *list)
{
    char addrs[MEMBERS_MAX][ADDR_BYTES_MAX];
    struct buf unused = {0};
    unsigned n = 0;
    if (list && !ctrl_parse_addrs(bytes_str(list), addrs, MEMBERS_MAX, &n, &unused))
        for (unsigned i = 0; i < n && t->n < MEMBERS_MAX; i++)
            if (!addr_listed(t->addrs, t->n, addrs[i]))
                memcpy(t->addrs[t->n++], addrs[i], ADDR_BYTES_MAX);
    buf_release(&unused);
}

static void add_key(struct target *t, const char *path)
{
    if (path && !t->key[0])
        snprintf(t->key, sizeof(t->key), "%s", path);
}

/* The caller releases `c`. */
static bool read_file(struct config *c, char *path, enum config_variable required)
{
    struct buf unused = {0};
    enum rgkv_err err = config_read(c, 3, (char *[]){"rgkvfs", "--config", path}, required, &unused);
    buf_release(&unused);
    return !err;
}

static void add_controllers(struct target *t, const struct options *o)
{
    struct net_client_options client = {.n_controllers = o->n_controllers};
    char key[KEY_PATH_BYTES], remembered[MEMBERS_MAX][ADDR_BYTES_MAX];
    memcpy(client.controllers, o->controllers, sizeof(client.controllers));
    key_file_default(key);
    unsigned n = remembered_load(t->key[0] ? t->key : key, &client, remembered);
    for (unsigned i = 0; i < n; i++)
        add_addrs(t, remembered[i]);
    for (unsigned i = 0; i < o->n_controllers; i++)
        add_addrs(t, o->controllers[i]);
}

static void add_mount(struct target *t, char *path)
{
    struct config c;
    struct options o;
    struct buf unused = {0};
    if (read_file(&c, path, CONFIG_CONTROLLERS)) {
        char *source = c.values[CONFIG_CONTROLLERS].text, *options = c.values[CONFIG_MOUNT_OPTIONS].text;
        if (options && !options_parse(4, (char *[]){"rgkvfs", "/", "-o", options}, &o, &unused))
            add_key(t, o.key);
        if (source && !options_parse(3, (char *[]){"rgkvfs", source, "/"}, &o, &unused))
            add_controllers(t, &o);
        t->is_configured |= t->n > 0;
    }
    buf_release(&unused);
    config_release(&c);
}

static void add_first_instance(struct target *t)
{
    glob_t files = {0};
    if (!glob(MOUNT_FILE "@*", 0, NULL, &files))
        for (size_t i = 0; i < files.gl_pathc && !t->n; i++)
            add_mount(t, files.gl_pathv[i]);
    globfree(&files);
}

/* With SO_REUSEADDR only a listener makes the bind fail, and a node that starts meanwhile is not disturbed. */
static bool has_listener(const char *host)
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
    struct addrinfo *a;
    char port[8];
    snprintf(port, sizeof(port), "%u", PORT_DEFAULT);
    if (getaddrinfo(host, port, &hints, &a))
        return false;
    int fd = socket(a->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool in_use = fd >= 0 && !setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) &&
                  bind(fd, a->ai_addr, a->ai_addrlen) && errno == EADDRINUSE;
    if (fd >= 0)
        close(fd);
    freeaddrinfo(a);
    return in_use;
}

/* No file names a node that chooses its own address, or that was started by hand. */
static void add_listener(struct target *t)
{
    struct ifaddrs *all;
    char host[INET6_ADDRSTRLEN], addr[ADDR_BYTES_MAX] = "";
    if (getifaddrs(&all))
        return;
    for (const struct ifaddrs *i = all; i && !addr[0]; i = i->ifa_next) {
        bool is_v6 = i->ifa_addr && i->ifa_addr->sa_family == AF_INET6;
        socklen_t len = is_v6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
        if (i->ifa_addr && !getnameinfo(i->ifa_addr, len, host, sizeof(host), NULL, 0, NI_NUMERICHOST) &&
            has_listener(host))
            snprintf(addr, sizeof(addr), is_v6 ? "[%s]" : "%s", host);
    }
    freeifaddrs(all);
    add_addrs(t, addr);
}

/* Returns the VALUE of `NAME VALUE` or `NAME=VALUE` among words that each end with a NUL, or NULL. */
static const char *value_of(const struct buf *words, const char *name)
{
    const char *all = (const char *)words->data;
    size_t len = strlen(name);
    for (size_t at = 0; at < words->len; at += strlen(all + at) + 1)
        if (text_starts(all + at, name) && (all[at + len] == '=' || !all[at + len]) && at + len + 1 < words->len)
            return all + at + len + 1;
    return NULL;
}

static void add_node(struct target *t)
{
    struct config c;
    struct buf words = {0};
    if (read_file(&c, NODE_FILE, CONFIG_NODE_OPTIONS) && c.values[CONFIG_NODE_OPTIONS].text) {
        config_text_split(bytes_str(c.values[CONFIG_NODE_OPTIONS].text), &words);
        const char *listen = value_of(&words, "--listen"), *advertised = value_of(&words, "--advertise");
        add_addrs(t, value_of(&words, "--controllers"));
        bool is_auto = listen && (!strcmp(listen, "auto") || text_starts(listen, "auto:"));
        if (advertised || (listen && !is_auto))
            add_addrs(t, advertised ? advertised : listen);
        t->is_configured = t->n || listen;
        if (!advertised && (!listen || is_auto))
            add_listener(t);
        add_key(t, value_of(&words, "--key"));
    }
    buf_release(&words);
    config_release(&c);
}

void target_find(struct target *ret_t)
{
    *ret_t = (struct target){0};
    add_mount(ret_t, MOUNT_FILE);
    add_node(ret_t);
    if (!ret_t->n)
        add_first_instance(ret_t);
    if (!ret_t->n)
        add_listener(ret_t);
}
