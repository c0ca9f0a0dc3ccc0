/* rgkv-bench: a closed loop of N logical clients, which share one client engine by default.
 *
 *     rgkv-bench --controllers A,B,C [--join "GID H:P H:P H:P"] [--op put|get|append|delete] [--clients N] [--value-bytes N]
 *                [--seconds S] [--warmup S] [--keys N] [--prefix TEXT] [--timeout S] [--connections N] [--verify]
 *
 * Each logical client sends its next request when its last one was answered. Keys are bench-0 … at the top level,
 * drawn at random, so they spread over all shards. It warms up first: every key is written once, then the load runs for --warmup seconds that
 * do not count. Each write sends another value, which cannot be compressed. With --join and --seconds 0 it only joins.
 * --prefix replaces "bench-"; it may name a directory. --op delete removes every key once, in order, and then ends.
 * --connections spreads the clients over N engines. Like a mount, each engine has its own connection to a node.
 * --verify reads every key back after the clock has stopped. No other program may write these keys meanwhile.
 * Prints one line; exit status 1 if any request failed or any value is wrong. */
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/prng.h"
#include "ctrl/text/text.h"
#include "loop/clock.h"
#include "net/net_client.h"
#include "tests/bench/hist.h"

#define JOIN_GROUPS_MAX 64u
#define JOIN_TIMEOUT_US (60u * 1000000u)
#define FILLERS_MIN 64u                /* one client alone would take minutes to write every key */
#define POOL_BYTES (1u << 20)          /* a value is a piece of the pool that begins anywhere in it */

struct options {
    struct net_client_options client;
    const char *join, *op_name, *prefix;
    enum kv_op op;
    unsigned clients, connections, keys;
    size_t value_bytes;
    double seconds, warmup;
    uint64_t timeout_us;
    bool verify;
};

/* What a key must hold, by the replies to its writes. */
struct expected {
    uint64_t version;              /* of the newest write */
    uint64_t size;
    const uint8_t *tail;           /* the value of the newest write, in the pool */
};

struct bench {
    struct options o;
    uv_loop_t loop;
    struct net_client **engines;   /* o.connections */
    struct expected *expected;     /* o.keys; NULL without --verify */
    struct prng prng;
    uint8_t *pool;                 /* POOL_BYTES and a value's length */
    struct worker *workers;
    unsigned n_workers;            /* those beyond o.clients only fill */
    unsigned filled, filling;      /* keys whose first write was begun; workers that still write them */
    unsigned deleted;              /* keys whose deletion was begun */
    unsigned verified;             /* keys whose reading back was begun */
    unsigned running;              /* workers that are not done yet */
    uint64_t now_us;               /* of the last answer */
    uint64_t measure_us, end_us, last_us;
    uint64_t errors;
    char last_why[200];
    struct hist hist;
    bool failed;
    unsigned closed;               /* engines */
};

struct worker {
    struct bench *bench;
    struct net_client *engine;
    unsigned key;                  /* of the request in flight */
    const uint8_t *value;
    uint64_t sent_us;
    bool filling;
};

/* ---- requests ---- */

static void next(struct worker *w);

static void note_error(struct bench *b, const struct client_effect *e)
{
    b->errors++;
    snprintf(b->last_why, sizeof(b->last_why), "%s (%s)", rgkv_err_name(e->err), e->why);
}

static void note_wrong_value(const struct worker *w)
{
    struct bench *b = w->bench;
    b->errors++;
    snprintf(b->last_why, sizeof(b->last_why), "%s%u does not hold what was written", b->o.prefix, w->key);
}

/* Writes of one key overlap, so their versions decide which one is the newest. */
static void note_reply(const struct worker *w, const struct client_effect *e)
{
    struct expected *x = &w->bench->expected[w->key];
    size_t bytes = w->bench->o.value_bytes;
    if (e->op == KV_GET) {
        if (e->reply->data.len != bytes)
            note_wrong_value(w);
        return;
    }
    x->size = e->op == KV_APPEND ? x->size + bytes : bytes;
    if (e->reply->attr.version > x->version) {
        x->version = e->reply->attr.version;
        x->tail = w->value;
    }
}

static void on_answer(void *arg, const struct client_effect *e)
{
    struct worker *w = arg;
    struct bench *b = w->bench;
    b->now_us = clock_now_us();
    if (!e->err && b->expected)
        note_reply(w, e);
    if (e->err)
        note_error(b, e);
    else if (!w->filling && b->now_us >= b->measure_us) {
        hist_add(&b->hist, b->now_us - w->sent_us);
        b->last_us = b->now_us;
    }
    next(w);
}

static void send_request(struct worker *w, struct kv_request *q, unsigned key, net_client_done *done)
{
    const struct options *o = &w->bench->o;
    char name[KEY_BYTES_MAX];
    snprintf(name, sizeof(name), "%s%u", o->prefix, key);
    q->key = bytes_str(name);
    w->key = key;
    net_client_submit(w->engine, &(struct client_request){.kind = CLIENT_KV, .kv = q}, o->timeout_us, done, w);
}

static void submit(struct worker *w, enum kv_op op, unsigned key)
{
    struct bench *b = w->bench;
    struct kv_request q = {.op = op, .mode = 0644};
    if (op == KV_GET)
        q.length = DATA_BYTES_MAX;
    else if (op != KV_DELETE)
        q.data = bytes_of(b->pool + prng_below(&b->prng, POOL_BYTES), b->o.value_bytes);
    w->sent_us = b->now_us;
    w->value = q.data.data;
    send_request(w, &q, key, on_answer);
}

static void on_closed(void *arg)
{
    struct bench *b = arg;
    b->closed++;
}

static void worker_done(struct bench *b)
{
    if (--b->running == 0)
        uv_stop(&b->loop);
}

static void verify_next(struct worker *w);

static void on_read_back(void *arg, const struct client_effect *e)
{
    struct worker *w = arg;
    struct bench *b = w->bench;
    if (e->err)
        note_error(b, e);
    else if (!bytes_eq(e->reply->data, bytes_of(b->expected[w->key].tail, b->o.value_bytes)))
        note_wrong_value(w);
    verify_next(w);
}

/* Reads from the start of the newest write to the key's end, so a wrong size shows, too. */
static void verify_next(struct worker *w)
{
    struct bench *b = w->bench;
    if (b->verified == b->o.keys) {
        worker_done(b);
        return;
    }
    unsigned key = b->verified++;
    struct kv_request q = {.op = KV_GET, .offset = b->expected[key].size - b->o.value_bytes, .length = DATA_BYTES_MAX};
    send_request(w, &q, key, on_read_back);
}

static void verify(struct bench *b)
{
    b->running = b->n_workers;
    for (unsigned i = 0; i < b->n_workers; i++)
        verify_next(&b->workers[i]);
    uv_run(&b->loop, UV_RUN_DEFAULT);
}

static void start_clock(struct bench *b)
{
    b->measure_us = b->now_us + (uint64_t)(b->o.warmup * 1e6);
    b->end_us = b->measure_us + (uint64_t)(b->o.seconds * 1e6);
}

static void fill_next(struct worker *w)
{
    struct bench *b = w->bench;
    if (b->filled < b->o.keys) {
        submit(w, KV_PUT, b->filled++);
        return;
    }
    if (--b->filling > 0)
        return; /* the others' writes are under way: nobody reads before the last one is there */
    start_clock(b);
    for (unsigned i = 0; i < b->o.clients; i++) {
        b->workers[i].filling = false;
        next(&b->workers[i]);
    }
}

static void next(struct worker *w)
{
    struct bench *b = w->bench;
    if (w->filling)
        fill_next(w);
    else if (b->now_us >= b->end_us || b->deleted == b->o.keys)
        worker_done(b);
    else if (b->o.op == KV_DELETE)
        submit(w, KV_DELETE, b->deleted++);
    else
        submit(w, b->o.op, (unsigned)prng_below(&b->prng, b->o.keys));
}

static void start(struct bench *b)
{
    b->running = b->o.clients;
    b->filling = b->n_workers;
    for (unsigned i = 0; i < b->n_workers; i++)
        b->workers[i] = (struct worker){.bench = b, .engine = b->engines[i % b->o.connections], .filling = true};
    for (unsigned i = 0; i < b->n_workers; i++)
        next(&b->workers[i]);
}

/* ---- joining ---- */

static void on_joined(void *arg, const struct client_effect *e)
{
    struct bench *b = arg;
    if (e->err) {
        const char *why = e->result && e->result->why[0] ? e->result->why : e->why;
        fprintf(stderr, "rgkv-bench: join: %s\n", why);
        b->failed = true;
    }
    if (e->err || b->o.seconds <= 0)
        uv_stop(&b->loop);
    else
        start(b);
}

static void join(struct bench *b)
{
    static struct ctrl_join_group groups[JOIN_GROUPS_MAX];
    struct buf why = {0};
    unsigned n;
    if (ctrl_parse_join(bytes_str(b->o.join), groups, JOIN_GROUPS_MAX, &n, &why)) {
        fprintf(stderr, "rgkv-bench: --join: %.*s\n", (int)why.len, (const char *)why.data);
        exit(2);
    }
    struct ctrl_command c = {.op = CTRL_JOIN, .n_groups = n, .groups = groups};
    net_client_submit(b->engines[0], &(struct client_request){.kind = CLIENT_ADMIN, .admin = &c}, JOIN_TIMEOUT_US, on_joined, b);
}

/* ---- the program ---- */

_Noreturn static void usage(const char *what)
{
    fprintf(stderr, "rgkv-bench: %s\nrgkv-bench --controllers A,B,C [--join \"GID H:P ...\"] [--op put|get|append|delete] [--clients N]"
                    " [--value-bytes N] [--seconds S] [--warmup S] [--keys N] [--prefix TEXT] [--timeout S] [--connections N] [--verify]\n", what);
    exit(2);
}

static double positive(const char *text)
{
    char *end;
    double n = strtod(text, &end);
    if (end == text || *end || !(n >= 0) || n > 1e9)
        usage("a number is malformed");
    return n;
}

static enum kv_op op_of(const char *name)
{
    if (strcmp(name, "put") == 0)
        return KV_PUT;
    if (strcmp(name, "get") == 0)
        return KV_GET;
    if (strcmp(name, "delete") == 0)
        return KV_DELETE;
    if (strcmp(name, "append") != 0)
        usage("--op is put, get, append or delete");
    return KV_APPEND;
}

static void take_controllers(struct options *o)
{
    struct buf why = {0};
    if (ctrl_parse_addrs(bytes_str(optarg), o->client.controllers, MEMBERS_MAX, &o->client.n_controllers, &why))
        usage("--controllers is malformed");
    buf_release(&why);
}

static void take(struct options *o, int letter)
{
    switch (letter) {
    case 'c':
        take_controllers(o);
        break;
    case 'j': o->join = optarg; break;
    case 'o': o->op = op_of(o->op_name = optarg); break;
    case 'n': o->clients = (unsigned)positive(optarg); break;
    case 'v': o->value_bytes = (size_t)positive(optarg); break;
    case 's': o->seconds = positive(optarg); break;
    case 'w': o->warmup = positive(optarg); break;
    case 'k': o->keys = (unsigned)positive(optarg); break;
    case 'p': o->prefix = optarg; break;
    case 't': o->timeout_us = (uint64_t)(positive(optarg) * 1e6); break;
    case 'C': o->connections = (unsigned)positive(optarg); break;
    case 'V': o->verify = true; break;
    default: usage("unknown option");
    }
}

static void parse(int argc, char **argv, struct options *o)
{
    static const struct option words[] = {
        {"controllers", 1, NULL, 'c'}, {"join", 1, NULL, 'j'}, {"op", 1, NULL, 'o'}, {"clients", 1, NULL, 'n'},
        {"value-bytes", 1, NULL, 'v'}, {"seconds", 1, NULL, 's'}, {"warmup", 1, NULL, 'w'}, {"keys", 1, NULL, 'k'},
        {"prefix", 1, NULL, 'p'}, {"timeout", 1, NULL, 't'}, {"connections", 1, NULL, 'C'}, {"verify", 0, NULL, 'V'}, {0}};
    *o = (struct options){.op = KV_PUT, .op_name = "put", .prefix = "bench-", .clients = 64, .keys = 10000, .value_bytes = 256,
                          .connections = 1, .seconds = 5, .warmup = 1, .timeout_us = 30000000};
    for (int letter; (letter = getopt_long(argc, argv, "", words, NULL)) != -1;)
        take(o, letter);
    if (o->client.n_controllers == 0 || optind < argc)
        usage("--controllers is missing, or there are words too many");
    if (o->clients == 0 || o->keys == 0 || o->value_bytes > DATA_BYTES_MAX)
        usage("--clients and --keys are at least 1, --value-bytes at most 1048576");
    if (o->connections == 0 || o->connections > o->clients)
        usage("--connections is at least 1, and at most --clients");
    if (o->verify && (o->op == KV_DELETE || o->seconds <= 0))
        usage("--verify needs a run that leaves values");
}

static void print(const struct bench *b)
{
    const struct hist *h = &b->hist;
    double seconds = b->last_us > b->measure_us ? (double)(b->last_us - b->measure_us) / 1e6 : 0;
    printf("op=%s clients=%u value=%zu ops_per_s=%.0f p50_us=%llu p99_us=%llu p999_us=%llu max_us=%llu errors=%llu\n",
           b->o.op_name, b->o.clients, b->o.value_bytes, seconds > 0 ? (double)h->n / seconds : 0,
           (unsigned long long)hist_quantile(h, 0.5), (unsigned long long)hist_quantile(h, 0.99),
           (unsigned long long)hist_quantile(h, 0.999), (unsigned long long)h->max, (unsigned long long)b->errors);
    if (b->errors)
        fprintf(stderr, "rgkv-bench: the last error: %s\n", b->last_why);
}

static void bench_init(struct bench *b)
{
    uv_loop_init(&b->loop);
    prng_init(&b->prng, 1);
    b->pool = mem_alloc(POOL_BYTES + b->o.value_bytes);
    for (size_t i = 0; i < POOL_BYTES + b->o.value_bytes; i++)
        b->pool[i] = (uint8_t)prng_next(&b->prng);
    b->n_workers = MAX(b->o.clients, FILLERS_MIN);
    b->workers = mem_zalloc(b->n_workers * sizeof(*b->workers));
    b->expected = b->o.verify ? mem_zalloc(b->o.keys * sizeof(*b->expected)) : NULL;
    b->engines = mem_zalloc(b->o.connections * sizeof(*b->engines));
    for (unsigned i = 0; i < b->o.connections; i++)
        if (net_client_new(&b->loop, &b->o.client, &b->engines[i]))
            usage("the controllers are malformed");
}

static void bench_release(struct bench *b)
{
    for (unsigned i = 0; i < b->o.connections; i++)
        net_client_close(b->engines[i], on_closed, b);
    while (b->closed < b->o.connections)
        uv_run(&b->loop, UV_RUN_ONCE);
    uv_loop_close(&b->loop);
    mem_free(b->pool);
    mem_free(b->workers);
    mem_free(b->engines);
    mem_free(b->expected);
}

int main(int argc, char **argv)
{
    (void)signal(SIGPIPE, SIG_IGN); /* A write to the socket of a killed node must not end the program. */
    static struct bench b;
    parse(argc, argv, &b.o);
    bench_init(&b);
    if (b.o.join)
        join(&b);
    else
        start(&b);
    uv_run(&b.loop, UV_RUN_DEFAULT);
    if (b.o.verify && !b.failed && !b.errors)
        verify(&b);
    if (!b.failed && b.o.seconds > 0)
        print(&b);
    bench_release(&b);
    return b.failed || b.errors;
}
