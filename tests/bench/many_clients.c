/* many-clients A,B,C N KEY: N clients connect to the cluster with these controllers and leave again, as the mounts of
 * short jobs do. Each appends a byte to the key, and so leaves a session in its shard. The exit status is 1 after the
 * first append that fails. */
#include <stdio.h>
#include <stdlib.h>

#include "tests/bench/client_load.h"

#define AT_ONCE 32u

static uv_loop_t loop;
static const char *controllers, *key;
static unsigned long begun, wanted;

static void next_client(void *unused);

static void answered(void *client, const struct client_effect *e)
{
    if (e->err) {
        fprintf(stderr, "many-clients: after %lu clients: %s\n", begun, e->why);
        exit(1);
    }
    net_client_close(client, next_client, NULL);
}

static void next_client(void *unused)
{
    if (begun == wanted)
        return;
    begun++;
    struct net_client *client = load_client(&loop, controllers);
    struct kv_request q = {.op = KV_APPEND, .key = bytes_str(key), .data = bytes_str("x"), .mode = 0644};
    if (!client) {
        fprintf(stderr, "many-clients: the controllers are malformed\n");
        exit(2);
    }
    net_client_submit(client, &(struct client_request){.kind = CLIENT_KV, .kv = &q}, LOAD_TIMEOUT_US, answered, client);
}

int main(int argc, char **argv)
{
    if (argc != 4) {
        fprintf(stderr, "usage: many-clients A,B,C N KEY\n");
        return 2;
    }
    controllers = argv[1];
    wanted = strtoul(argv[2], NULL, 10);
    key = argv[3];
    uv_loop_init(&loop);
    for (unsigned i = 0; i < AT_ONCE; i++)
        next_client(NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    return uv_loop_close(&loop) != 0;
}
