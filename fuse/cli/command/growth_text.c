#include "fuse/cli/command/growth_text.h"

#include "ctrl/status/phrase.h"
#include "fuse/cli/frame/reply.h"
#include "fuse/host/files.h"

static bool grows(struct bytes text) { return reply_has(text, "grow", NULL); }
static bool is_spare(struct bytes line) { return reply_has(line, "role", "spare"); }

static bool has_more_members_than_copies(struct bytes text)
{
    uint64_t members = 0;
    for (struct bytes line, rest = text; (line = reply_take_line(&rest, "role", NULL)).len;)
        members += !reply_has(line, "groups", "-");
    return members > reply_number(text, "copies");
}

bool growth_text_has_share(struct bytes text, struct bytes own)
{
    bool is_successor = reply_line(text, "successor", reply_field(own, "node").text).len;
    bool is_member = reply_has(own, "role", "voter") || reply_has(own, "role", "copying");
    return grows(text) && has_more_members_than_copies(text) && is_member && !is_successor &&
           !reply_has(own, "blocked", NULL);
}

/* The first machines of a cluster add copies, and not room. */
static bool could_add_room(struct bytes text, struct bytes own)
{
    return grows(text) && (is_spare(own) || has_more_members_than_copies(text));
}

bool growth_text_lacks_figures(struct bytes text, struct bytes own)
{
    return could_add_room(text, own) && !reply_has(own, "adds_bytes", NULL);
}

static void print_price(struct bytes text, struct buf *out)
{
    uint64_t copies = reply_number(text, "copies");
    buf_printf(out,
               "With more than %lu machines, no single machine holds all files. Each file keeps %lu copies, but one\n"
               "surviving machine cannot restore the whole cluster. Keep backups, and see rgkv-growth(7).\n",
               copies, copies);
}

static void print_added_room(struct bytes text, struct bytes own, struct buf *out)
{
    uint64_t added_bytes = reply_number(own, "adds_bytes");
    if (!reply_has(own, "adds_bytes", NULL))
        buf_printf(out, "The capacity that it adds is not known while reports are missing: see rgkvfs status.\n");
    else if (!added_bytes)
        buf_printf(out, "It adds no capacity: %s.\n", reply_field(own, "adds_none").text);
    else
        buf_printf(out, "It adds %s of capacity, so that the cluster can hold %s.\n", phrase_bytes(added_bytes).text,
                   phrase_bytes(reply_number(text, "capacity_bytes")).text);
    if (reply_has(text, "grow", "paused"))
        buf_printf(out, "To resume the balancing after a command by hand, run: rgkvfs grow on\n");
    else if (added_bytes && is_spare(own))
        buf_printf(out, "It gets no files yet: rgkvfs status says what the balancing waits for.\n");
    if (!is_spare(own))
        print_price(text, out);
}

void growth_text_print_arrival(struct bytes text, struct bytes own, bool is_kept_spare, struct buf *out)
{
    if (is_kept_spare && is_spare(own))
        buf_printf(out, "It adds no capacity, because it is kept free for healing. To undo that, delete --spare "
                        "in\n" SETUP_NODE_FILE ", and run: systemctl restart rgkvd\n");
    else if (could_add_room(text, own))
        print_added_room(text, own, out);
    else if (is_spare(own) && !reply_has(text, "copies", "off"))
        buf_printf(out, "It adds no capacity, because growth is off. To use all machines, run: rgkvfs grow on\n");
}

void growth_text_print_setting(struct bytes text, struct buf *out)
{
    uint64_t capacity_bytes = reply_number(text, "capacity_bytes");
    if (!grows(text)) {
        buf_printf(out, "Growth is off. Balancing moves no more files, and additional machines become spares.\n");
        return;
    }
    buf_printf(out, "Growth is on: each machine beyond the first %lu adds capacity.", reply_number(text, "copies"));
    if (capacity_bytes)
        buf_printf(out, " The cluster can hold %s.", phrase_bytes(capacity_bytes).text);
    buf_put_u8(out, '\n');
    print_price(text, out);
}
