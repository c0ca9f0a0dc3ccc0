/* Has the bug that its argument names, in a child process without descriptors, as a helper of the mount is.
 * The program itself always exits with 0. planted-bugs.sh runs it. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define LEAKED_BLOCKS 10 /* A stale pointer on the stack may hide one. */

static char *volatile block;
static volatile int number = INT_MAX;

static void run(const char *bug)
{
    block = calloc(1, 1);
    free(block);
    if (!strcmp(bug, "use-after-free"))
        number = (unsigned char)*block;
    if (!strcmp(bug, "overflow"))
        number = number + 1;
    if (!strcmp(bug, "abort"))
        abort();
    for (int i = 0; !strcmp(bug, "leak") && i < LEAKED_BLOCKS; i++)
        block = malloc(1);
}

int main(int argc, char **argv)
{
    if (argc == 2 && !fork()) {
        closefrom(0);
        run(argv[1]);
    }
    (void)wait(NULL);
    return 0;
}
