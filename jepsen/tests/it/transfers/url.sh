# Tests a URL as the hook. At first nothing listens there.
random 1000 f
refused denied sftp n1 'put f'
sftp n1 'mkdir early'
timeout 60 python3 "$HERE/url.py" $((PORT + 8)) >heard 2>&1 &
soon grep 'mkdir demo /early' heard
sftp n1 'put f' 'put f loud'
for name in hangs fails moved; do refused denied sftp n1 "put f $name"; done
says '^early f loud$' eval 'ls $FILES/demo | xargs'
says '^1$' grep -c /early heard
