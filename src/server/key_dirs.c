#include "server/key_dirs.h"

#include "loop/clock.h"
#include "auth/key_dir.h"

/* Lifetime of a result. It is longer than a client's pause between two retries, so a retry finds the result. */
#define CURRENT_US 1000000u

struct entry {
    struct entry *next;
    uint8_t key[ED25519_BYTES];
    struct key_dirs *set;
    uint64_t number;
    uint64_t found_us; /* End of the last search. 0: none succeeded. */
    bool searching, outdated;
    struct key_dir search;
};

struct key_dirs {
    net_client_sender *send;
    void *arg;
    struct entry *entries;
};

struct key_dirs *key_dirs_new(net_client_sender *send, void *arg)
{
    struct key_dirs *s = mem_zalloc(sizeof(*s));
    s->send = send;
    s->arg = arg;
    return s;
}

void key_dirs_free(struct key_dirs *s)
{
    for (struct entry *e = s->entries, *next; e; e = next) {
        next = e->next;
        mem_free(e);
    }
    mem_free(s);
}

static void on_reply(void *arg, const struct client_effect *reply);

static void advance(struct entry *e)
{
    struct kv_request q;
    e->searching = key_dir_next(&e->search, &q);
    if (e->searching) {
        e->set->send(e->set->arg, &q, on_reply, e);
    } else if (e->search.err) {
        e->outdated = true;
    } else {
        e->number = e->search.number;
        e->found_us = clock_now_us();
    }
}

static void on_reply(void *arg, const struct client_effect *reply)
{
    struct entry *e = arg;
    key_dir_replied(&e->search, reply->err, reply->reply);
    advance(e);
}

static void search(struct entry *e, const struct access_line *l)
{
    if (e->searching)
        return;
    e->outdated = false;
    key_dir_init(&e->search, l, NULL);
    advance(e);
}

static struct entry *entry_of(struct key_dirs *s, const struct access_line *l)
{
    struct entry *e = s->entries;
    while (e && memcmp(e->key, l->key, ED25519_BYTES) != 0)
        e = e->next;
    if (e)
        return e;
    e = mem_zalloc(sizeof(*e));
    e->set = s;
    e->outdated = true;
    memcpy(e->key, l->key, ED25519_BYTES);
    e->next = s->entries;
    s->entries = e;
    return e;
}

uint64_t key_dirs_number(struct key_dirs *s, const struct access_line *l)
{
    struct entry *e = entry_of(s, l);
    if (e->outdated)
        search(e, l);
    return e->number;
}

bool key_dirs_search(struct key_dirs *s, const struct access_line *l)
{
    struct entry *e = entry_of(s, l);
    if (e->found_us && clock_now_us() - e->found_us < CURRENT_US)
        return false;
    search(e, l);
    return true;
}

void key_dirs_list_changed(struct key_dirs *s, const struct access_list *list)
{
    for (struct entry **at = &s->entries; *at;) {
        struct entry *e = *at;
        e->outdated = true;
        if (e->searching || access_by_key(list, e->key)) {
            at = &e->next;
        } else {
            *at = e->next;
            mem_free(e);
        }
    }
}
