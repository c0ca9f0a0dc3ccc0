#!/bin/bash
# Each line of one write(2) to a control file is a command, and each size may have a space before its unit.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
one_group
c=$m/.ctrl
mkdir "$m/app"

# at_once FILE FORMAT [ARGUMENT…]: writes the text of printf with one write(2).
at_once() { env printf "${@:2}" >"$work/lines" && dd if="$work/lines" of="$c/$1" bs=1M status=none 2>/dev/null; }
last_error() { tail -n 1 "$c/error" | grep -qF -- "$1"; }
names() { cut -d ' ' -f 1 "$c/keys" | sort | paste -sd ' '; }
invite_all() { for name; do "$rgkvfs" invite "$name" read app "$m" >/dev/null || die "no invite for $name"; done; }

# ---- keys ----

invite_all a b c d e 'f;#' g h
check "two lines" at_once keys 'remove a\nremove b\n'
check "a list as an editor saves it" \
    at_once keys '\xef\xbb\xbf# old\r\n\r\nremove "c" # gone\r\n  remove\xc2\xa0f;#\r\nremove d'
check "UTF-16" at_once keys '\xff\xfer\0e\0m\0o\0v\0e\0 \0e\0\r\0\n\0'
check_same "all are revoked" "$(names)" "g h"
check_fails "a wrong line fails the write" at_once keys 'remove g\nremove nobody\nremove h\n'
check "the error has its number" last_error ".ctrl/keys:2 EINVAL no key has this name"
check_same "the lines before it have run, and those after it have not" "$(names)" h
check_fails "a line that a full buffer has cut" at_once keys '#%4086s\nremove h' ''
check "is explained" last_error "ends within a line"
check_same "and is not run" "$(names)" h
check_fails "a semicolon can be part of a name" at_once keys 'remove h; remove g\n'
check "so the error asks for lines" last_error "one command on each line"

# ---- invite ----

check_fails "two invites would have only one reader" at_once invite 'i read app\nj read app\n'
check "the error says so" last_error "one line in each write"
check "one invite with a comment" at_once invite '# the shop\nk write %s max=10 GiB # for Ann\r\n' "$m/app"
check "has its path and its quota" grep -q "^k write /app key=.* max=10737418240 " "$c/keys"
check "the command takes a size in two words" "$rgkvfs" invite l write app max=1.5 G "$m" >/dev/null
check "as its quota" grep -q "^l write /app key=.* max=1610612736 " "$c/keys"

# ---- the other files ----

check "machines" at_once machines 'heal 2h\ngrow off; heal 3h\n'
check "has run all lines" grep -qx "heal 3h" "$c/machines"
before=$(sed -n 's/^num //p' "$c/config")
check "join" at_once join '102 %s\n103 %s\n' "$controllers" "$controllers"
check_same "makes one config of all lines" "$(sed -n 's/^num //p' "$c/config")" $((before + 1))
check "move" at_once move 'shard 0 102\nshard 1 102\nshard 2 103\n'
check_same "has moved each shard" "$(grep -cE '^shard ([01] 102|2 103)$' "$c/config")" 3
check "leave" at_once leave '102\n103\n'
check "has removed both groups" no_match '^group 10[23]' "$c/config"
check "schedule" at_once schedule 'every 1h keep 2\nevery 1d keep 3\n'
check_same "has both rules" "$(cat "$c/schedule")" "every 1h keep 2, every 1d keep 3"
check "verify" at_once verify 'start 64 KiB/s\nstop\n'
check "backup" at_once backup 'off\noff\n'
check "query" at_once query '1\n-1\n'
leader=$(cut -d ' ' -f 1 "$c/groups/101/leader")
check "leader" at_once groups/101/leader '%s\n%s\n' "$leader" "$leader"
check "options" at_once mount/options 'cache_size=2 MiB\ntimeout=20\n'
check_same "has both values" "$(grep -cE '^(cache_size 2097152|timeout 20)$' "$c/mount/options")" 2
check "the most commands in one write" at_once mount/abort 'all\n%.0s' $(seq 4096)
check_fails "and one more" at_once mount/abort 'all\n%.0s' $(seq 4097)
for row in "locks end nobody" "groups/101/members keep 7" "abandon 7 7" "acknowledge discard 7"; do
    read -r file line <<<"$row"
    check_fails "$file" at_once "$file" '%s\n%s\n' "$line" "$line"
    check "runs the first line" last_error "$file:1 "
    check "and understands it" prints_no 'too many|more than|write one line|write the word' tail -n 1 "$c/error"
done

mount_start one volume=one && mount_start two volume=two || exit 1
check "volumes" at_once volumes '# both\r\nend one # first\r\nend "two"\r\n'
check_same "has ended both owners" "$(grep -cE '^(one|two) owner=-' "$c/volumes")" 2

# ---- sizes ----

says() { "${@:2}" 2>&1 | grep -qF -- "$1"; }
check "a volume's size" "$rgkvfs" volume create spaced "size=1.5 GiB" "$m"
check "is stored" grep -q "^spaced .* limit=1610612736 " "$c/volumes"
check "a comma in it is named" says "no comma" "$rgkvfs" volume create comma size=1,5G "$m"
check "in a quota, too" says "no comma" "$rgkvfs" invite m write app max=1,5G "$m"
check "and in a rate" says "no comma" "$rgkvfs" verify 1,5M "$m"
mkdir "$work/comma"
check "in a mount option" says "no comma" "$rgkvfs" "$controllers" "$work/comma" -o cache_size=1,5G,ro
check "also in a time" says "has a comma" "$rgkvfs" "$controllers" "$work/comma" -o timeout=1,5h
check_fails "an option of a running mount is refused" at_once mount/options 'cache_size=1,5G\n'
check "with the cause" last_error "no comma"
check_errno EINVAL "so is a directory's quota" setfattr -n user.rgkv.max -v 1,5G "$m/app"
check "with the cause" last_error "user.rgkv.max is a size, such as 500G; a size has no comma"
check "and for a node" says "no comma" "$rgkvd" --memory-bytes 1,5G
done_testing
