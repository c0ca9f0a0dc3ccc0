/* /.ctrl/keys lists the mounts' keys, and accepts `remove NAME`, and `renew` for the cluster's own key
 * (auth/renewal.h). A write to /.ctrl/invite adds a key to the list, and makes the key file (invite_file.h). That key
 * is an invite, or for a reusable credential the final key.
 *
 * The list is a file of the cluster (auth/access.h). A change touches, reads and writes it, and starts again if another
 * mount has changed it meanwhile. */
#include <stdio.h>

#include "fuse/core/call/sleep.h"
#include "fuse/virtual/control/control.h"
#include "fuse/virtual/control/invite_file.h"
#include "fuse/virtual/control/reasons.h"
#include "auth/addr_text.h"
#include "auth/invite_text.h"
#include "auth/key_dir.h"
#include "auth/renewal.h"
#include "base/quote.h"

#define BLANKS " \t\v\f"
#define AGAIN_MAX 10u
#define POLL_MS 200u
#define REVOKE_POLLS_MAX 75u /* A node reads the list, and reports, once a second. */

static_assert(KEY_NAME_BYTES_MAX == ACCESS_NAME_BYTES_MAX, "a key file can name each credential");

enum change { INVITE, REMOVE, RENEWED };

struct keys_call {
    struct call call;
    struct control_write *write; /* NULL for a read. */
    enum change what;
    size_t size;
    uint64_t off;
    struct access_line invited;
    char removed[ACCESS_NAME_BYTES_MAX + 1];
    uint8_t renewed[ED25519_BYTES];
    struct key_secret secret; /* of the invited mount */
    uint64_t now_s;           /* of the list's shard */
    unsigned again, polls;
    struct key_dir dir; /* of the invited key */
};

static void release(struct call *call)
{
    struct keys_call *c = (struct keys_call *)call;
    key_forget(&c->secret);
    control_write_release(c->write);
}

static const char *key_file_of(const struct keys_call *c) { return net_client_key_file(c->call.m->client); }

/* ---- reading ---- */

static void serve(struct keys_call *c, struct bytes text)
{
    uint64_t from = MIN(c->off, text.len);
    call_reply_data(&c->call, bytes_first(bytes_from(text, from), MIN(c->size, text.len - from)));
}

/* Serves the list with its lines quoted, because a stored path may contain any bytes. */
static void serve_list(struct keys_call *c, struct bytes list)
{
    struct buf text = {0};
    for (struct bytes line; (line = bytes_take_word(&list, "\n")).len;) {
        quote_text(&text, line);
        buf_put_u8(&text, '\n');
    }
    serve(c, buf_bytes(&text));
    buf_release(&text);
}

static void list_read(struct call *call, const struct client_effect *e)
{
    struct keys_call *c = (struct keys_call *)call;
    if (e->err && e->err != RGKV_NOT_FOUND)
        call_refuse(&c->call, e->err, e->why);
    else
        serve_list(c, e->err ? BYTES_EMPTY : e->reply->data);
}

void control_keys_read(struct mount *m, fuse_req_t req, uint64_t id, size_t size, off_t off)
{
    struct keys_call *c = call_begin(m, req, "ctrl-read", sizeof *c);
    struct kv_request q = access_get();
    char path[CONTROL_PATH_BYTES_MAX];
    control_print_path(id, path);
    call_path(&c->call, bytes_str(path));
    c->size = size;
    c->off = (uint64_t)off;
    call_ask(&c->call, &q, list_read);
}

/* ---- a change ---- */

static void touch(struct keys_call *c);

static void refuse(struct keys_call *c, enum rgkv_err err, const char *why)
{
    reasons_refuse(c->write->reasons, &c->call, err, why);
}

/* The key file for the invited mount's machine. */
static bool make_file(struct keys_call *c, struct key_text *t, struct buf *why)
{
    const struct options *o = c->call.m->options;
    struct addr_list present = addr_list_of_view(client_view(net_client_engine(c->call.m->client))), at = {0};
    addr_list_add_all(&at, o->controllers, o->n_controllers);
    addr_list_add_all(&at, present.addrs, present.n);
    *t = (struct key_text){.has_pin = true, .has_own = true, .once = c->invited.once, .own = c->secret};
    t->n_at = addr_list_copy(&at, t->at);
    memcpy(t->name, c->invited.name, sizeof t->name);
    memcpy(t->path, c->invited.path, sizeof t->path);
    return net_client_pin(c->call.m->client, t->pin, why) == RGKV_OK;
}

/* The list has changed by now, so an error of a later step does not fail the write. */
static void reply_written(struct call *call, const struct client_effect *e)
{
    control_write_done(((struct keys_call *)call)->write, call);
}

static void dir_replied(struct call *call, const struct client_effect *e);

/* The directory may be renamed as soon as the invite is written. If this fails, the nodes search it within seconds. */
static void find_dir(struct keys_call *c)
{
    struct kv_request q;
    if (key_dir_next(&c->dir, &q))
        call_ask(&c->call, &q, dir_replied);
    else
        reply_written(&c->call, NULL);
}

static void dir_replied(struct call *call, const struct client_effect *e)
{
    struct keys_call *c = (struct keys_call *)call;
    key_dir_replied(&c->dir, e->err, e->reply);
    if (c->dir.step == KEY_DIR_DONE && !c->dir.err && !c->dir.number)
        reasons_warn(c->write->reasons, call,
                     "the directory of this invite does not exist: create it before the other machine mounts, "
                     "unless that machine mounts it as a volume");
    find_dir(c);
}

static void invite_written(struct keys_call *c)
{
    struct key_text t;
    struct buf text = {0}, why = {0};
    if (make_file(c, &t, &why)) {
        key_text_print(&t, &text);
        invite_file_set_key(c->write->invite, buf_bytes(&text));
        explicit_bzero(text.data, text.len);
    }
    key_text_forget(&t);
    buf_release(&text);
    buf_release(&why);
    c->dir.step = KEY_DIR_DONE;
    if (c->invited.path[0])
        key_dir_init(&c->dir, &c->invited, NULL);
    find_dir(c);
}

static void await_revocation(struct keys_call *c);

static void list_written(struct call *call, const struct client_effect *e)
{
    struct keys_call *c = (struct keys_call *)call;
    struct kv_request forget_dir = key_dir_forget(c->removed);
    /* A full disk refuses a text that is longer than the list, which another mount may have shortened meanwhile. */
    bool outdated = e->err == RGKV_VERSION || (e->err == RGKV_NO_SPACE && c->what != INVITE);
    if (outdated && c->again++ < AGAIN_MAX)
        touch(c);
    else if (e->err)
        refuse(c, e->err, e->why);
    else if (c->what == INVITE)
        invite_written(c);
    else if (c->what == REMOVE)
        call_ask(call, &forget_dir, reply_written);
    else
        await_revocation(c);
}

static const char *remove_line(struct keys_call *c, struct access_list *l)
{
    struct access_line *known = access_by_name(l, c->removed);
    if (!known)
        return "no key has this name: the file keys lists all";
    access_remove(l, known);
    return NULL;
}

static const char *add_line(struct keys_call *c, struct access_list *l)
{
    struct access_line *known = access_by_name(l, c->invited.name);
    if (known && !known->once)
        return "a key has this name already: remove it first (echo \"remove NAME\" > keys)";
    if (known)
        access_remove(l, known);
    if (l->n >= ACCESS_LINES_MAX)
        return "there are too many keys: remove some first";
    c->invited.until_s = c->now_s + ACCESS_INVITE_S;
    access_add(l, &c->invited);
    return NULL;
}

/* Returns NULL, or the reason for a refusal. */
static const char *change(struct keys_call *c, struct access_list *l)
{
    switch (c->what) {
    case INVITE:
        return add_line(c, l);
    case REMOVE:
        return remove_line(c, l);
    case RENEWED:
        l->has_cluster = true;
        memcpy(l->cluster, c->renewed, sizeof l->cluster);
        break;
    }
    return NULL;
}

static void list_known(struct call *call, const struct client_effect *e)
{
    struct keys_call *c = (struct keys_call *)call;
    struct access_list l = {0};
    struct buf text = {0};
    if (e->err) {
        refuse(c, e->err, e->why);
        return;
    }
    uint64_t version = e->reply->attr.version;
    const char *why =
        access_parse(e->reply->data, &l, &text) ? "the list of keys is damaged: the file keys shows it" : change(c, &l);
    if (why) {
        refuse(c, RGKV_INVALID, why);
    } else {
        access_print(&l, &text);
        struct kv_request q = access_put(buf_bytes(&text), version);
        call_ask(call, &q, list_written);
    }
    access_release(&l);
    buf_release(&text);
}

static void touched(struct call *call, const struct client_effect *e)
{
    struct keys_call *c = (struct keys_call *)call;
    struct kv_request q = access_get();
    if (e->err) {
        refuse(c, e->err, e->why);
        return;
    }
    c->now_s = e->reply->shard_time_us / 1000000;
    call_ask(call, &q, list_known);
}

static void touch(struct keys_call *c)
{
    struct kv_request q = access_touch();
    call_ask(&c->call, &q, touched);
}

/* ---- the cluster's own key ---- */

static void ask_metrics(struct keys_call *c, call_done *done)
{
    call_ask_any(&c->call, &(struct client_request){.kind = CLIENT_READ, .read = CTRL_READ_METRICS}, done);
}

static void refuse_for_node(struct keys_call *c, const char *addr, const char *trouble)
{
    char why[ADDR_BYTES_MAX + 160];
    snprintf(why, sizeof why, "%s %s", addr, trouble);
    refuse(c, RGKV_BUSY, *addr ? why : "no node has reported its key yet: try again");
}

static void revoked(struct keys_call *c)
{
    struct buf why = {0};
    /* The cluster has revoked the key, so the write succeeds: the file can be copied here from a node. */
    if (renewal_end(key_file_of(c), &why))
        call_record(&c->call, EIO, (const char *)why.data);
    buf_release(&why);
    reply_written(&c->call, NULL);
}

static void pause_over(struct call *call, enum rgkv_err err, const char *why)
{
    if (err)
        refuse((struct keys_call *)call, RGKV_UNKNOWN, "interrupted; nodes may still accept the old key");
    else
        await_revocation((struct keys_call *)call);
}

static void revocation_polled(struct call *call, const struct client_effect *e)
{
    struct keys_call *c = (struct keys_call *)call;
    char addr[ADDR_BYTES_MAX];
    if (e->err)
        refuse(c, e->err, e->why);
    else if (renewal_slowest(e->text, c->renewed, addr) == RENEWAL_NEW_KEY)
        revoked(c);
    else if (c->polls++ < REVOKE_POLLS_MAX)
        call_sleep(call, POLL_MS, pause_over);
    else
        refuse_for_node(c, addr, "still accepts the old key: see its log");
}

/* The write succeeds only when every node that answers has dropped the old key. */
static void await_revocation(struct keys_call *c) { ask_metrics(c, revocation_polled); }

static void nodes_known(struct call *call, const struct client_effect *e)
{
    struct keys_call *c = (struct keys_call *)call;
    char addr[ADDR_BYTES_MAX];
    if (e->err)
        refuse(c, e->err, e->why);
    else if (renewal_slowest(e->text, c->renewed, addr) == RENEWAL_OLD_KEY)
        refuse_for_node(
            c, addr,
            "has only the old key: copy the new key file there first (if rgkvd is a service there, restart it)");
    else
        touch(c);
}

/* ---- commands ---- */

enum keys_word { WORD_REMOVE, WORD_RENEW, WORD_RENEW_END, WORD_UNKNOWN };

/* Copies the operand of `remove`, which may be in double quotes. False: no credential can have that name. */
static bool take_removed(struct keys_call *c, struct bytes word)
{
    struct buf unquoted = {0};
    struct bytes rest = word;
    bool is_quoted = bytes_starts(word, bytes_str("\"")) && quote_take_name(&rest, &unquoted) && !rest.len;
    struct bytes name = is_quoted ? buf_bytes(&unquoted) : word;
    bool fits = name.len && name.len < sizeof c->removed && !memchr(name.data, 0, name.len);
    if (fits)
        memcpy(c->removed, name.data, name.len);
    buf_release(&unquoted);
    return fits;
}

static bool ends_command(struct bytes word) { return !word.len || word.data[0] == '#'; }

static enum keys_word word_of(struct keys_call *c, struct bytes line)
{
    struct bytes verb = bytes_take_word(&line, BLANKS), operand = bytes_take_word(&line, BLANKS);
    bool is_renew = bytes_eq(verb, bytes_str("renew"));
    if (ends_command(operand))
        return is_renew ? WORD_RENEW : WORD_UNKNOWN;
    if (!ends_command(bytes_take_word(&line, BLANKS)))
        return WORD_UNKNOWN;
    if (bytes_eq(verb, bytes_str("remove")) && take_removed(c, operand))
        return WORD_REMOVE;
    return is_renew && bytes_eq(operand, bytes_str("end")) ? WORD_RENEW_END : WORD_UNKNOWN;
}

static void write_keys(struct keys_call *c, struct bytes text)
{
    struct buf why = {0};
    enum keys_word word = word_of(c, text);
    enum rgkv_err err = word == WORD_RENEW       ? renewal_begin(key_file_of(c), &why)
                        : word == WORD_RENEW_END ? renewal_public_key(key_file_of(c), c->renewed, &why)
                                                 : RGKV_OK;
    buf_put_u8(&why, 0);
    c->what = word == WORD_REMOVE ? REMOVE : RENEWED;
    if (word == WORD_UNKNOWN)
        refuse(c, RGKV_INVALID,
               "write remove NAME, renew, or renew end, one command on each line. To make a key for another machine, "
               "run rgkvfs invite");
    else if (err)
        refuse(c, err, (const char *)why.data);
    else if (word == WORD_RENEW)
        reply_written(&c->call, NULL);
    else if (word == WORD_RENEW_END)
        ask_metrics(c, nodes_known);
    else
        touch(c);
    buf_release(&why);
}

static enum rgkv_err parse_invite(struct keys_call *c, struct bytes text, struct invite *ret_i, struct buf *why)
{
    const struct options *o = c->call.m->options;
    struct key_text t;
    enum rgkv_err err = invite_parse(text, o->mountpoint, ret_i, why);
    if (err)
        return err;
    /* Such a mount follows its directory through renames, so it does not know the directory's current path. */
    if (ret_i->names_mountpoint && (o->prefix[0] || o->volume[0]))
        return FAILURE(why, RGKV_INVALID,
                       "this mount shows only one directory: write the path from the cluster's root");
    /* A key file names the cluster's public key, which a mount without a key does not know. */
    if (!make_file(c, &t, why))
        return RGKV_NOT_PERMITTED;
    c->invited = ret_i->line;
    key_new(&c->secret);
    key_public(&c->secret, c->invited.key);
    return RGKV_OK;
}

static void ambiguity_known(struct call *call, const struct client_effect *e)
{
    struct keys_call *c = (struct keys_call *)call;
    if (e->err == RGKV_NOT_FOUND || e->err == RGKV_NOT_DIR)
        touch(c);
    else if (e->err)
        refuse(c, e->err, e->why);
    else
        refuse(c, RGKV_INVALID,
               "the path is ambiguous, because the cluster has a directory with the path of this mount point: write it "
               "from the cluster's root, without the first slash");
}

/* Refuses the invite if the cluster contains a directory with the mount point's path. With a mount at /data, the path
 * /data/web could then also mean the cluster's data/web, because the list of keys writes it that way. */
static void check_ambiguity(struct keys_call *c)
{
    const char *mountpoint = c->call.m->options->mountpoint;
    struct kv_request q = {.op = KV_STAT, .key = bytes_str(mountpoint + strspn(mountpoint, "/"))};
    call_ask(&c->call, &q, ambiguity_known);
}

static void write_invite(struct keys_call *c, struct bytes text)
{
    struct buf why = {0};
    struct invite invite;
    enum rgkv_err err = parse_invite(c, text, &invite, &why);
    if (err)
        refuse(c, err, buf_string(&why));
    else if (invite.names_mountpoint)
        check_ambiguity(c);
    else
        touch(c);
    buf_release(&why);
}

void control_keys_write(struct control_write *w, struct bytes text)
{
    struct keys_call *c = control_write_begin(w, sizeof *c);
    c->call.release = release;
    c->write = w;
    if (w->invite)
        write_invite(c, text);
    else
        write_keys(c, text);
}
