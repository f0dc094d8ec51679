#!/usr/bin/env bash
# run.sh PROGRAM TOOLS [pytest's arguments]: tests groups, folders, logins, rules and bans on real nodes. Installs
# missing tools under TOOLS.
set -euo pipefail
"$(dirname "$0")/../stores/run.sh" install "$2"
# shellcheck source=jepsen/stores/venv.sh
. "$(dirname "$0")/../stores/venv.sh" "$2"
FLOTILLA_BIN=$(realpath "$1")
export FLOTILLA_BIN
cd "$(dirname "$0")"
exec "$TOOLS/stores/bin/pytest" -c ../stores/pytest.ini --rootdir . --quiet -rfEs -p no:cacheprovider --tb short --timeout 200 --maxfail 10 "${@:3}"
