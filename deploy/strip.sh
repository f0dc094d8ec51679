#!/bin/sh
# strip.sh PROGRAM STRIPPED SYMBOLS: writes the program without its symbols, and the symbols to a file of their own.
# gdb and perf find that file by its name, if it lies beside the stripped program.
set -eu
[ $# = 3 ] || { echo "usage: strip.sh PROGRAM STRIPPED SYMBOLS" >&2; exit 2; }

mkdir -p "$(dirname "$2")" "$(dirname "$3")"
objcopy --only-keep-debug "$1" "$3"
objcopy --strip-all --remove-section=.comment --remove-section=.note --remove-section=.gnu_debuglink \
  --add-gnu-debuglink="$3" "$1" "$2"
chmod 755 "$2"
chmod 644 "$3"
