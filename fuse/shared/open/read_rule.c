#include "fuse/shared/open/read_rule.h"

#include "base/base.h"

/* The first case whose facts all hold decides. */
static const struct read_case {
    unsigned facts;
    enum read_choice choice;
} cases[] = {
    {READ_UNPINNED, READ_NEWEST},
    {READ_SHARED_PAGES_OUTDATED, READ_NEWEST},
    /* A lock leads to the newest version, and the kernel's pages follow. Running code must stay as it is. */
    {READ_LOCKED | READ_ONLY_MAPPED, READ_FOLLOW},
    {READ_LOCKED, READ_NEWEST},
    /* The kernel caches pages of the pinned version, and pages of a new value must not mix with them. */
    {READ_PAGED | READ_FOREIGN_PAGES, READ_FOLLOW},
    {READ_RENEWED, READ_NEWEST},
    {READ_PAGED, READ_FOLLOW},
    /* A value that this mount has stored shows to a descriptor that has read nothing yet, or that has O_RDWR. */
    {READ_REPLACED_HERE | READ_NOTHING_READ, READ_NEWEST},
    {READ_REPLACED_HERE | READ_MAY_WRITE, READ_NEWEST},
    /* An empty version has no bytes that could mix. */
    {READ_AT_START | READ_AT_END, READ_NEWEST},
    /* The program gets the version whose size it has just learnt. */
    {READ_JUST_SHOWN, READ_FOLLOW},
    /* A new pass begins, or a database reads another page. */
    {READ_AT_START, READ_NEWEST},
    {READ_SEEKS | READ_MAY_WRITE, READ_NEWEST},
    /* A reader gets the end of its version once. A reader that goes on follows the file: tail -f tries again at the
     * end, and rsyslog first reads its last block again. */
    {READ_END_SEEN, READ_NEWEST},
};

enum read_choice read_rule(unsigned facts)
{
    for (size_t i = 0; i < ARRAY_LEN(cases); i++)
        if ((facts & cases[i].facts) == cases[i].facts)
            return cases[i].choice;
    return READ_FOLLOW;
}
