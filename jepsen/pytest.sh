#!/usr/bin/env bash
# pytest.sh SUITES PROGRAM TOOLS [pytest's arguments]: runs pytest suites against a build of Flotilla.
# pytest.sh install TOOLS: only installs their tools.
#
# SUITES names folders beside this script, such as `ftp` or `logins portal`. The suites that the `case` below names
# must run alone. Missing tools are installed under TOOLS.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
suites=${1:?usage: pytest.sh SUITES PROGRAM TOOLS}
if [ "$suites" != install ]; then
  FLOTILLA_BIN=$(realpath --canonicalize-existing "$2")
  export FLOTILLA_BIN
  shift
fi

# shellcheck source=jepsen/support/tools.sh
. "$here/support/tools.sh" "$2"
venv pytest

wrapper=()
options=(--quiet --timeout 200 --maxfail 10)
case $suites in
  install)
    install_stores
    install_vsftpd
    exit
    ;;
  ftp) ;;
  stores)
    install_stores
    options+=(--timeout 400)
    ;;
  uploads)
    install_stores
    install_vsftpd
    options+=(--reruns 0 --timeout 900 --maxfail 4)
    ;;
  jobs)
    install_stores
    options+=(--reruns 0 --timeout 1800 -rfEsP)
    ;;
  clients)
    # These tests change the machine's accounts and addresses.
    wrapper=(unshare --mount --net)
    if [ "$(id -u)" != 0 ] || ! "${wrapper[@]}" true; then
      echo "SKIPPED: the tests of clients need root and namespaces"
      exit
    fi
    install_stores
    ;;
  upgrades)
    # The fixtures hold fixed paths and ports.
    wrapper=(unshare --mount --net)
    ;;
  procedures)
    "$here/../deploy/boot.sh" install
    SMALL_DEBIAN=$("$here/../deploy/boot.sh" debian)
    if [ ! -d "$SMALL_DEBIAN" ]; then
      echo "$SMALL_DEBIAN"
      exit
    fi
    export SMALL_DEBIAN
    wrapper=(unshare --mount --net)
    options+=(--timeout 600)
    ;;
  kubernetes)
    install_minio
    options=(--verbose --reruns 0 --timeout 1200 --maxfail 3)
    ;;
  shares)
    wrapper=("$here/shares/bed.sh" "$TOOLS")
    options=(--verbose --reruns 0 --timeout 1200)
    ;;
  checker)
    # The tests of the shares' checker need no virtual machine.
    suites=shares
    options+=(--noconftest test_checker.py)
    ;;
  *) install_stores ;;
esac

# A single suite runs in its folder, so that the arguments can name its files without a path.
cd "$here"
if [[ $suites == *' '* ]]; then
  # shellcheck disable=SC2086 # pytest would pass over a misspelled suite in silence.
  ls --directory $suites >/dev/null
  options+=(--override-ini "testpaths=$suites")
else
  cd "$suites"
fi
exec "${wrapper[@]}" "$TOOLS/pytest/bin/pytest" -rfEs -p no:cacheprovider --tb short "${options[@]}" "${@:3}"
