#!/bin/bash
# Invites across releases: a key that a mount of 0.16.0 holds can be read once after an upgrade in place, and that
# release mounts with a key file that names its credential.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.16.0}")
[ -x "$old/rgkvfs" ] || skip "release 0.16.0 is not built in $old"
limit 120
one_group
mkdir "$m/web"
for name in unread open used; do
    rgkvfs=$old/rgkvfs mount_start $name || exit 1
    echo "$name write web" >"$work/$name/.ctrl/invite"
done

check_status 1 "the command refuses an old mount" "$rgkvfs" invite early admin "$work/unread"
check "before it makes a credential" no_match "^early " "$m/.ctrl/keys"

key=$(cat "$work/unread/.ctrl/invite")
check "an upgrade" "$rgkvfs" upgrade "$work/unread"
check_same "keeps the key" "$(cat "$work/unread/.ctrl/invite")" "$key"
check_errno ENOKEY "for one reader" cat "$work/unread/.ctrl/invite"

key=$(cat "$work/open/.ctrl/invite")
exec {reader}<"$work/open/.ctrl/invite"
check "an upgrade after the open" "$rgkvfs" upgrade "$work/open"
check_same "leaves the key to that descriptor" "$(cat <&"$reader")" "$key"
exec {reader}<&-

check "an upgrade before the next invite" "$rgkvfs" upgrade "$work/used"
echo "web write web" >"$work/used/.ctrl/invite"
(umask 077 && cat "$work/used/.ctrl/invite" >"$work/web.key")
check "does not block it" grep -qx "# credential: web" "$work/web.key"
rgkvfs=$old/rgkvfs mount_start web "key=$work/web.key" || exit 1
check "the old release exchanges a key file with a name" no_match -q " once" "$work/web.key"
done_testing
