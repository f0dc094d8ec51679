# shellcheck shell=bash
# Runs the SFTP peers, after the prelude ../peer.sh. They accept $PUBLIC_KEY. $USER_JSON is SFTPGo's user.
host_key=$PWD/host_key authorized=$PWD/authorized_keys
ssh-keygen -q -t ed25519 -N '' -f "$host_key"
echo "$PUBLIC_KEY" >"$authorized"

# write_version COMMAND...: writes the first version number that the command prints to ./version.
write_version() {
  command -v "$1" >/dev/null || { echo "$1 is not on the PATH" >&2; exit 1; }
  "$@" 2>&1 | grep -oE '[0-9]+(\.[0-9]+)+' | sed -n 1p >version
}

run_OpenSSH() {
  write_version ssh -V
  ((EUID != 0)) || mkdir -p /run/sshd
  cat >config <<END
ListenAddress 127.0.0.1:$PORT
HostKey $host_key
AuthorizedKeysFile $authorized
AuthenticationMethods publickey
StrictModes no
UsePAM no
PidFile none
MaxStartups 1000
Subsystem sftp internal-sftp -d ${SHARE:-$PWD/home}
END
  exec /usr/sbin/sshd -D -e -f "$PWD/config"
}

run_ProFTPD() {
  ssh-keygen -e -f "$authorized" | grep -v ^Comment >keys
  exec_proftpd x <<END
LoadModule mod_sftp.c
SFTPEngine on
SFTPHostKey $host_key
SFTPAuthMethods publickey
SFTPAuthorizedUserKeys file:$PWD/keys
END
}

# If rclone is not on the PATH, it is installed from conda-forge under $TOOLS.
run_rclone() {
  local prefix=${TOOLS:-$PWD}/rclone
  PATH=$PATH:$prefix/bin
  command -v rclone >/dev/null || micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge rclone
  write_version rclone version
  exec rclone serve sftp "$PWD/home" --addr "127.0.0.1:$PORT" --key "$host_key" --authorized-keys "$authorized" \
    --config /dev/null --cache-dir "$PWD/cache"
}

run_SFTPGo() {
  write_version sftpgo --version
  echo "{\"users\": [$USER_JSON]}" >users.json
  # SFTPGo loads its mail templates at the start, and a bare binary comes without them.
  mkdir -p templates/email
  touch templates/email/{reset-password,password-expiration}.html
  cat >sftpgo.json <<END
{
  "common": {"max_per_host_connections": 0},
  "sftpd": {"bindings": [{"address": "127.0.0.1", "port": $PORT}], "host_keys": ["$host_key"]},
  "httpd": {"bindings": [{"port": 0}]},
  "data_provider": {"driver": "sqlite", "name": "sftpgo.db"}
}
END
  SFTPGO_LOG_LEVEL=info exec sftpgo serve --config-dir "$PWD" --loaddata-from "$PWD/users.json"
}
