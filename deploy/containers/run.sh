#!/usr/bin/env bash
# run.sh PROGRAM TOOLS [pytest's arguments]: tests the image, the Compose file and the chart's pod under Podman.
#
# It needs root on Debian 12, and micromamba. It installs Debian packages, and caches its other tools under TOOLS.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
program=$(realpath "${1:?usage: run.sh PROGRAM TOOLS}")

if [ "$(id -u)" != 0 ]; then
  echo "the container tests need root" >&2
  exit 1
fi

# shellcheck source=jepsen/support/tools.sh
. "$here/../../jepsen/support/tools.sh" "${2:?usage: run.sh PROGRAM TOOLS}"
programs=$TOOLS/container-programs-1
base=$TOOLS/container-base-2

install_tools() {
  local packages=(podman runc netavark aardvark-dns catatonit iptables iproute2 mmdebstrap binutils openssh-client openssl)
  local installed
  installed=$(dpkg-query --status "${packages[@]}" 2>/dev/null | grep -c '^Status: .* installed$' || true)
  if [ "$installed" != ${#packages[@]} ]; then
    apt-get update -qq
    apt-get install -y -qq --no-install-recommends "${packages[@]}"
  fi

  if [ ! -x "$programs/bin/docker-compose" ]; then
    micromamba create --quiet --yes --prefix "$programs" --channel conda-forge docker-compose=5.5.1 kubernetes-helm=4.2.0
  fi

  venv pytest
}

# Caches a small Debian. Its only package source is a folder in itself, so `apt-get install` works without a network.
make_base() {
  local new=$work/base
  local sources=/etc/apt/sources.list.d/debian.sources
  [ -e "$sources" ] || sources=/etc/apt/sources.list
  apt-config dump | grep '^Acquire::' >"$work/apt.conf"

  # shellcheck disable=SC2016 # mmdebstrap passes the new root as $1.
  unshare --mount mmdebstrap --quiet --variant=minbase --aptopt="$work/apt.conf" --dpkgopt=force-unsafe-io \
    --customize-hook='mkdir "$1/packages"' \
    --customize-hook='APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get -qq -o "Dir::Cache::archives=$1/packages" -d install tini haproxy binutils' \
    bookworm "$new" "$sources"

  local package
  for package in "$new"/packages/*.deb; do
    dpkg-deb --field "$package"
    echo "Filename: ./${package##*/}"
    echo "Size: $(stat --format %s "$package")"
    echo "SHA256: $(sha256sum "$package" | cut -d ' ' -f 1)"
    echo
  done >"$new/packages/Packages"

  rm -f "$new"/etc/apt/sources.list.d/* "$new/etc/apt/apt.conf.d/99mmdebstrap"
  echo 'deb [trusted=yes] file:/packages ./' >"$new/etc/apt/sources.list"
  mv "$new" "$base"
}

control_groups() {
  find /sys/fs/cgroup -depth -type d -path '*/libpod_parent*'
}

# Processes, mounts, bridges and firewall rules end with the namespaces. Only files and empty control groups remain.
clean_up() {
  rm -rf --one-file-system "$work"
  control_groups | grep -vxF "$earlier_groups" | xargs -r rmdir 2>/dev/null || true
}

earlier_groups=$(control_groups)
work=$(mktemp -d "$TOOLS/containers-XXXXXX")
trap clean_up EXIT

install_tools
[ -d "$base" ] || make_base

# The notices need the libraries' sources, which the stand-in for Rust's image lacks.
python3 "$here/../release/notices.py" >"$work/THIRD-PARTY.txt"

# The empty environment keeps the caller's proxies and Docker settings out.
cd "$here"
env -i HOME="$work" PATH="$here/bin:$programs/bin:/usr/sbin:/usr/bin:/sbin:/bin" \
  PYTHONPATH="$here/../docker" PYTHONPYCACHEPREFIX="$PYTHONPYCACHEPREFIX" \
  setpriv --pdeathsig KILL unshare --net --mount --pid --fork --kill-child --mount-proc \
  ./engine.sh "$program" "$base" "$work" \
  "$TOOLS/pytest/bin/pytest" --quiet -rfEs -p no:cacheprovider --tb short --timeout 400 --basetemp "$work/tests" "${@:3}"
