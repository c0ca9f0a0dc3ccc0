/* What `rgkvfs recover` has learned about the machines. Each reply names more machines, so one address is enough to
 * find all. */
#ifndef RGKV_CLIENT_RECOVER_CENSUS_H
#define RGKV_CLIENT_RECOVER_CENSUS_H

#include "wire/recover.h"

struct recover_machine {
    char addr[ADDR_BYTES_MAX];
    char host[HOST_BYTES_MAX]; /* "": unknown. */
    bool has_answered;         /* At any time. Such a machine is never given up. */
    bool has_account;          /* It has sent its account for a roll call. */
    bool is_named;             /* The user has named it. */
    bool is_mentioned;         /* A node of the cluster lists this address, or answers at it and at another. */
    bool is_first_contact;     /* The command was given its address, and has not learned it from a reply. */
    struct node_state state;   /* Its `node` is 0 if there is none, or if another address reaches the same node. */
    uint64_t since_us;         /* The node's clock at its first state that counts. 0: there is none yet. */
    uint64_t replied_us, reply_id;
};

struct leader_watch { /* A group works once a leader has applied all entries that it had at an earlier moment. */
    uint64_t gid, incarnation, member, last;
    bool works;
};

struct recover_census { /* {0} is empty. */
    uint64_t cluster;   /* That of the first state. It is reliable only if the census is not ambiguous. */
    struct recover_machine *machines;
    struct leader_watch *leaders;
    unsigned n_machines, n_leaders;
};

struct copy_at { /* Valid until the census changes. {0} is before the first copy, or stands for none. */
    const struct recover_machine *machine;
    const struct copy_state *copy;
};

/* Returns the machine, which is added if necessary. Earlier pointers become invalid. NULL: there are too many. */
struct recover_machine *recover_census_add(struct recover_census *c, const char *addr);
/* Records a node's state, or its account for a roll call (ctrl/status/roll_call.h). `text` may be any bytes. */
void recover_census_add_reply(struct recover_census *c, const char *addr, uint64_t id, struct bytes text,
                              uint64_t now_us);
void recover_census_watch_leaders(struct recover_census *c); /* Takes one sample of each leader's progress. */
/* Forgets which groups work. From now on, only replies to the requests after `last_id` can show that again. */
void recover_census_forget_leaders(struct recover_census *c, uint64_t last_id);
/* Marks the machines with this address, with or without its port, or with this host name. False: there is none. */
bool recover_census_name(struct recover_census *c, struct bytes name);
void recover_census_release(struct recover_census *c);

bool recover_census_next_copy(const struct recover_census *c, struct copy_at *at);
bool recover_census_group_works(const struct recover_census *c, uint64_t gid, uint64_t incarnation);
/* True if nodes of several clusters have answered, and the addresses that the command was given do not identify the
 * census's cluster as the intended one. */
bool recover_census_is_ambiguous(const struct recover_census *c);
/* True if an address that the command was given has not sent its state yet, and no node mentions that address. Its
 * machine may belong to another cluster. */
bool recover_census_awaits_stranger(const struct recover_census *c);
const struct recover_machine *recover_census_at(const struct recover_census *c, const char *addr);   /* Or NULL. */
const struct recover_machine *recover_census_of_node(const struct recover_census *c, uint64_t node); /* Or NULL. */
/* Returns a machine whose node gets replies from the node `node` or from `addr`, or NULL. */
const struct recover_machine *recover_census_who_hears(const struct recover_census *c, uint64_t node, const char *addr);

#endif
