# Node 1 has SFTPGo's classic settings, and node 2 its upload_mode 1.
D=$FILES/demo
random 9000000 f; chmod 666 f
flotilla user update demo --quota-size 100MB
sftp n1 'put f a/b/f' 'chmod 400 a/b/f'
says '^770 660$' eval 'stat -c %a $D/a/b $D/a/b/f | xargs'
fails sftp n2 'put f c/f'
soon says "SFTPUpload.*\"file_path\":\"$D/a/b/f\"" cat node1/node.log
ssh n1 pwd
fails scp -O f n1:

slowly() { exec sftp -l 8000 -F ssh_config -b - "$1" <<<"put f $2"; }
slowly n1 visible & slowly n2 dropped &
soon staged 2000000
soon [ -s "$D/visible" ]
kill -9 $(jobs -p)
soon fails says demo flotilla session list
fails staged 1
fails sftp n2 'reput f dropped'
sftp n1 'reput f visible'
cmp f "$D/visible"
soon counts 18000000 2

# `rename -l` sends the plain RENAME. It replaces a file only on node 1, and only with `overwrite`.
echo new >new
sftp n1 'put new a/new' 'put new other'
fails sftp n2 'rename -l a/new visible'
sftp n1 'rename -l a/new visible'
cmp new "$D/visible"
soon counts 9000008 3
flotilla user update demo --permission /=list,upload,rename
fails sftp n1 'rename -l other a/b/f'
sftp n1 'rename -l other free'
cmp f "$D/a/b/f"
