# Tests a program as the hook. On node 3, uploads wait for the hook.
D=$FILES/demo

install() {
  flotilla user update demo --quota-size 1MB
  random 1000 f; mkdir -p "$D"; cp f "$D/old"
  refused denied sftp n1 'rm old'
  soon says 'No such file' grep 'an action failed' node1/node.log
  refused 'not a program' flotilla config check --config node1/flotilla.toml
  { echo '#!/bin/bash'; echo "cd '$PWD'"; declare -f hook; echo hook; } >"$1"
  chmod +x "$1"
}

hook() {
  case $SFTPGO_ACTION$SFTPGO_ACTION_VIRTUAL_PATH in
    upload/bad | upload/old | pre-delete/old) exit 1 ;;
    upload/hangs) sleep 60 & echo $! >hanging; wait ;;
    upload/loud) head -c 2097152 /dev/zero ;;
    upload/orphan) mkdir first && echo "$FLOTILLA_ACTION_ID" >first/id && exec tail --pid $PPID -f /dev/null ;;
  esac
  echo "$SFTPGO_ACTION $SFTPGO_ACTION_USERNAME $SFTPGO_ACTION_PATH $SFTPGO_ACTION_FILE_SIZE $SFTPGO_ACTION_STATUS" \
    "$SFTPGO_ACTION_PROTOCOL $SFTPGO_ACTION_TARGET #$FLOTILLA_ACTION_ID" >>heard
}

variables() {
  random 2000000 large
  sftp n1 'put f' 'rename f "$(id);"' '-put large'
  scp -O n2:old back
  soon grep -F "upload demo $D/f 1000 1 SFTP" heard
  soon grep -F "rename demo $D/f 0 1 SFTP $D/\$(id);" heard
  soon grep "upload demo $D/large [0-9]* 3 " heard
  soon grep -F "download demo $D/old 1000 1 SCP" heard
}

verdicts() {
  refused denied sftp n1 'rm old'
  sftp n1 'put f bad' 'rm bad'
  refused denied sftp n3 'put f bad'
  refused denied sftp n3 'put f hangs'
  soon fails grep -q sleep "/proc/$(cat hanging)/cmdline"
  sftp n3 'put f loud'
  grep "/.flotilla/review/.*/loud " heard
  says '^3$' eval 'ls $D | wc -l'
  soon counts 3000 3
  cat f f >longer
  flotilla user update demo --upload-mode resumable
  refused denied sftp n3 'reput longer old'
  refused denied scp longer n3:old
  cmp f "$D/old"
}

# death PID: node 2 dies while its hook runs.
death() {
  # The quota must cover both the last upload and the grant that is lost with the node (protocol rule 7.1).
  flotilla user update demo --quota-size 100GB
  sftp n2 'put f orphan'
  soon [ -s first/id ]
  kill -9 "$1"
  soon grep "$D/orphan .*#$(cat first/id)$" heard
  sftp n1 'put f last'; soon grep -F "$D/last" heard
  says '^$' eval 'sort heard | uniq -d'
}
