/* rgkvfs page. The command only writes a file that the running node polls (net/page_file.h, P143). It never starts or
 * stops a node, and never edits the node's options. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "fuse/cli/command/outcome.h"
#include "fuse/cli/command/table.h"
#include "fuse/cli/setup/defaults.h"
#include "fuse/cli/setup/host.h"
#include "fuse/cli/setup/page_address.h"
#include "fuse/host/output.h"
#include "loop/clock.h"
#include "net/page_file.h"

#define PORT_MIN 1024u /* The node's service has no privileges. */
#define WAIT_US 15000000u
#define POLL_US 100000u

struct page_setting {
    struct page_address address; /* Empty: the page is off. */
    const char *option_place;    /* Where the user has written --http, which overrides the file; or NULL. */
};

/* ---- the setting ---- */

static enum rgkv_err find_option(const char *options, const char *place, struct page_setting *s, struct buf *why)
{
    char *value = defaults_option(options, "--http");
    enum rgkv_err err = value[0] ? page_address_parse(value, &s->address, why) : RGKV_OK;
    if (value[0])
        s->option_place = place;
    mem_free(value);
    return err ? FAILURE(why, RGKV_CONFLICT, ": correct --http in %s", place) : RGKV_OK;
}

static enum rgkv_err read_options(struct page_setting *s, struct buf *why)
{
    struct buf file = {0}, unit = {0};
    enum rgkv_err err = file_read(SETUP_NODE_FILE, &file, why);
    char *options = defaults_get(buf_bytes(&file), "RGKVD_OPTIONS");
    if (file_exists("/run/systemd", "system"))
        (void)output_read((const char *[]){"systemctl", "show", "-p", "ExecStart", "rgkvd.service", NULL}, &unit);
    if (!err)
        err = find_option(buf_string(&unit), "the unit rgkvd.service", s, why);
    if (!err)
        err = find_option(options, SETUP_NODE_FILE, s, why);
    mem_free(options);
    buf_release(&file);
    buf_release(&unit);
    return err;
}

static enum rgkv_err read_setting(struct page_setting *s, struct buf *why)
{
    char addr[ADDR_BYTES_MAX];
    enum rgkv_err err = read_options(s, why);
    if (err || s->option_place)
        return err;
    err = page_file_read(addr, why);
    return err || !addr[0] ? err : page_address_parse(addr, &s->address, why);
}

/* "" turns the page off. */
static enum rgkv_err store(const char *addr, struct buf *why)
{
    char line[ADDR_BYTES_MAX + 1];
    snprintf(line, sizeof line, "%s\n", addr);
    if (addr[0])
        return file_replace(PAGE_FILE, bytes_str(line), why);
    if (unlink(PAGE_FILE))
        return errno == ENOENT ? RGKV_OK : file_failure(PAGE_FILE, "removed", why);
    file_sync_all(PAGE_FILE_DIR);
    return RGKV_OK;
}

/* ---- the state ---- */

static void print_access(const struct page_address *a)
{
    const struct sockaddr *sa = (const struct sockaddr *)&a->sa;
    char host[HOST_NAME_MAX + 1] = "HOST";
    (void)gethostname(host, sizeof host);
    if (addr_is_wildcard(sa))
        printf("The page is on, at all addresses of this machine: http://%s:%u/\n", host, a->port);
    else
        printf("The page is on: http://%s/\n", a->text);
    if (addr_is_loopback(sa))
        printf("On another computer, run this, and open http://localhost:%u/ there:\n\n"
               "    ssh -L %u:%s %s\n\n"
               "All users and programs of this machine can read the page, without a password.\n",
               a->port, a->port, a->text, host);
    else
        printf("Everyone who reaches TCP port %u can read the page, without a password or encryption.\n", a->port);
    puts("It shows the cluster's state, machines, addresses, mounts and load, and the names and sizes of top-level\n"
         "directories. It shows no contents of files and no secrets, and cannot change anything.");
}

static enum rgkv_err show(const struct page_setting *s, struct buf *why)
{
    if (!s->address.text[0]) {
        puts("The page is off. On a machine with a node, rgkvfs page on turns it on.");
        return RGKV_OK;
    }
    if (page_address_request(&s->address) != PAGE_ANSWERS)
        return FAILURE(why, RGKV_UNREACHABLE, "%s turns the page on at %s, but the page does not answer: %s",
                       s->option_place ? s->option_place : PAGE_FILE, s->address.text,
                       page_address_is_own(&s->address) ? "see systemctl status rgkvd"
                                                        : "this machine does not have that address now");
    print_access(&s->address);
    if (s->option_place)
        printf("The option --http in %s sets the address.\n", s->option_place);
    return RGKV_OK;
}

/* ---- on and off ---- */

static bool await_reply(const struct page_address *a, enum page_reply wanted)
{
    for (uint64_t end_us = clock_now_us() + WAIT_US; clock_now_us() < end_us; usleep(POLL_US))
        if (page_address_request(a) == wanted)
            return true;
    return false;
}

static enum rgkv_err refuse_for_option(const struct page_setting *s, struct buf *why)
{
    return FAILURE(why, RGKV_EXISTS,
                   "--http in %s keeps the page at %s. Remove that option, restart rgkvd while rgkvfs check says "
                   "sound, and repeat this command",
                   s->option_place, s->address.text);
}

static enum rgkv_err close_page(const struct page_address *a, struct buf *why)
{
    enum rgkv_err err = store("", why);
    if (err || await_reply(a, PAGE_ABSENT))
        return err;
    return FAILURE(why, RGKV_UNREACHABLE, "%s is still open: ss -ltnp shows the program that listens there", a->text);
}

static enum rgkv_err turn_off(const struct page_setting *s, struct buf *why)
{
    enum rgkv_err err = s->option_place ? refuse_for_option(s, why) : close_page(&s->address, why);
    if (!err)
        puts("The page is off.");
    return err;
}

static enum rgkv_err check_node(struct buf *why)
{
    if (host_node_runs())
        return RGKV_OK;
    if (file_exists(host_data_dir(), "manifest"))
        return FAILURE(why, RGKV_NOT_FOUND,
                       "the node serves the page, and is stopped. Repeat this command after systemctl start rgkvd");
    return FAILURE(why, RGKV_NOT_FOUND,
                   "this machine has no node in %s. Run this command on a machine with a node: each page shows the "
                   "whole cluster. A node with another --data needs the option --http",
                   host_data_dir());
}

/* The node's port is refused at all addresses, because commands look for a node at that port of loopback. */
static enum rgkv_err check_address(const struct page_address *a, struct buf *why)
{
    struct addr_parts node;
    if (a->port < PORT_MIN)
        return FAILURE(why, RGKV_INVALID, "the page needs a port from %u on, such as " PAGE_DEFAULT_PORT, PORT_MIN);
    if (!addr_split(host_read_node(host_data_dir()).addr, &node) && strtoul(node.port, NULL, 10) == a->port)
        return FAILURE(why, RGKV_CONFLICT, "%u is the port of the node itself: name another port", a->port);
    if (!page_address_is_own(a))
        return FAILURE(why, RGKV_CONFLICT, "%s is not an address of this machine: ip address lists them", a->text);
    return RGKV_OK;
}

/* An old page with the same port is closed first. It could otherwise occupy the port, or reply for the new page. */
static enum rgkv_err move_page(const struct page_address *from, const struct page_address *to, struct buf *why)
{
    enum rgkv_err err = from->port == to->port ? close_page(from, why) : RGKV_OK;
    if (!err)
        err = page_address_check_free(to, why);
    if (!err)
        err = store(to->text, why);
    if (!err && !await_reply(to, PAGE_ANSWERS))
        err = FAILURE(why, RGKV_UNREACHABLE,
                      "the page does not answer at %s: see journalctl -u rgkvd. The running node must have been "
                      "started without --http",
                      to->text);
    if (!err)
        return RGKV_OK;
    buf_put_u8(why, '\n');
    if (!store(from->text, why))
        buf_printf(why, "the page stays %s%s", from->text[0] ? "at " : "off", from->text);
    return err;
}

/* `word` is the user's address, or NULL. */
static enum rgkv_err turn_on(const struct page_setting *s, const char *word, struct buf *why)
{
    struct page_address a;
    enum rgkv_err err = page_address_parse(word ? word : PAGE_DEFAULT_PORT, &a, why);
    if (err)
        return err;
    bool is_same = !strcmp(a.text, s->address.text);
    if (s->option_place)
        return is_same || !word ? show(s, why) : refuse_for_option(s, why);
    err = check_node(why);
    if (!err)
        err = check_address(&a, why);
    if (!err && !(is_same && page_address_request(&a) == PAGE_ANSWERS))
        err = move_page(&s->address, &a, why);
    if (err)
        return err;
    if (!is_same && s->address.text[0])
        printf("The page has left %s.\n", s->address.text);
    print_access(&a);
    return RGKV_OK;
}

static enum rgkv_err run(const struct invocation *in, struct buf *why)
{
    struct page_setting s = {0};
    bool on = in->n_words && in->n_words <= 2 && !strcmp(in->words[0], "on");
    bool off = in->n_words == 1 && !strcmp(in->words[0], "off");
    if (in->n_words && !on && !off)
        return FAILURE(why, RGKV_INVALID, "write rgkvfs page, page on [ADDRESS], or page off");
    if (in->n_words && geteuid())
        return FAILURE(why, RGKV_DENIED, "page %s needs root, because it writes to /etc: use sudo", in->words[0]);
    enum rgkv_err err = read_setting(&s, why);
    if (!in->n_words)
        return err ? err : show(&s, why);
    if (err && err != RGKV_DAMAGED) /* Both `on` and `off` replace a damaged file. */
        return err;
    buf_clear(why);
    return on ? turn_on(&s, in->words[1], why) : turn_off(&s, why);
}

int command_page(const struct invocation *in)
{
    struct buf why = {0};
    return command_end(run(in, &why), &why);
}
