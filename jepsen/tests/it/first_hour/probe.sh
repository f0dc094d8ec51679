# Nodes 1 and 2 are sound. Node 3 is on a copy of the share. The next port requires a PROXY header.
at() { echo "demo@127.0.0.1:$((PORT + $1 - 1))"; }
probe() { FLOTILLA_TOKEN='' flotilla probe --key-file demo.key "$@"; }
exit_code() { "$@" >/dev/null 2>&1 && echo 0 || echo $?; }

says '^2$' exit_code probe "$(at 1)"
mkdir .ssh
# The names are hashed, and the key is not of the type that a client prefers.
for node in 0 1 2; do ssh-keyscan -H -t ecdsa -p $((PORT + node)) 127.0.0.1; done >.ssh/known_hosts

says '^OK: 34 steps' probe "$(at 1)" "$(at 2)"
says '"step": "rename"' probe "$(at 1)" -o json

refused 'likely cause: .*another share' probe "$(at 1)" "$(at 3)"
refused 'likely cause: .*PROXY header' probe "$(at 4)"
refused '^FAILED: connect' probe "$(at 1)" "$(at 5)"
refused '^FAILED: log in' probe "no$(at 1)"
says '^1$' exit_code probe "$(at 5)" -o json

echo "* $(ssh-keygen -yf demo.key)" >other_hosts
refused 'does not trust the host key SHA256:' probe --known-hosts other_hosts "$(at 1)"

flotilla user update demo --permission /=list,download,upload,delete
refused '^FAILED: replace' probe "$(at 1)"
flotilla user update demo --quota-size 35000
refused 'likely cause: .*quota' probe "$(at 1)"

# No run has left a file or a part.
[ -z "$(find "$FILES" copy -name 'flotilla-probe-*')" ]
soon counts 0 0
