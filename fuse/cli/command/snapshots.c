/* rgkvfs snapshots [--json] */
#include <stdio.h>

#include "ctrl/snapshot/list_json.h"
#include "fuse/cli/command/files.h"
#include "fuse/cli/command/table.h"

#define LIST_FILE "json/snapshots"

int command_snapshots(const struct invocation *in)
{
    struct buf text = {0};
    int number = reply_read(in->mount, LIST_FILE, &text);
    if (!number && !in->json) {
        json_t *list = json_parse(buf_bytes(&text));
        buf_clear(&text);
        fs_snapshot_list_print(list, &text);
        json_decref(list);
    }
    if (number)
        command_complain(in->mount, LIST_FILE, number);
    else
        fwrite(text.data, 1, text.len, stdout);
    buf_release(&text);
    return !number ? COMMAND_OK : number == EPERM ? COMMAND_REFUSED : COMMAND_DOWN;
}
