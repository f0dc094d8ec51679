#!/usr/bin/env bash
# run.sh PROGRAM TOOLS [pytest's arguments]: tests real nodes on real stores. Installs missing tools under TOOLS.
# run.sh install TOOLS: only installs.
set -euo pipefail
# shellcheck source=jepsen/stores/venv.sh
. "$(dirname "$0")/venv.sh" "$2"
if ! command -v weed >/dev/null || ! command -v rclone >/dev/null; then
  command -v micromamba >/dev/null || { echo "put SeaweedFS's weed and rclone on the PATH, or install micromamba" >&2; exit 1; }
  micromamba create --quiet --yes --prefix "$TOOLS/weed" --channel conda-forge seaweedfs=4.18 rclone
fi
venv swift swift==2.38.3 PyECLib==1.8.0
venv allmydata tahoe-lafs==1.20.0
venv sftpgo-client sftpgo-client==0.3.1
[ -z "${KEYSTONE:-}" ] || venv keystone keystone==30.0.0 swift==2.38.3 PyECLib==1.8.0
[ "$1" != install ] || exit 0
FLOTILLA_BIN=$(realpath "$1")
export FLOTILLA_BIN
cd "$(dirname "$0")"
exec "$TOOLS/stores/bin/pytest" --quiet -rfEs -p no:cacheprovider --tb short --timeout 400 --maxfail 10 "${@:3}"
