#!/bin/bash
# `make html` builds the manual as a web site. A browser finds a page by the site's search, and a broken link fails the
# build.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
for program in sphinx-build chromium; do command -v $program >/dev/null || skip "there is no $program"; done
limit 600

site=$work/html
check "the site is built" sh "$top_srcdir/man/make-site.sh" "$site"
for page in "$top_srcdir"/man/rgkv*.md; do
    check "the sidebar has ${page##*/}" grep -q "toctree-l1.*href=\"$(basename "$page" .md).html\"" "$site/index.html"
done
check_same "it has the drawings" "$(cd "$site/_images" && echo ./*.svg)" "./cluster.svg ./takeover.svg ./write.svg"
check "it loads nothing from other hosts" no_match -rE '<(script|link|img)[^>]*(src|href)="(https?:)?//' "$site"

search() {
    chromium --headless --no-sandbox --disable-background-networking --user-data-dir="$work/browser" \
        --no-proxy-server --host-resolver-rules='MAP * ~NOTFOUND' \
        --virtual-time-budget=10000 --dump-dom "file://$site/search.html?q=$1" 2>/dev/null |
        sed -n '/id="search-results"/,/<\/ul>/p'
}
check "the search finds a page" grep -q 'href="rgkv-disks.7.html' <(search cryptsetup)

# A manual of one page is enough to show that the links are checked.
mkdir -p "$work"/small/{man,tests/bench}
cp "$top_srcdir"/man/{*.svg,*.png,conf.py,make-site.sh} "$work/small/man"
cp "$top_srcdir/configure.ac" "$work/small"
echo '# Benchmarks' >"$work/small/tests/bench/README.md"
printf '%s\n' '# Index' '## Guide' '### Start' '| [rgkv(7)](rgkv.7.md) |' >"$work/small/man/README.md"
builds_with_link() {
    printf '%s\n' '# rgkv(7): a page' '## Heading' "[link]($1)" >"$work/small/man/rgkv.7.md"
    sh "$work/small/man/make-site.sh" "$work/small/html"
}
check "a link to a heading is accepted" builds_with_link rgkv.7.md#heading
check_fails "a missing heading is refused" builds_with_link rgkv.7.md#other
check_fails "a missing page is refused" builds_with_link rgkv-other.7.md
done_testing
