# Each function continues from the state that the previous one left.
D=$FILES/demo

replacing() {
  flotilla user update demo --quota-size 3000000
  for host in n1 n2; do
    random 3000000 f; sftp $host 'put f'; cmp f "$D/f"
    random 3000000 f; scp -O f $host:; cmp f "$D/f"
  done
  random 3000001 more
  refused 'Quota exceeded' scp -O more n1:f
  cmp f "$D/f"
  soon counts 3000000 1
}

extensions() {
  fails sftp n1 'cp f copy'
  fails sftp n1 'ln f link'
  says '^f$' eval 'ls $D | xargs'
  flotilla user update demo --quota-size 10000000
  sftp n2 'cp f copy' 'cp f f'
  cmp f "$D/copy"; cmp f "$D/f"
  soon counts 6000000 2
  sftp n1 'ln f link' 'ln -s f symlink' "chown -h $(id -u) symlink"
  [ "$D/f" -ef "$D/link" ]
  says ' demo +demo ' sftp n1 'ls -l'
  scp n1:~demo/f back; cmp f back
  fails scp n1:~root/f back
  sftp n1 'rm link' 'rm copy' 'rm symlink'
}

by_scp() {
  mkdir -p 'tree/a b/empty'; random 70000 'tree/a b/$(zoë)'; : >tree/none
  chmod 741 tree/none; chmod 750 'tree/a b'; touch -d 2001-02-03 tree/none 'tree/a b'
  scp -Orp tree n1:; scp -Orp n2:tree again
  diff -r tree again
  diff <(find tree -printf '%P %m %Ts\n' | sort) <(find again -printf '%P %m %Ts\n' | sort)
  scp -O 'n1:tree/n*' .; [ -e none ]
  refused 'No such file' scp -O n1:missing .
  refused 'Not a regular file' scp -O n1:tree .
}

bad_scp() {
  for line in 'C0644 1 ../out' 'D0755 0 ..' 'C0644 1 a/b' 'C0644 -1 out' 'C0644 9 out' $'C0644 9 out\nside'; do
    refused 'protocol error' ssh n1 'scp -rt tree' <<<"$line"
  done
  says '^$' find "$FILES" -name out
  touch "$D/tree/"$'a\nC0644 0 forged'
  refused 'line break' scp -Or n1:tree third
  diff -r tree third
}

commands() {
  for sum in md5sum sha{1,224,256,384,512}sum; do [ "$(ssh n1 $sum f)" = "$($sum f)" ]; done
  says '^/$' ssh n1 pwd
  ssh n1 cd tree
  says '^flotilla 976[0-9] ' ssh n1 df -k /
  refused 'No such file' ssh n1 md5sum ../../demo.key
  for other in id 'cd / && id' 'pwd; id' '/bin/sh -c pwd'; do fails ssh n1 "$other"; done
}

rights() {
  flotilla user update demo --permission '/=*' --permission /tree=list,upload,create_symlinks
  refused denied ssh n1 md5sum tree/none
  refused denied scp -O n1:tree/none .
  refused denied sftp n1 'cp tree/none out'
  refused denied sftp n1 'ln tree/none out'
  refused denied scp -O f n1:tree/none
  scp -O f n1:tree
}

events() {
  soon says 'upload .*/tree/f' flotilla events --user demo --path /tree --from 2001-01-01
  says 'download .*/tree/none' flotilla events --path /tree/none
  says 'delete .*/copy' flotilla events --user demo
  for other in '--user other' '--path /tre' '--until 2001-01-01' '--from 2999-01-01'; do
    flotilla events $other >found; fails grep upload found
  done
  search() { curl -sS --fail-with-body -H "Authorization: Bearer $FLOTILLA_TOKEN" "$FLOTILLA_ENDPOINT/api/v2/events?limit=1000&$1"; }
  tomorrow=$(date -d tomorrow +%s000)
  says '"/tree/f"' search "username=demo&path=/tree&from_time=1000&until_time=$tomorrow"
  for other in username=other path=/tre path=/tree/none until_time=1000 "from_time=$tomorrow"; do
    search "$other" >found; fails grep -F '"/tree/f"' found
  done
  touch -d '2001-02-03 04:05:06 UTC' dated
  sftp n1 'put -p dated' 'chmod 640 dated'
  ssh n1 md5sum dated
  for line in 'Chtimes.*"modification_time":"2001-02-03T04:05:06"' 'Chmod.*"filemode":"0640"' 'SSHCommand.*"ssh_command":"md5sum"'; do
    soon says "$line" grep -F '"virtual_path":"/dated"' node1/node.log
  done
}
