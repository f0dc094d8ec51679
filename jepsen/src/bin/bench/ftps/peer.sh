# shellcheck shell=bash
# Runs Debian's FTP servers, after the prelude ../peer.sh. They need ./ftps.crt and ./ftps.key.
#
# The virtual user `bench` has the password $PASSWORD. No server looks up host names, logs transfers or requires TLS
# session reuse.
first=$((PORT + 1)) last=$LAST_PASSIVE_PORT
certificate=$PWD/ftps.crt key=$PWD/ftps.key
hash=$(perl -e 'print crypt $ENV{PASSWORD}, q($y$j9T$0123456789abcdef)')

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
  echo "nobody:x:$NOBODY:$NOBODY::$PWD/home:/bin/false" >passwd
  mount --bind passwd /etc/passwd
  cat >config <<END
listen=YES
listen_address=127.0.0.1
listen_port=$PORT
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
  echo "bench:$hash:$NOBODY:$NOBODY::$PWD/home/./::::::::::::" >users
  root/usr/bin/pure-pw mkdb "$PWD/users.pdb" -f "$PWD/users"
  mount -t tmpfs none /run
  root/usr/sbin/pure-ftpd --bind "127.0.0.1,$PORT" --passiveportrange "$first:$last" --noanonymous --dontresolve \
    --login "puredb:$PWD/users.pdb" --tls 3 --certfile "$certificate,$key" --syslogfacility none
}

run_proftpd() {
  exec_proftpd "$hash" <<END
LoadModule mod_tls.c
PassivePorts $first $last
TLSEngine on
TLSRequired on
TLSProtocol TLSv1.2 TLSv1.3
TLSOptions NoSessionReuseRequired
TLSRenegotiate none
TLSECCertificateFile $certificate
TLSECCertificateKeyFile $key
END
}
