# The data format of today's programs. Bash, after lib.sh.

# agree_to_upgrade DIRECTORY…: lets the nodes with these data directories start, although their data is below the floor.
agree_to_upgrade() { for directory; do must touch "$directory/upgrade-agreed"; done; }

# Prints its number, which is the number of lines in FORMATS.
newest_format() { grep -cE '^ +X\([A-Z_]+, "[0-9.]+",' "$top_srcdir/src/base/format.h"; }
