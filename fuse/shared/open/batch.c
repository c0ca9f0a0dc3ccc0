#include "fuse/shared/open/batch.h"

void batch_undo(struct batch *b)
{
    if (b->unanswered && !write_buffer_empty(&b->buffer))
        write_buffer_undo(&b->buffer, &b->mark);
    b->unanswered = 0;
    b->buffer.resized &= write_buffer_is_value(&b->buffer); /* Drop a resize in place: its call waited, too. */
    if (write_buffer_empty(&b->buffer))
        b->since_us = 0;
}

bool batch_may_overdraw(const struct batch *b)
{
    return !b->unanswered && (b->accepted || !write_buffer_is_value(&b->buffer));
}

bool batch_outlasts_timeout(const struct batch *b)
{
    return !b->unanswered || (b->accepted && !write_buffer_is_value(&b->buffer));
}

enum space_remedy batch_space_remedy(const struct batch *b)
{
    if (write_buffer_is_value(&b->buffer))
        return batch_may_overdraw(b) ? SPACE_WAIT : SPACE_FAIL;
    return b->unanswered || b->buffer.resized ? SPACE_UNDO : SPACE_WAIT;
}
