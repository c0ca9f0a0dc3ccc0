#!/bin/sh
# Gives the commit at hand the tag of its release, v1.2.3, so that `git describe` says what `--version` and the packages say. Push it with `git push --tags`.
#
#   tag.sh SOURCE VERSION        VERSION as configure.ac has it
set -eu
cd "$1"
tag=v$2
[ -z "$(git status --porcelain --untracked-files=no)" ] || { echo "tag: there are changes that are not committed"; exit 1; }
if there=$(git rev-parse -q --verify "$tag^{commit}"); then
    [ "$there" = "$(git rev-parse HEAD)" ] || { echo "tag: $tag is an earlier commit: raise the version in configure.ac first"; exit 1; }
else
    git tag -a "$tag" -m "rgkvfs $2"
fi
git describe
