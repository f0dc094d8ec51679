# Three clients upload through node 2, are interrupted, and resume through node 3.
# Each call is CLIENT NODE put|reput NAME.
NAMES=$(echo {openssh,lftp,putty}.{bin,filepart})
SIZE=6000000

by_openssh() { exec sftp -F ssh_config -b - "n$1" <<<"$2 source $3"; }
by_lftp() {
  exec lftp -c "set sftp:connect-program 'ssh -F ssh_config'; set net:max-retries 1; open -u demo, sftp://n$1; ${2/reput/put -c} source -o $3"
}
by_putty() {
  exec psftp -batch -hostkey "$(cat fingerprint)" -i demo.ppk -P $((PORT + $1 - 1)) -b /dev/stdin demo@127.0.0.1 <<<"$2 source $3"
}

# interrupt SEED [PID]: kills the node PID, if given, and then the clients, at a point that the seed chooses.
interrupt() {
  RANDOM=$1
  puttygen demo.key -o demo.ppk
  ssh-keyscan -t ed25519 -p "$PORT" 127.0.0.1 | ssh-keygen -lf - | cut -d' ' -f2 >fingerprint
  flotilla user update demo --upload-mode resumable --upload-bandwidth 1000 --quota-size 100GB
  random $SIZE source
  for name in $NAMES; do "by_${name%.*}" 2 put "$name" & done
  soon staged $((6 * (2000000 + RANDOM * 40)))
  kill -9 "${@:2}" $(jobs -p) || true
  wait
  says '^$' ls "$FILES/demo"
}

# Prints the names that were resumed. An upload that was not kept is restarted, as a user would do.
finish() {
  soon fails says demo flotilla session list
  flotilla user update demo --upload-bandwidth 0 >&2
  local kept; kept=$(flotilla upload list --user demo)
  for name in $NAMES; do
    if [[ $kept == *$name* ]]; then verb=reput; else verb=put; fi
    ("by_${name%.*}" 3 $verb "$name") >&2
    cmp source "$FILES/demo/$name"
    grep -F "\"/$name\"" node3/node.log | tail -1 | grep -q "\"size_bytes\":$SIZE" || echo "$name"
  done
  sftp n1 'rename putty.filepart putty' 'rm *' >&2
}
