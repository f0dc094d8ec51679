# shellcheck shell=bash
# . venv.sh TOOLS: installs pytest and the tests' libraries under TOOLS.
mkdir -p "$1"
TOOLS=$(realpath "$1")
export TOOLS PATH="$TOOLS/weed/bin:$PATH" PYTHONPYCACHEPREFIX="$TOOLS/bytecode"
# Without cached bytecode, each start of Swift or Tahoe-LAFS compiles all of its modules.
unset PYTHONDONTWRITEBYTECODE
# venv NAME PACKAGE...
venv() {
  [ "$(cat "$TOOLS/$1/packages" 2>/dev/null)" != "$*" ] || return 0
  python3 -m venv "$TOOLS/$1"
  "$TOOLS/$1/bin/pip" install --quiet --no-compile "${@:2}"
  echo "$*" >"$TOOLS/$1/packages"
}
venv stores pytest pytest-timeout pytest-rerunfailures pytest-xdist paramiko==5.1.0 aiosmtpd asyncssh boto3 requests
