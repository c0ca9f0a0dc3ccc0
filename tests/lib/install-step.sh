#!/bin/bash
# Stands in for ssh, sh and dd in the PATH of fuse/install.sh, and so sees each of its steps: see install-lib.sh. A step
# has a name such as "kv2 finish". Its files are in /opt/steps:
#
#     log       gets a line "SECONDS STEP" for each step that ends
#     wanted    may have a line "SIGNAL SECONDS STEP". So long into that step, the process group gets the signal
program=/usr/bin/${0##*/}

case ${0##*/}:$* in
ssh:*" -O exit "*) exec "$program" "$@" ;;
ssh:*) machine=${*: -2:1} ;;
"sh:-s "* | dd:*) machine=kv1 ;;
*) exec "$program" "$@" ;;
esac

case $* in
*of=/var/*) step=$(sed -E 's,.*of=/var/[^ ]*/([^ ]*) .*,copy \1,' <<<"$*") ;;
*"-s "*) step=$(sed -E 's/.*-s ([a-z_]*).*/\1/' <<<"$*") ;;
*) step=sudo ;;
esac
step="${machine#*@} $step"

cd /opt/steps || exit
if [ -e wanted ] && read -r signal seconds wanted_step <wanted && [ "$step" = "$wanted_step" ]; then
    rm wanted
    (sleep "$seconds" && kill -s "$signal" 0) &
fi
from=${EPOCHREALTIME/./}
"$program" "$@"
status=$?
ms=$(((${EPOCHREALTIME/./} - from) / 1000))
wait # A step that ends early still gets its signal.
printf '%d.%03d %s\n' $((ms / 1000)) $((ms % 1000)) "$step" >>log
exit $status
