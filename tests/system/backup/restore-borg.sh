#!/bin/bash
# restore.sh with borg.
tool=borg
. "${top_srcdir:-.}/tests/system/backup/restore.sh"
