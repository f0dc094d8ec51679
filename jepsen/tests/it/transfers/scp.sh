# Compares SCP with OpenSSH's `scp -t` and `scp -f`, and tests it with the clients of libssh2 and PuTTY.
D=$FILES/demo
count=0

# form OPTIONS TARGET BYTES: both sinks get these bytes, and must store the same.
form() {
  local folder=form$((++count))
  mkdir -p "$folder/sub" "$D/$folder/sub"; echo 'the old content' | tee "$folder/old" >"$D/$folder/old"
  printf "$3" | command scp $1 "$folder/$2" >/dev/null 2>&1 || true
  printf "$3" | ssh n1 "scp $1 '$folder/$2'" >/dev/null || true
  diff -r "$folder" "$D/$folder" || { echo "broken promise P5: $*"; return 1; }
}
for end in '\0' ''; do
  for target in . new old sub sub/ old/x missing/x; do form -t $target "C0644 3 f\nabc$end"; done
  form -t . "C0644 0 empty\n$end"
  form '-p -t --' . "T1000000000 0 1000000000 0\nC0600 1 a b\nx\0C0644 1 second\ny$end"
  form -rt . "D0755 0 d\nD0755 0 e\nE\nC0644 1 f\nx$end"
done
form -rt new 'D0755 0 d\nC0644 1 f\nx\0E\n'
form -rt . 'D0755 0 old\n'
form -t . 'D0755 0 d\nE\n'
form -t . 'C0644 1 sub\n'
form -dt old 'C0644 1 f\nx\0'
form -t . '\1a warning\nC0644 1 f\nx\0'
form -t . '\2an error\nC0644 1 f\nx\0'
form -t . 'E\nC0644 1 f\nx\0'
form -t . '\nC0644 1 f\nx\0'

mkdir -p "$D/tree/sub"; echo content >"$D/tree/sub/f"
for request in '-f tree/sub/f' '-rf tree' '-f tree/sub/f tree/sub/f'; do
  cmp <(cd "$D"; head -c 9 /dev/zero | command scp $request) <(head -c 9 /dev/zero | ssh n1 scp "$request")
done

by_curl() { curl -sSk -u "demo:$(cat demo.password)" "scp://127.0.0.1:$PORT/$1" "${@:2}"; }
puttygen demo.key -o demo.ppk
fingerprint=$(ssh-keyscan -t ed25519 -p "$PORT" 127.0.0.1 | ssh-keygen -lf - | cut -d' ' -f2)
by_putty() { pscp -q -scp -batch -hostkey "$fingerprint" -i demo.ppk -P "$PORT" "$@"; }
for size in 1 3000000; do
  random $size f
  by_curl curl$size -T f; cmp f "$D/curl$size"
  by_curl curl$size -o back; cmp f back
  soon grep "Download.*/curl$size\"" node1/node.log >logged; fails grep '"error"' logged
  by_putty f demo@127.0.0.1:putty; by_putty demo@127.0.0.1:putty back; cmp f back
done
