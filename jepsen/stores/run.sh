#!/usr/bin/env bash
# run.sh PROGRAM TOOLS [pytest's arguments]: tests real nodes on real stores. Installs missing tools under TOOLS.
# run.sh install TOOLS: only installs.
set -euo pipefail
mkdir -p "$2"
TOOLS=$(realpath "$2")
export TOOLS PATH="$TOOLS/weed/bin:$PATH" PYTHONPYCACHEPREFIX="$TOOLS/bytecode"
# venv NAME PACKAGE...
venv() {
  [ "$(cat "$TOOLS/$1/packages" 2>/dev/null)" != "$*" ] || return 0
  python3 -m venv "$TOOLS/$1"
  "$TOOLS/$1/bin/pip" install --quiet --no-compile "${@:2}"
  echo "$*" >"$TOOLS/$1/packages"
}
if ! command -v weed >/dev/null || ! command -v rclone >/dev/null; then
  command -v micromamba >/dev/null || { echo "put SeaweedFS's weed and rclone on the PATH, or install micromamba" >&2; exit 1; }
  micromamba create --quiet --yes --prefix "$TOOLS/weed" --channel conda-forge seaweedfs=4.18 rclone
fi
venv stores pytest pytest-timeout pytest-rerunfailures paramiko==5.1.0 boto3 requests
venv swift swift==2.38.3 PyECLib==1.8.0
venv allmydata tahoe-lafs==1.20.0
[ -z "${KEYSTONE:-}" ] || venv keystone keystone==30.0.0 swift==2.38.3 PyECLib==1.8.0
[ "$1" != install ] || exit 0
FLOTILLA_BIN=$(realpath "$1")
export FLOTILLA_BIN
cd "$(dirname "$0")"
exec "$TOOLS/stores/bin/pytest" --quiet -rfEs -p no:cacheprovider --tb short --timeout 400 --maxfail 10 "${@:3}"
