# Makes a cluster of its own from SFTPGo's folder. The ports SFTP, ADMIN and PEER are free.
unset FLOTILLA_ENDPOINT FLOTILLA_TOKEN
mkdir -p 'old server/env.d'
ssh-keygen -q -t ed25519 -N '' -f 'old server/id_ed25519'
echo SFTPGO_COMMON__ALLOWLIST_STATUS=1 >'old server/env.d/more.env'
echo "SFTPGO_SFTPD__BINDINGS__0__PORT=$SFTP" >'old server/sftpgo.env'
cat >'old server/sftpgo.json' <<END
{"sftpd": {"bindings": [{"address": "127.0.0.1", "port": 22}], "banner": "Files_1", "max_auth_tries": 2},
 "httpd": {"bindings": [{"port": $ADMIN}]},
 "data_provider": {"driver": "memory", "name": "users.json", "users_base_dir": "$PWD/homes"}}
END
cat >'old server/users.json' <<END
{"users": [{"username": "partner", "status": 1, "home_dir": "$PWD/homes/partner", "permissions": {"/": ["*"]},
  "public_keys": ["$(ssh-keygen -yf demo.key)"]}]}
END
init() { flotilla init --from 'old server/sftpgo.json' --config new/f.toml --data "$PWD/new/data" --peer "127.0.0.1:$PEER" "$@"; }

refused 'accept-loss .?common.allowlist_status,sftpd.max_auth_tries' init
[ ! -e new ]

init --accept-loss common.allowlist_status,sftpd.max_auth_tries 2>printed
says 'homes is not a folder' cat printed
mkdir homes

"$PROGRAM" serve --config new/f.toml >new/log 2>&1 &
soon says '^ok$' curl -s --noproxy '*' "http://127.0.0.1:$ADMIN/healthz"
eval "$(sed -n 's/^then: *//p' printed)"

echo "[127.0.0.1]:$SFTP $(cat 'old server/id_ed25519.pub')" >old_hosts
soon flotilla probe --key-file demo.key --known-hosts old_hosts "partner@127.0.0.1:$SFTP"
says SSH-2.0-Files_1 ssh-keyscan -p "$SFTP" 127.0.0.1

# SFTPGo's clients find their fields.
rest() { curl -sS --noproxy '*' -H "Authorization: Bearer $(cat new/data/admin.token)" "http://127.0.0.1:$ADMIN/api/v2/$1" "${@:2}"; }
says '"permissions":\{"/":\["list"\]\}' rest users -H 'Content-Type: application/json' -d '{"username": "old", "permissions": ["list"]}'
rest quotas/users/partner/scan -X POST
soon says '"last_quota_scan":[0-9]{13}' rest users/partner
(exec ssh -F ssh_config -N -p "$SFTP" partner@n1 >/dev/null 2>&1) &
soon says '"client_version":"SSH-2.0-OpenSSH' rest connections
