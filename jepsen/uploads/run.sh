#!/usr/bin/env bash
# run.sh PROGRAM TOOLS [pytest's arguments]: compares uploads on real nodes with OpenSSH and vsftpd. Installs missing
# tools under TOOLS.
set -euo pipefail
"$(dirname "$0")/../stores/run.sh" install "$2"
# shellcheck source=jepsen/stores/venv.sh
. "$(dirname "$0")/../stores/venv.sh" "$2"

# The package is only unpacked, because installing it would start a service.
PATH="$PATH:/usr/sbin:$TOOLS/vsftpd/usr/sbin"
if ! command -v vsftpd >/dev/null; then
  mkdir -p "$TOOLS/vsftpd"
  (
    cd "$TOOLS/vsftpd"
    download() { apt-get download -qq -o APT::Sandbox::User=root vsftpd; }
    download || { apt-get update -qq && download; }
    dpkg -x vsftpd_*.deb .
  )
fi

FLOTILLA_BIN=$(realpath "$1")
export FLOTILLA_BIN
cd "$(dirname "$0")"
exec "$TOOLS/stores/bin/pytest" -c ../stores/pytest.ini -o addopts= --rootdir . --quiet -rfEs -p no:cacheprovider --tb short --timeout 900 --maxfail 4 "${@:3}"
