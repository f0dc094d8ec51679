#!/usr/bin/env bash
# shake.sh TARGET COMMAND...: runs a command. The programs below the folder TARGET get the random delays of shake.c.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
# Tests also start programs as other users, who must be able to load the library.
chmod 755 "$folder"
cc -std=gnu23 -O2 -Wall -Wextra -Werror -fno-builtin -U_FORTIFY_SOURCE -shared -fPIC -o "$folder/shake.so" "$(dirname "$0")/shake.c"
SHAKE_BELOW=$(realpath "$1")/debug/ LD_PRELOAD=$folder/shake.so "${@:2}"
