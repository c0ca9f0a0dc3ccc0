#include "http/site.h"

#include "http/assets.h"
#include "http/httpd.h"
#include "http/monitor.h"

#define PLAIN_TEXT "text/plain; charset=utf-8"
#define FIXED_DESCRIPTORS (HTTPD_OWN_DESCRIPTORS + MEMBERS_MAX) /* With the monitor's links to the controllers. */

enum { HTTP_OK = 200, HTTP_UNAVAILABLE = 503 };

struct site {
    struct httpd *httpd;
    struct monitor *monitor;
    struct blob *not_known, *not_listed;
    struct blob *assets[]; /* In the order of assets.h. */
};

static const struct {
    const char *path, *content_type;
} routes[DOCUMENT_COUNT] = {
    [DOCUMENT_HEALTH] = {"/health", PLAIN_TEXT},
    [DOCUMENT_METRICS] = {"/metrics", "text/plain; version=0.0.4; charset=utf-8"},
    [DOCUMENT_STATUS] = {"/status.json", "application/json"},
    [DOCUMENT_HISTORY] = {"/history.json", "application/json"},
};

static struct httpd_reply document_reply(const struct site *s, enum document which)
{
    const struct documents *d = monitor_documents(s->monitor);
    if (!d)
        return (struct httpd_reply){HTTP_UNAVAILABLE, PLAIN_TEXT, s->not_known};
    bool fails = which == DOCUMENT_HEALTH && !d->serves;
    return (struct httpd_reply){fails ? HTTP_UNAVAILABLE : HTTP_OK, routes[which].content_type, d->bodies[which]};
}

static struct httpd_reply volumes_reply(const struct site *s)
{
    struct blob *body = monitor_volumes(s->monitor);
    if (!body)
        return (struct httpd_reply){HTTP_UNAVAILABLE, PLAIN_TEXT, s->not_listed};
    return (struct httpd_reply){HTTP_OK, "application/json", body};
}

static const char *content_type_of(const char *name)
{
    const char *suffix = strrchr(name, '.');
    if (strcmp(suffix, ".css") == 0)
        return "text/css; charset=utf-8";
    return strcmp(suffix, ".js") == 0 ? "text/javascript; charset=utf-8" : "text/html; charset=utf-8";
}

static bool get(void *arg, const char *path, struct httpd_reply *ret_reply)
{
    const struct site *s = arg;
    if (path[0] != '/')
        return false;
    for (int i = 0; i < DOCUMENT_COUNT; i++)
        if (strcmp(path, routes[i].path) == 0) {
            *ret_reply = document_reply(s, i);
            return true;
        }
    if (strcmp(path, "/volumes.json") == 0) {
        *ret_reply = volumes_reply(s);
        return true;
    }
    const char *name = path[1] ? path + 1 : "index.html";
    for (unsigned i = 0; i < n_assets; i++)
        if (strcmp(name, assets[i].name) == 0) {
            *ret_reply = (struct httpd_reply){HTTP_OK, content_type_of(name), s->assets[i]};
            return true;
        }
    return false;
}

unsigned site_descriptors(unsigned budget)
{
    return FIXED_DESCRIPTORS + MIN(MAX(budget / 8, HTTPD_CONNS_MIN), HTTPD_CONNS_MAX);
}

enum rgkv_err site_new(const struct site_options *o, struct site **ret_s, struct buf *why)
{
    struct site *s = mem_zalloc(sizeof(*s) + n_assets * sizeof(struct blob *));
    struct httpd_options httpd = {
        .loop = o->loop, .addr = o->addr, .conns_max = o->descriptors - FIXED_DESCRIPTORS, .get = get, .arg = s};
    enum rgkv_err err = httpd_new(&httpd, &s->httpd, why);
    if (err) {
        mem_free(s);
        return err;
    }
    s->monitor = monitor_new(o->loop, &o->client);
    s->not_known = blob_new(bytes_str("unknown: this node is waiting for the controller's reply\n"));
    s->not_listed = blob_new(bytes_str("unknown: this node has begun to list the directories; try again\n"));
    for (unsigned i = 0; i < n_assets; i++)
        s->assets[i] = blob_new(assets[i].content);
    *ret_s = s;
    return RGKV_OK;
}

const char *site_addr(const struct site *s) { return httpd_addr(s->httpd); }

void site_close(struct site *s)
{
    if (!s)
        return;
    httpd_close(s->httpd);
    monitor_close(s->monitor);
    blob_unref(s->not_known);
    blob_unref(s->not_listed);
    for (unsigned i = 0; i < n_assets; i++)
        blob_unref(s->assets[i]);
    mem_free(s);
}
