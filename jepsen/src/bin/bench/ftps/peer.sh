#!/usr/bin/env bash
# peer.sh NAME PORT FIRST_PASSIVE LAST_PASSIVE: unpacks a Debian FTP server into ./NAME, and runs it on loopback.
#
# It needs root, a mount namespace of its own, and ./ftps.crt and ./ftps.key. The virtual user `bench` has the password
# $PASSWORD and the home ./NAME/home. No server looks up host names, logs transfers or requires TLS session reuse.
set -euo pipefail
name=$1 port=$2 first=$3 last=$4
certificate=$PWD/ftps.crt key=$PWD/ftps.key
nobody=65534

# Unpacks packages into ./root, and writes the version of the first one to ./version.
unpack() {
  apt-get download -qq -o APT::Sandbox::User=root "$@"
  for package in ./*.deb; do dpkg -x "$package" root; done
  dpkg-deb --field "$1"_*.deb Version >version
  LD_LIBRARY_PATH=$(printf '%s:' "$PWD"/root/{,usr/}lib/*-linux-*)
  export LD_LIBRARY_PATH=${LD_LIBRARY_PATH%:}
}

# Prints the packages of the less common libraries that the given packages need. Their names vary between releases.
libraries() {
  apt-cache depends --important "$@" | grep -oE 'lib(wrap|sodium|hiredis|memcached|hashkit|pcre2-posix)[^ >]*' | sort -u
}

run_vsftpd() {
  # shellcheck disable=SC2046
  unpack vsftpd libpam-pwdfile $(libraries vsftpd)
  mkdir empty pam.d
  echo "bench:$hash" >users
  cat >pam.d/vsftpd <<END
auth required $(find "$PWD/root" -name pam_pwdfile.so) pwdfile=$PWD/users
account required pam_permit.so
END
  mount --bind pam.d /etc/pam.d
  echo "nobody:x:$nobody:$nobody::$PWD/home:/bin/false" >passwd
  mount --bind passwd /etc/passwd
  cat >config <<END
listen=YES
listen_address=127.0.0.1
listen_port=$port
pasv_min_port=$first
pasv_max_port=$last
anonymous_enable=NO
local_enable=YES
pam_service_name=vsftpd
guest_enable=YES
guest_username=nobody
virtual_use_local_privs=YES
write_enable=YES
chroot_local_user=YES
allow_writeable_chroot=YES
secure_chroot_dir=$PWD/empty
ssl_enable=YES
ssl_ciphers=HIGH
require_ssl_reuse=NO
ssl_request_cert=NO
rsa_cert_file=$certificate
rsa_private_key_file=$key
# A PID namespace for each session would hide its CPU time.
isolate=NO
END
  root/usr/sbin/vsftpd "$PWD/config"
}

run_pure-ftpd() {
  # shellcheck disable=SC2046
  unpack pure-ftpd pure-ftpd-common $(libraries pure-ftpd)
  echo "bench:$hash:$nobody:$nobody::$PWD/home/./::::::::::::" >users
  root/usr/bin/pure-pw mkdb "$PWD/users.pdb" -f "$PWD/users"
  mount -t tmpfs none /run
  root/usr/sbin/pure-ftpd --bind "127.0.0.1,$port" --passiveportrange "$first:$last" --noanonymous --dontresolve \
    --login "puredb:$PWD/users.pdb" --tls 3 --certfile "$certificate,$key" --syslogfacility none
}

run_proftpd() {
  # shellcheck disable=SC2046
  unpack proftpd-core proftpd-mod-crypto $(libraries proftpd-core proftpd-mod-crypto $(libraries proftpd-core))
  (umask 077 && echo "bench:$hash:$nobody:$nobody::$PWD/home:/bin/sh" >users)
  mount -t tmpfs none /run
  cat >config <<END
ModulePath $PWD/root/usr/lib/proftpd
LoadModule mod_tls.c
DefaultAddress 127.0.0.1
SocketBindTight on
UseIPv6 off
Port $port
PassivePorts $first $last
User nobody
Group nogroup
AuthOrder mod_auth_file.c
AuthUserFile $PWD/users
DefaultRoot ~
UseReverseDNS off
DelayEngine off
AllowOverride off
WtmpLog off
TransferLog none
TLSEngine on
TLSRequired on
TLSProtocol TLSv1.2 TLSv1.3
TLSOptions NoSessionReuseRequired
TLSRenegotiate none
TLSECCertificateFile $certificate
TLSECCertificateKeyFile $key
END
  root/usr/sbin/proftpd --nodaemon --config "$PWD/config"
}

umask 022
mkdir "$name"
cd "$name"
install -d -o $nobody -g $nobody home
hash=$(perl -e 'print crypt $ENV{PASSWORD}, q($y$j9T$0123456789abcdef)')
# The shell stays, to reap orphaned sessions and so to inherit their CPU time.
"run_$name" &
wait $!
