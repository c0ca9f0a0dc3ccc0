#!/bin/bash
# restore.sh with restic.
tool=restic
. "${top_srcdir:-.}/tests/system/backup/restore.sh"
