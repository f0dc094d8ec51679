# shellcheck shell=bash
# . tools.sh TOOLS: defines the functions that install the tests' libraries and servers under TOOLS.
mkdir -p "$1"
TOOLS=$(realpath "$1")
requirements=$(realpath "$(dirname "${BASH_SOURCE[0]}")/requirements")
export TOOLS PYTHONPYCACHEPREFIX="$TOOLS/bytecode"
export PATH="$TOOLS/weed/bin:$TOOLS/minio/bin:$PATH:/usr/sbin:$TOOLS/vsftpd/usr/sbin"
# Without cached bytecode, each start of Swift or Tahoe-LAFS compiles all of its modules.
unset PYTHONDONTWRITEBYTECODE

# venv NAME [PYTHON]: makes a Python environment with exactly the packages of requirements/NAME.txt.
venv() {
  if cmp --silent "$requirements/$1.txt" "$TOOLS/$1/requirements.txt"; then return; fi

  "${2:-python3}" -m venv --clear "$TOOLS/$1"
  "$TOOLS/$1/bin/pip" install --quiet --no-compile --no-deps --requirement "$requirements/$1.txt"
  cp "$requirements/$1.txt" "$TOOLS/$1/requirements.txt"
}

# conda_packages NAME PROGRAMS PACKAGE...: installs packages of conda-forge under TOOLS/NAME.
# Without micromamba, the PROGRAMS must be on the PATH.
conda_packages() {
  local prefix=$TOOLS/$1
  local packages=("${@:3}")
  if [ "$(cat "$prefix/packages" 2>/dev/null)" = "${packages[*]}" ]; then return; fi

  if command -v micromamba >/dev/null; then
    rm -rf "$prefix"
    micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge "${packages[@]}"
    echo "${packages[*]}" >"$prefix/packages"
    return
  fi

  local program
  for program in $2; do
    if ! command -v "$program" >/dev/null; then
      echo "put $program on the PATH, or install micromamba to get ${packages[*]}" >&2
      return 1
    fi
  done
}

install_weed() {
  conda_packages weed "weed rclone" seaweedfs=4.18 rclone=1.73.3
}

# MinIO, Azurite, Swift, Tahoe-LAFS and Ceph are not in `install_stores`, because many runs need none of them. Their
# fixtures install them.
install_minio() {
  conda_packages minio "minio mc" minio-server=2025.01.20.14.49.07 minio-client=2025.08.13.08.35.41
}

install_azurite() {
  local package=azurite@3.38.0
  if [ "$(cat "$TOOLS/azurite/packages" 2>/dev/null)" = $package ]; then return; fi

  npm install --silent --prefix "$TOOLS/azurite" --ignore-scripts --no-audit --no-fund $package
  echo $package >"$TOOLS/azurite/packages"
}

install_swift() {
  venv swift
}

# Tahoe-LAFS runs on Debian's Python, because its library pycddl has no build for Python 3.14 or later.
install_tahoe() {
  venv allmydata /usr/bin/python3
}

install_stores() {
  install_weed
  venv sftpgo-client
  # Keystone runs on Debian's Python, because its library elementpath fails on Python 3.15.
  if [ -n "${KEYSTONE:-}" ]; then venv keystone /usr/bin/python3; fi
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

# Unpacks Ceph's packages, and those of their dependencies that are not installed.
install_ceph() (
  local packages=(ceph-base ceph-common ceph-mon ceph-osd librados2 radosgw)
  if [ "$(cat "$TOOLS/ceph/packages" 2>/dev/null)" = "${packages[*]}" ]; then return; fi

  rm -rf "$TOOLS/ceph"
  mkdir "$TOOLS/ceph"
  cd "$TOOLS/ceph" || return
  download() {
    # An upgrade has the installed version in brackets as its third word.
    apt-get install --simulate --no-install-recommends "${packages[@]}" |
      awk '$1 == "Inst" && $3 !~ /^\[/ { print $2 }' |
      xargs apt-get download -qq -o APT::Sandbox::User=root "${packages[@]}"
  }
  download || { apt-get update -qq && download; } || return

  for package in *.deb; do
    dpkg -x "$package" .
    rm "$package"
  done
  echo "${packages[*]}" >packages
)

install_keycloak() {
  local version=26.5.6
  local folder=$TOOLS/keycloak
  if grep --quiet --no-messages "$version" "$folder/version.txt"; then return; fi

  local part=$folder.part
  rm -rf "$folder" "$part"
  mkdir "$part"
  mvn --quiet --batch-mode dependency:copy -DoutputDirectory="$part" \
    -Dartifact="org.keycloak:keycloak-quarkus-dist:$version:tar.gz"
  tar --extract --directory "$part" --file "$part/keycloak-quarkus-dist-$version.tar.gz"
  mv "$part/keycloak-$version" "$folder"
  rm -r "$part"
}
