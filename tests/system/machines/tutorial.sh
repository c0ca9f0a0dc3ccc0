#!/bin/bash
# Types rgkv-tutorial(7) on three systems with systemd, and compares the output of each command with the page. kv2 is
# no Debian, so it runs the bundle.
# In the page, `kvN# ` begins a command, and `...` stands for any lines. The page's sentences "Cut the power of kv1."
# and "Switch kv1 on again." are carried out, too.
set -euo pipefail
. "$(dirname "$0")/../../lib/install-lib.sh"
distros_start debian12 bare debian12
step "kv1 has a clone" add_clone

# Removes what differs between runs: ids, sizes, times, and whether the dead owner's lease still holds.
comparable() {
    sed -E 's/ +[0-9]+% +[0-9.]+ .iB +/ N /; s/ size +/ size /; /^room /s/[0-9.]+ (.i)?B/N/g
        s/^cluster [0-9a-f]{16} +release [^ ]+/cluster/; s/silent for [0-9]+ s/silent for N s/
        s/which has .* free/which has N free/
        /^rgkvfs: volume db: it is owned by a mount on kv1; waiting for up to 60 s$/d' "$1"
}

output_is_as_shown() {
    local line pattern=
    while IFS= read -r line; do
        if [ "$line" = ... ]; then pattern+=$'?(*\n)'; else pattern+=$line$'\n'; fi
    done < <(comparable "$work/shown" | sed 's/[][\*?(]/\\&/g')
    # shellcheck disable=SC2053 # it is a pattern
    [[ $(comparable "$work/said" && echo end) == ${pattern}end ]]
}

# Status 1 is a refusal or a degraded cluster, which the output shows. A higher status means a time-out, or no mount.
prints_as_shown() {
    local status=0 seconds=90 directory=/
    [[ $command != "sh fuse/"* ]] || seconds=600 directory=$clone
    on "$machine" env -C "$directory" timeout $seconds bash -c "$command" </dev/null >"$work/said" 2>&1 || status=$?
    [ $status -le 1 ] && output_is_as_shown
}

type_command() {
    case $command in
    "rgkvfs status" | "rgkvfs check") wait_until 90 prints_as_shown ;; # The state follows an event after some seconds.
    *) prints_as_shown ;;
    esac || {
        diff -u --label page --label output "$work/shown" "$work/said" || true
        on "$machine" timeout 20 rgkvfs status || true
        echo "FAIL: the output begins with: $(head -n 1 "$work/said")"
        return 1
    }
}

command='' n_typed=0
page=$source/man/rgkv-tutorial.7.md
typed_examples=()
while IFS= read -r -u 3 line; do
    if [ -n "$command" ] && [[ $line == '```' || $line == kv?"# "* ]]; then
        step "kv$machine# $command" type_command
        command='' n_typed=$((n_typed + 1))
    fi
    case $line in
    kv?"# "*) machine=${line:2:1} command=${line:5} && : >"$work/shown" ;;
    "<!-- example: "*) read -r _ _ name _ <<<"$line" && typed_examples+=("$name") ;;
    "Cut the power of kv1."*) step "kv1 loses power" halt 1 ;;
    "Switch kv1 on again."*) step "kv1 boots" power_on 1 ;;
    *) [ -z "$command" ] || printf '%s\n' "$line" >>"$work/shown" ;;
    esac
done 3<"$page"
step "all $n_typed commands were typed" test "$n_typed" -gt 0 -a "$n_typed" = "$(grep -c '^ *kv[0-9]* *[#$]' "$page")"
step "the page has all examples of the tutorial" test "${typed_examples[*]}" = "$(examples tutorial | xargs)"
