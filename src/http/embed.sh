#!/bin/sh
# embed.sh FILE…: prints the C source that defines assets.h for these files.
set -eu
echo '#include "http/assets.h"'
i=0
for file in "$@"; do
    i=$((i + 1))
    bytes=$(od -An -v -tu1 "$file")
    echo "static const uint8_t file${i}[] = {"
    echo "$bytes" | sed 's/[0-9][0-9]*/&,/g'
    echo '};'
done
echo 'const struct asset assets[] = {'
i=0
for file in "$@"; do
    i=$((i + 1))
    echo "    {\"${file##*/}\", {file$i, sizeof(file$i)}},"
done
echo '};'
echo "const unsigned n_assets = $#;"
