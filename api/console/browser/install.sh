#!/usr/bin/env bash
# Installs what the browser tests need: Debian's packages, and the npm packages of the lock file.
set -euo pipefail
cd "$(dirname "$0")"

shell=chromium-headless-shell
need=()
for pair in "${CHROMIUM:-$shell}:$shell" haproxy:haproxy sftp:openssh-client node:nodejs npm:npm; do
  command -v "${pair%:*}" >/dev/null || need+=("${pair##*:}")
done
[ "${BROWSER:-}" != firefox ] || command -v firefox-esr >/dev/null || need+=(firefox-esr)
[ -n "$(fc-list Inter 2>/dev/null)" ] || need+=(fontconfig fonts-inter)
if [ ${#need[@]} -gt 0 ]; then
  echo "installing for the browser tests: ${need[*]}"
  sudo=
  [ "$(id -u)" = 0 ] || sudo=sudo
  $sudo apt-get update -qq
  $sudo apt-get install -y -qq --no-install-recommends "${need[@]}" >/dev/null
fi
[ node_modules/.package-lock.json -nt package-lock.json ] || npm ci --engine-strict --no-audit --no-fund
