# The steps that OpenSSH and PuTTY take in events.rs.
random 1000 small

# Adds a key after seven others, uploads two Latin-1 names with it, and prints its fingerprint.
eighth_key() {
  for number in {1..7}; do ssh-keygen -q -t ed25519 -N '' -f "key$number"; done
  cat key?.pub >keys
  flotilla user add sender --no-password --key-file keys --permission '/=*' >&2
  ssh-keygen -yf demo.key | tee eighth >>keys
  flotilla user update sender --key-file keys >&2
  sftp sender@n1 $'put small caf\xe8' $'put small caf\xe9' >&2
  ssh-keygen -lf eighth | cut -d' ' -f2
}

# Hands a file to a second user. Another file has the same name in another place.
exchange() {
  sftp sender@n1 'mkdir out' 'put small draft' 'rename draft out/invoice' 'put small invoice'
  flotilla user add reader --no-password --key-file eighth --permission '/=*' --home-dir "$FILES/sender/out"
  puttygen demo.key -o demo.ppk
  host=$(ssh-keyscan -t ed25519 -p "$PORT" 127.0.0.1 | ssh-keygen -lf - | cut -d' ' -f2)
  psftp -batch -hostkey "$host" -i demo.ppk -P "$PORT" -b /dev/stdin reader@127.0.0.1 <<<'get invoice'
  cmp small invoice
}

refusals() {
  flotilla user update demo --quota-size 1MiB --quota-files 1 --permission '/=*' --permission /out=list,download
  random 3000000 large
  fails scp -O large n1:too-large
  sftp n1 '-put small out/not-allowed' 'put small first' '-put small one-too-many'
  for name in too-large not-allowed one-too-many; do soon says open_refused grep "/$name" node1/node.log; done
}

# The receiver is away at first. Then it answers the first call for each file with the status in the file's name.
hooks() {
  sftp n1 'put small '{200,403,502,hangs}
  for name in 200 403 502 hangs; do says "/$name" flotilla action list; done
  soon grep 'the hook did not take a call' node1/node.log
  timeout 60 python3 "$HERE/receiver.py" $((PORT + 8)) >delivered 2>receiver.errors &
  soon says '^/200 /502 /hangs$' eval 'sort -u delivered | xargs'
  soon says /403 flotilla action list --given-up
  says 'answered 403' flotilla events --kind action_given_up -o json
  soon says '^flotilla_actions_given_up 1$' curl -sS -H "Authorization: Bearer $FLOTILLA_TOKEN" "$FLOTILLA_ENDPOINT/metrics"
  flotilla action resend "$(flotilla action list --given-up -o json | grep '"id"' | tr -dc 0-9)"
  soon grep /403 delivered
  soon says '^\[\]$' flotilla action list -o json
  says '^\[\]$' flotilla action list --given-up -o json
}
