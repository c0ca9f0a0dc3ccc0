#!/bin/bash
# One cell of sick-machine.sh.
exec "$(dirname "$0")/sick-machine.sh" eio/owner/alone
