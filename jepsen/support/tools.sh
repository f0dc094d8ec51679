# shellcheck shell=bash
# . tools.sh TOOLS: defines the functions that install the tests' libraries and servers under TOOLS.
mkdir -p "$1"
TOOLS=$(realpath "$1")
requirements=$(realpath "$(dirname "${BASH_SOURCE[0]}")/requirements")
export TOOLS PYTHONPYCACHEPREFIX="$TOOLS/bytecode"
export PATH="$TOOLS/weed/bin:$PATH:/usr/sbin:$TOOLS/vsftpd/usr/sbin"
# Without cached bytecode, each start of Swift or Tahoe-LAFS compiles all of its modules.
unset PYTHONDONTWRITEBYTECODE

# venv NAME: makes a Python environment with exactly the packages of requirements/NAME.txt.
venv() {
  if cmp --silent "$requirements/$1.txt" "$TOOLS/$1/requirements.txt"; then return; fi

  python3 -m venv --clear "$TOOLS/$1"
  "$TOOLS/$1/bin/pip" install --quiet --no-compile --no-deps --requirement "$requirements/$1.txt"
  cp "$requirements/$1.txt" "$TOOLS/$1/requirements.txt"
}

install_weed() {
  local packages=(seaweedfs=4.18 rclone=1.73.3)
  if [ "$(cat "$TOOLS/weed/packages" 2>/dev/null)" = "${packages[*]}" ]; then return; fi

  if command -v micromamba >/dev/null; then
    rm -rf "$TOOLS/weed"
    micromamba create --quiet --yes --prefix "$TOOLS/weed" --channel conda-forge "${packages[@]}"
    echo "${packages[*]}" >"$TOOLS/weed/packages"
  elif ! command -v weed >/dev/null || ! command -v rclone >/dev/null; then
    echo "put SeaweedFS's weed and rclone on the PATH, or install micromamba" >&2
    return 1
  fi
}

install_stores() {
  install_weed
  venv swift
  venv allmydata
  venv sftpgo-client
  if [ -n "${KEYSTONE:-}" ]; then venv keystone; fi
}

# The package is only unpacked, because installing it would start a service.
install_vsftpd() (
  if command -v vsftpd >/dev/null; then return; fi

  mkdir -p "$TOOLS/vsftpd"
  cd "$TOOLS/vsftpd" || return
  download() { apt-get download -qq -o APT::Sandbox::User=root vsftpd; }
  download || { apt-get update -qq && download; }
  dpkg -x vsftpd_*.deb .
)
