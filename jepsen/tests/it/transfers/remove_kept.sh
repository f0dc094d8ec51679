# An admin removes an interrupted replacement, and its client then tries to resume.
random 1000 old
random 4000000 new
sftp n1 'put old f'
flotilla user update demo --upload-mode resumable --upload-bandwidth 100 --quota-size 100GB
(exec sftp -F ssh_config -R 2 -b - n1 <<<'put new f') &
soon says '"in_use": true' flotilla upload list -o json
id=$(flotilla upload list --user demo | awk 'NR == 2 { print $2 }')
refused 'may still write' flotilla upload remove demo "$id"
kill -9 $!
soon says '"in_use": false' flotilla upload list -o json
staged 1

flotilla upload remove demo "$id"
refused 'does not exist' flotilla upload remove demo "$id"
says 'upload_removed.*admin' flotilla events --changes
soon fails staged 1
soon counts 1000 1
cmp old "$FILES/demo/f"

flotilla user update demo --upload-bandwidth 0
sftp n1 'reput new f'
cmp new "$FILES/demo/f"
soon says '^last_upload .* UTC' flotilla user show demo
says ' UTC$' flotilla user key list demo
