#!/usr/bin/env bash
# run.sh PROGRAM TOOLS [pytest's arguments]: tests SSH clients at their defaults, against a cluster and against sshd.
# Installs missing tools under TOOLS. The tests run in namespaces of their own, where they change accounts and addresses.
set -euo pipefail
if [ "$(id -u)" != 0 ] || ! unshare --mount --net true; then
  echo "SKIPPED: the tests of clients need root and namespaces"
  exit 0
fi
"$(dirname "$0")/../stores/run.sh" install "$2"
# shellcheck source=jepsen/stores/venv.sh
. "$(dirname "$0")/../stores/venv.sh" "$2"
FLOTILLA_BIN=$(realpath "$1")
export FLOTILLA_BIN
cd "$(dirname "$0")"
exec unshare --mount --net "$TOOLS/stores/bin/pytest" -c ../stores/pytest.ini --rootdir . --quiet -rfEs -p no:cacheprovider --tb short --timeout 200 --maxfail 10 "${@:3}"
