# Presets, their folders and the dry runs agree with what a real client may do.
ssh-keygen -yf demo.key >demo.key.pub
add() { flotilla user add "$@" --key-file demo.key.pub --no-password; }
random 100 f

add drop --preset drop-box
sftp drop@n1 'put f in/part' 'rename in/part in/f' 'ls -l in' 'put f in/g'
cmp f "$FILES/drop/in/f"
for denied in 'put f' 'put f in/f' 'get in/f got' 'rm in/f' 'rename in/g in/f' 'mkdir in/d'; do
  fails sftp drop@n1 "$denied"
done
says '^allowed' flotilla user check drop --permission upload --folder /in
says 'false +the entry for /in does not allow download' flotilla user check drop --permission download --folder /in

add pick --preset pick-up --permission '/a/b/20*/c=list'
[ "$(cd "$FILES/pick" && find . | LC_ALL=C sort | xargs)" = '. ./a ./a/b ./out' ]
cp f "$FILES/pick/out"
sftp pick@n1 'get out/f got' 'rm out/f'
cmp f got
fails sftp pick@n1 'put f out/'

# Without the option nothing is made. Folders look like those that the user makes.
add plain --permission '/=*' --permission /in=upload
[ ! -e "$FILES/plain/in" ]
says '^made /in$' flotilla user make-folders plain
says 'all folders exist' flotilla user make-folders plain
sftp plain@n1 'mkdir own'
[ "$(stat -c %a:%u:%g "$FILES/plain/in")" = "$(stat -c %a:%u:%g "$FILES/plain/own")" ]

# A file or a symlink in the way is reported, and the other folders are made.
mkdir "$FILES/blocked" outside
cp f "$FILES/blocked/in"
ln -s "$PWD/outside" "$FILES/blocked/link"
refused 'is created.*/in: is not a directory; /link' add blocked --make-folders --home-dir "$FILES/blocked" \
  --permission /=list --permission /in=upload --permission /link/d=list --permission /out=list
cmp f "$FILES/blocked/in"
fails test -e outside/d
refused 'not all were made' flotilla user make-folders blocked
rm "$FILES"/blocked/{in,link}
says '^made /in, /link, /link/d$' flotilla user make-folders blocked

says 'nothing is changed' flotilla user update drop --denied-ip 127.0.0.0/8 --dry-run
sftp drop@n1 ls
flotilla user update drop --denied-ip 127.0.0.0/8
says 'false .*127.0.0.0/8 is denied' flotilla user check drop --address 127.0.0.1
fails sftp drop@n1 ls
