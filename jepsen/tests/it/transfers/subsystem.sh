# Tests subsystem mode. n9 is a real sshd whose subsystem connects to node 2.
ME=$(id -un)
cp node2/conf.d/test.toml flotilla.toml
random 1000 f; random 9000000 large

# A system user without a record stays in their home.
refused base_home_dir flotilla subsystem -c . -d /
sftp n9 'put f ../../f'; cmp f "$FILES/$ME/f"
fails sftp n9 'get /etc/passwd'
fails sftp n9 'reput large f'; cmp f "$FILES/$ME/f"

# ForceCommand sends commands here too. Their clients keep the input open.
mkfifo silent
refused 'SFTP only' ssh n9 id -u <>silent
refused 'SFTP only' scp -O f n9:
refused 'SFTP only' scp -O n9:f back

# A user loaded from a dump gets that record's folder and limits.
cat >dump <<END
{"users": [{"username": "$ME", "status": 1, "home_dir": "$FILES/mapped", "quota_files": 5, "upload_bandwidth": 128, "max_sessions": 1,
  "public_keys": ["$(ssh-keygen -yf demo.key)"], "permissions": {"/": ["*"], "/test": ["list", "upload"]}}]}
END
curl -sS --fail-with-body -H "Authorization: Bearer $FLOTILLA_TOKEN" --json @dump "$FLOTILLA_ENDPOINT/api/v2/loaddata"
refused 'add -p' flotilla startsubsys -c .
refused 'add -p' flotilla startsubsys -c node2 --config-file conf.d/test.toml --log-utc-time
refused "not Flotilla's" flotilla startsubsys -c . --config-file dump -p
sftp n9 '-mkdir test' 'put f test/f' 'put f '{2,3,4,5}; cmp f "$FILES/mapped/test/f"
refused denied sftp n9 'get test/f back'
fails sftp n9 'put f 6'
sftp n9 'rm 5'

# The upload is throttled and holds the user's only session. Killing it leaves the old file.
begun=$SECONDS
(exec sftp -D "$PROGRAM subsystem -c . -p" -b - <<<'put large 4') &
soon staged 500000
((SECONDS - begun >= 2))
refused '1 of 1 sessions' ssh "$ME@n1" pwd
kill -9 $(cat /proc/$!/task/$!/children)
soon fails says "$ME" flotilla session list
cmp f "$FILES/mapped/4"
sftp n9 'put f 4'; soon fails staged 1
soon counts 4000 4 "$ME"

sftp n9 'put large 4' &
soon staged 1
flotilla user update "$ME" --disable
fails wait $!
fails sftp n9 ls
