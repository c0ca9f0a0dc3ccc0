#include "fuse/cli/frame/columns.h"

#define WIDTH_MAX 120 /* A wider cell shifts only its own row. The names that Kubernetes gives to snapshots fit. */

static int width_of(struct bytes cell)
{
    int width = 0;
    for (size_t i = 0; i < cell.len; i++)
        width += (cell.data[i] & 0xc0) != 0x80;
    return width;
}

void columns_print(struct bytes lines, struct buf *out)
{
    int widths[COLUMNS_MAX] = {0};
    for (struct bytes rest = lines, line; (line = bytes_take_word(&rest, "\n")).len;)
        for (unsigned i = 0; line.len; i++) {
            int width = width_of(bytes_take_field(&line, '\t'));
            widths[i] = MAX(widths[i], width > WIDTH_MAX ? 0 : width);
        }
    for (struct bytes rest = lines, line; (line = bytes_take_word(&rest, "\n")).len;)
        for (unsigned i = 0; line.len; i++) {
            struct bytes cell = bytes_take_field(&line, '\t');
            buf_put(out, cell);
            buf_printf(out, "%*s", line.len ? MAX(widths[i] - width_of(cell), 0) + 2 : 0, line.len ? "" : "\n");
        }
}
