#!/usr/bin/env bash
# book.sh PROGRAM FOLDER: writes the manual as HTML. It replaces what FOLDER holds.
set -euo pipefail
top=$(dirname "$0")/../..
[ $# = 2 ] || { echo "usage: book.sh PROGRAM FOLDER" >&2; exit 2; }
folder=$(realpath -m "$2")
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

python3 "$top/deploy/release/pages.py" "$1" "$work/src"
cp "$top"/docs/book.{toml,css} "$work"
MDBOOK_LOG=warn "$top/.ci/tool" mdbook 0.5.2 build --dest-dir "$folder" "$work" 2>&1 | tee "$work/log"

# mdBook only warns of a word in angle brackets, which the reader then does not see.
if grep -q WARN "$work/log"; then
  exit 1
fi
