/* The fields of CTRL_MACHINES and CTRL_MACHINES_STEP (machines.h). */
#ifndef RGKV_CTRL_MACHINES_COMMAND_H
#define RGKV_CTRL_MACHINES_COMMAND_H

#include "base/bytes.h"

#define MACHINE_NAME_BYTES_MAX 96u /* An address or a host name, with its NUL. */
#define HEAL_S_DEFAULT 1800u
#define HEAL_S_MIN 5u
#define HEAL_S_MAX (366u * 86400u)
#define MACHINES_NEED_UPGRADE FORMAT_NEEDED("this needs", FORMAT_MACHINES)

/* The comments name the fields that an action uses. gid, member, node and addr are those of struct ctrl_command. */
enum machines_action {
    /* An administrator's actions. The controller's leader turns the names into node, addr and successor. */
    MACHINES_SET_COPIES, /* copies */
    MACHINES_SET_HEAL,   /* heal_s */
    MACHINES_REMOVE,     /* name, force */
    MACHINES_REPLACE,    /* name, successor_name, force */
    MACHINES_KEEP,       /* name: cancels the removal or replacement of that machine. */
    /* The planner's steps. Each but the first applies only to the view that has `view_version`. */
    MACHINES_RECORD,      /* node, addr, silent_s */
    MACHINES_ASSIGN,      /* node, addr, successor: a healing begins, or changes its successor. With 0 it drains. */
    MACHINES_CANCEL,      /* node */
    MACHINES_FINISH,      /* node: the machine has left its last group. */
    MACHINES_FORGET,      /* node */
    MACHINES_ADD_MEMBER,  /* gid, node, addr, member. The new member replaces `member`; with 0 it is a non-voter. */
    MACHINES_DROP_MEMBER, /* gid, member */
    MACHINES_GIVE_VOTE,   /* gid, member, and second_member unless that is 0 */
    MACHINES_TAKE_VOTE,   /* gid, member */
    MACHINES_ACTION_LAST = MACHINES_TAKE_VOTE
};
static inline bool machines_action_is_admin(enum machines_action action) { return action <= MACHINES_KEEP; }

struct machines_command {
    enum machines_action action;
    bool force;
    uint32_t copies, heal_s, silent_s;
    uint64_t successor; /* A node id, or 0. */
    uint64_t second_member;
    uint64_t view_version;
    char name[MACHINE_NAME_BYTES_MAX], successor_name[MACHINE_NAME_BYTES_MAX];
};

#endif
