#!/bin/sh
# Prints the manual page of one Markdown file. lowdown converts it; the filters around it bridge the differences
# between a page that reads well on the web and one that reads well in man(1).
#
#   make-page.sh man/NAME.SECTION.md      README.md becomes rgkv-index(7)
#
# The Markdown is GitHub's, with these conventions:
#
#   # NAME(SECTION): what it is       the first line; it becomes the section NAME, for whatis(1)
#   ## Heading, ### Heading           a section and a subsection
#   * TERM\                           an item of a definition list; its text follows, indented by two spaces
#   [text](PAGE.7.md#heading)         becomes text and page; other links become their text, images are left out
#   <!-- example: NAME -->            names the next code block for the tests, and is left out
set -eu
page=$1
name=$(sed -n '1s/^# \([a-z-]*\)(\([1-8]\)): .*/\1.\2/p' "$page")
version=$(sed -n 's/^AC_INIT(\[rgkvfs\], \[\(.*\)\]).*/\1/p' "$(dirname "$page")/../configure.ac")

# Rewrites the conventions above as lowdown's dialect.
prepare() {
    awk '
    function link(text, target,    page, anchor, is_heading) {
        sub(/^README\.md/, "rgkv-index.7.md", target)
        anchor = tolower(text)
        gsub(/[^a-z0-9_ -]/, "", anchor)
        gsub(/ /, "-", anchor)
        split(target, page, /[.#]/)
        is_heading = text ~ /^[A-Z]/ && substr(target, index(target, "#") + 1) == anchor
        if (target !~ /^[a-z-]+\.[1-8]\.md/) return is_heading ? "\"" text "\"" : text
        target = "**" page[1] "**(" page[2] ")"
        if (text == page[1] "(" page[2] ")") return target
        return is_heading ? "\"" text "\" in " target : text " (see " target ")"
    }
    function links(line,    done, part) {
        gsub(/!\[[^]]*\]\([^)]*\)/, "", line)
        while (match(line, /\[[^][]*\]\([^)]*\)/)) {
            split(substr(line, RSTART + 1, RLENGTH - 2), part, /\]\(/)
            done = done substr(line, 1, RSTART - 1)
            line = substr(line, RSTART + RLENGTH)
            done = done link(part[1], part[2])
        }
        return done line
    }
    NR == 1 { sub(/^# /, ""); sub(/\([1-8]\): /, " - "); print "# NAME\n\n" $0; next }
    NR == 3 && !/^#/ { print "# DESCRIPTION\n" }
    /^ *<!-- .* -->$/ { next }
    !code && /^[^ ]/ { margin = "" }
    /^ *```/ { code = !code }
    code || /^ *```/ { print margin $0; next }
    /^## / { print toupper(substr($0, 2)); next }
    /^###/ { print substr($0, 2); next }
    /^\* .*\\$/ { print "\n" links(substr($0, 3, length($0) - 3)); getline; print ":" links($0); margin = "  "; next }
    /./ { $0 = margin links($0) }
    { print }' "$page"
}

# Makes code bold (a terminal has no other font for it), indents examples, and draws tables without boxes. lowdown 1
# closes the gaps of a list by moving up a line, which fails at the end of a page.
finish() {
    awk '
    BEGIN { print "\047\\\" t" }
    { gsub(/\\f(C|\(C[RB]|\[C[RB]\])/, "\\fB") }
    /^\.TH / { print; print ".nr HY 0\n.nh\n.ds AD l\n.ad l"; next }
    /^\.if n / { getline; getline; getline; getline; print ".PD 0\n" $0 "\n.PD"; next }
    /^\.IP "[0-9]+\. *"$/ { sub(/ *"$/, "\" 3") }
    /^\.EX/ { print ".RS 4"; example = 1 }
    example || /\\fB/ { gsub(/\\-/, "-"); gsub(/-/, "\\-") }
    example { gsub(/\047/, "\\(aq") }
    /^\.EE/ { print; print ".RE"; example = 0; next }
    /^\.TS/ {
        print ".PP\n.TS\ntab(|) nokeep;"
        getline; getline; print
        getline; sub(/\.$/, "x."); print
        next
    }
    { print }'
}

# The footer has the release and no date, so that all clones make the same page.
roff=$(prepare | "${LOWDOWN:-lowdown}" -s -tman --out-no-smarty --parse-no-metadata --parse-no-super \
    --parse-no-autolink -M "title=$(echo "${name%.*}" | tr '[:lower:]' '[:upper:]')" -M "section=${name##*.}" \
    -M date= -M "source=rgkvfs $version" -M "volume=rgkvfs Manual")
printf '%s\n' "$roff" | finish
