#!/bin/sh
# Fails if lintian has an error or a warning for these packages. `make check-deb` calls it.
set -eu
# The changelog names no person. Without DEBEMAIL the packages name the account that built them, which is no address.
tags=bogus-mail-host-in-debian-changelog
[ -n "${DEBEMAIL:-}" ] || tags=$tags,bogus-mail-host,root-in-contact
exec lintian --allow-root --fail-on error,warning --suppress-tags "$tags" "$@"
