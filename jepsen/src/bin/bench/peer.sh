# shellcheck shell=bash
# The prelude of the peers' scripts. $0 is the peer's name. Its function run_NAME writes ./version, and serves ./home
# on loopback at $PORT.
set -euo pipefail
export NOBODY=65534

start() {
  umask 022
  mkdir "$0"
  cd "$0"
  mkdir -m 777 home
  # The shell stays, to reap orphaned sessions and so to inherit their CPU time.
  "run_$0" &
  wait $!
}

# Unpacks Debian packages into ./root, and writes the version of the first one to ./version.
unpack() {
  ((EUID == 0)) || { echo "it needs root" >&2; exit 1; }
  apt-get download -qq -o APT::Sandbox::User=root "$@"
  for package in ./*.deb; do dpkg -x "$package" root; done
  dpkg-deb --field "$1"_*.deb Version | grep -oE '^[0-9.]*[0-9]' >version
  LD_LIBRARY_PATH=$(printf '%s:' "$PWD"/root/{,usr/}lib/*-linux-*)
  export LD_LIBRARY_PATH=${LD_LIBRARY_PATH%:}
}

# Prints the packages of the less common libraries that the given packages need. Their names vary between releases.
libraries() {
  apt-cache depends --important "$@" | grep -oE 'lib(wrap|sodium|hiredis|memcached|hashkit|pcre2-posix)[^ >]*' | sort -u
}

# exec_proftpd HASH: runs ProFTPD for the virtual user `bench`, with the further settings on stdin.
exec_proftpd() {
  cat >protocol
  # shellcheck disable=SC2046
  unpack proftpd-core proftpd-mod-crypto $(libraries proftpd-core proftpd-mod-crypto $(libraries proftpd-core))
  (umask 077 && echo "bench:$1:$NOBODY:$NOBODY::$PWD/home:/bin/sh" >users)
  mount -t tmpfs none /run
  cat - protocol >config <<END
ModulePath $PWD/root/usr/lib/proftpd
DefaultAddress 127.0.0.1
SocketBindTight on
UseIPv6 off
Port $PORT
User nobody
Group nogroup
AuthOrder mod_auth_file.c
AuthUserFile $PWD/users
DefaultRoot ~
UseReverseDNS off
DelayEngine off
AllowOverride off
AllowOverwrite on
WtmpLog off
TransferLog none
END
  exec root/usr/sbin/proftpd --nodaemon --config "$PWD/config"
}
