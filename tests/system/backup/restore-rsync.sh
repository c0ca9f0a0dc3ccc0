#!/bin/bash
# restore.sh with rsync.
tool=rsync
. "${top_srcdir:-.}/tests/system/backup/restore.sh"
