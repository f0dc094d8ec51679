//! Tests of the translations. Each result must also be a valid configuration.

use serde_json::{Value, json};

use super::*;
use crate::config::{ConfigArgs, storage_folder};

const CLOUDFS: &str = "# Zürich\n[sftpcloudfs]\nauth-url = https://keystone.example.org/v3#x\nkeystone-auth: yes\n\
    keystone-auth-version = 3\nkeystone-endpoint-type = internalURL\nhost-key-file = /keys/rsa\n\
    Max-Children = 50 ; at most\nciphers = aes256-ctr,\n  blowfish-cbc\nuid = sftp\nserver-ident = Files_1\n";
const TAHOE: &str = "[node]\nnickname = x\nweb.port = tcp:3456:interface=127.0.0.1\n[sftpd]\nenabled = true\n\
    port = tcp:8022:interface=127.0.0.1\nhost_pubkey_file = /k.pub\nhost_privkey_file = /k\naccounts.file = /accounts\n";

fn attempt(saved: impl AsRef<[u8]>) -> Result<Translation> {
    attempt_beside(saved, &[], &[])
}

/// Translates a file whose folder also holds `files`.
fn attempt_beside(saved: impl AsRef<[u8]>, files: &[(&str, &str)], accepted: &[String]) -> Result<Translation> {
    let folder = tempfile::tempdir().unwrap();
    let source = folder.path().join("old");
    std::fs::write(&source, saved).unwrap();
    std::fs::create_dir(folder.path().join("env.d")).unwrap();
    for (name, content) in files {
        std::fs::write(folder.path().join(name), content).unwrap();
    }
    let translation = translate(&source, Path::new("/old.url"), accepted)?;

    let mut whole = translation.file.clone();
    whole.set("node.data", "/data");
    whole.push("storage", storage_folder("further", "/further"));
    std::fs::write(&source, whole.text()).unwrap();
    ConfigArgs::of(&source).load()?;
    Ok(translation)
}

fn sftpgo(file: Value) -> Translation {
    attempt(file.to_string()).unwrap()
}

fn settings(translation: &Translation) -> Value {
    toml::from_str(&translation.file.text()).unwrap()
}

fn commands(translation: &Translation) -> Vec<String> {
    translation.commands.iter().map(|command| command.join(" ")).collect()
}

#[test]
fn the_first_format_of_sftpgo_is_translated() {
    let out = sftpgo(json!({
        "sftpd": {"bind_port": 22, "bind_address": "", "idle_timeout": 5, "umask": "0022", "max_auth_tries": 0,
            "keys": [{"private_key": "/id_rsa"}]},
        "data_provider": {"driver": "sqlite", "name": "/a.db", "users_table": "people", "manage_users": 0,
            "track_quota": 0},
        "httpd": {"bind_port": 9090, "bind_address": "192.0.2.1"},
    }));

    let sftp = json!({"listen": [{"address": "0.0.0.0:22"}], "idle_timeout": 5, "umask": "0022",
        "rename_replaces": true});
    let admin = json!({"listen": "127.0.0.1:9090", "revoke_as_sftpgo": true});
    assert_eq!(settings(&out), json!({"sftp": sftp, "admin": admin}));
    let import = "import sql --preset sftpgo --url-file /old.url --table people --every 10s --apply";
    assert_eq!(commands(&out), ["host-key import --only --allow-rsa /id_rsa", import]);
    assert!(out.notes.contains_key("data_provider.track_quota") && out.notes.contains_key("httpd"));
    assert!(out.restrictions.is_empty());
}

#[test]
fn restrictions_of_sftpgo_that_a_node_has_are_carried_over() {
    let out = sftpgo(json!({
        "Common": {"proxy_protocol": "2", "proxy_allowed": ["10.0.0.10"], "upload_mode": 1, "rename_mode": 0,
            "actions": {"execute_on": ["upload", "copy"], "execute_sync": ["upload", "copy"], "hook": "/hook"}},
        "sftpd": {"bindings": [{"address": "::1"}, {"port": 0}], "enabled_ssh_commands": []},
        "httpd": {"bindings": [{"address": "/run/sftpgo.sock"}]},
        "ftpd": {"bindings": [{"port": 21, "tls_mode": 1}], "certificate_file": "/c", "certificate_key_file": "/k"},
        "data_provider": {"driver": "memory", "name": "/users.json", "users_base_dir": "/homes"},
    }));

    let expected = json!({
        "sftp": {"listen": [{"address": "[::1]:2022", "proxy_protocol": "required"}], "trusted_proxies": ["10.0.0.10"],
            "commands": [], "upload_mode": 1, "rename_replaces": true},
        "ftp": {"listen": [{"address": "0.0.0.0:21", "proxy_protocol": "required", "tls": "required"}],
            "passive_ports": "50000-50100", "tls": {"certificate_file": "/c", "key_file": "/k"}},
        "actions": {"execute_on": ["upload"], "execute_sync": ["upload"], "publish_first": true, "hook": "/hook"},
        "storage": [{"name": "files", "path": "/homes"}],
        "admin": {"revoke_as_sftpgo": true},
    });
    assert_eq!(settings(&out), expected);
    assert_eq!(commands(&out), ["import sftpgo /users.json --apply"]);
    assert!(out.notes["common.actions.execute_on"].ends_with("copy") && out.restrictions.is_empty());
}

#[test]
fn the_web_clients_name_and_logo_become_the_portals() {
    let branding = json!({"web_client": {"name": "Acme files", "logo_path": "/logo.svg"}});
    let old = json!({"sftpd": {}, "httpd": {"static_files_path": "public", "bindings": [{"branding": branding}]}})
        .to_string();

    let out = attempt_beside(&old, &[], &[]).unwrap();
    assert_eq!(settings(&out)["portal"], json!({"title": "Acme files"}));
    assert!(out.notes["httpd.bindings.0.branding.web_client.logo_path"].contains("public/logo.svg: No such file"));

    let old = old.replace("public", ".");
    let out = attempt_beside(&old, &[("logo.svg", "<svg xmlns='http://www.w3.org/2000/svg'/>")], &[]).unwrap();
    assert!(settings(&out)["portal"]["logo_file"].as_str().unwrap().ends_with("/logo.svg"));
}

fn with_oidc(changes: Value, binding: Value) -> Translation {
    let mut oidc = json!({"config_url": "https://id.example.com", "client_id": "sftpgo", "client_secret": "hush",
        "redirect_base_url": "https://files.example.com", "username_field": "email"});
    oidc.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());

    let mut binding = binding;
    binding["oidc"] = oidc;
    sftpgo(json!({"httpd": {"bindings": [binding]}}))
}

#[test]
fn sign_on_is_translated_without_admins_and_keeps_its_secret_out_of_the_file() {
    let out =
        with_oidc(json!({"role_field": "role", "scopes": ["openid", "groups"]}), json!({"enable_web_client": false}));

    let sign_on = json!({"issuer": "https://id.example.com", "client_id": "sftpgo", "name_claim": "email",
        "client_secret_file": "/sign-on.secret", "scopes": ["openid", "groups"]});
    assert_eq!(settings(&out)["admin"]["sign_on"], sign_on);
    assert_eq!(settings(&out)["admin"]["public_url"], "https://files.example.com");
    assert_eq!(out.private_files, [("/sign-on.secret".into(), "hush".into())]);
    assert!(out.notes.contains_key("httpd.bindings.0.oidc.role_field") && out.restrictions.is_empty());
}

#[test]
fn the_sign_on_of_users_names_their_bindings() {
    let out = with_oidc(json!({"client_secret_file": "/own", "insecure_skip_signature_check": true}), json!({}));

    assert_eq!(settings(&out)["portal"]["sign_on"]["client_secret_file"], "/own");
    assert!(settings(&out)["admin"]["sign_on"].is_null() && out.private_files.is_empty());
    assert!(out.notes["httpd.bindings.0.oidc.username_field"].contains("sign-on bind"));
    assert!(out.notes.contains_key("httpd.bindings.0.oidc.insecure_skip_signature_check"));
}

#[test]
fn a_sign_on_that_cannot_be_served_stops_it() {
    for changes in [json!({"redirect_base_url": "http://files.example.com"}), json!({"username_field": ""})] {
        let out = with_oidc(changes, json!({}));
        assert!(out.restrictions.contains_key("httpd.bindings.0.oidc.config_url") && out.private_files.is_empty());
    }
    for key in ["disabled_login_methods", "enabled_login_methods"] {
        assert!(with_oidc(json!({}), json!({key: 4})).restrictions.contains_key(&format!("httpd.bindings.0.{key}")));
    }
}

#[test]
fn each_other_restriction_stops_it_until_that_one_is_accepted() {
    let out = sftpgo(json!({
        "common": {"allowlist_status": 1, "rate_limiters": [{"average": 5, "period": 1000}], "of_tomorrow": "secret"},
        "sftpd": {"password_authentication": false, "ciphers": ["arcfour"]},
        "data_provider": {"external_auth_hook": "/check"},
        "smtp": {"password": "secret"},
    }));

    let all = words(
        "common.allowlist_status common.of_tomorrow common.rate_limiters.0.average data_provider.external_auth_hook \
         sftpd.ciphers sftpd.password_authentication",
    );
    let refusal = |accepted| out.check_losses(accepted).unwrap_err().to_string();
    assert!(refusal(&[]).contains(&all.join(",")), "{}", refusal(&[]));
    assert!(refusal(&all[1..]).contains("common.allowlist_status: ") && !refusal(&all[1..]).contains("ciphers: "));
    assert!(out.check_losses(&all).is_ok());
    assert!(commands(&out)[0].contains("--checked-by login-hook --source sftpgo "));
    assert!(out.restrictions["data_provider.external_auth_hook"].contains(r#"after_import = "sftpgo""#));
    assert!(out.restrictions["data_provider.external_auth_hook"].contains("unless you set empty_answer_accepts"));
    assert!(out.notes.contains_key("smtp.password") && !format!("{out:?}").contains("secret"));
}

#[test]
fn variables_override_the_file_and_the_first_place_that_sets_one_counts() {
    let file = json!({"common": {"idle_timeout": 1, "umask": "077"}, "sftpd": {"ciphers": ["aes128-ctr"]}});
    let files = [
        ("sftpgo.env", "SFTPGO_COMMON__IDLE_TIMEOUT=2\nSFTPGO_CONFIG_FILE=old\nSFTPGO_CONFIG_DIR=."),
        ("env.d/b", "SFTPGO_COMMON__UMASK=007\nSFTPGO_SFTPD__CIPHERS=aes192-ctr,aes256-ctr"),
        ("env.d/a", "\u{feff}SFTPGO_COMMON__IDLE_TIMEOUT=3\r\nSFTPGO_COMMON__UMASK=027\r\n"),
        ("env.d/db", "SFTPGO_DATA_PROVIDER__NAME=/a.db\nSFTPGO_SFTPD__PASSWORD_AUTHENTICATION=1"),
    ];

    let out = attempt_beside(file.to_string(), &files, &[]).unwrap();

    let sftp = json!({"listen": [{"address": "0.0.0.0:2022"}], "idle_timeout": 2, "umask": "027",
        "ciphers": ["aes192-ctr", "aes256-ctr"], "rename_replaces": true});
    assert_eq!(settings(&out), json!({"sftp": sftp, "admin": {"revoke_as_sftpgo": true}}));
    assert_eq!((out.database_url.as_deref(), out.restrictions), (Some("sqlite:/a.db"), BTreeMap::new()));
}

#[test]
fn variables_change_and_add_listeners_as_in_sftpgo() {
    for (bindings, variables, ports) in [
        (json!(null), "1__PORT=23", vec![2022, 23]),
        (json!([]), "1__PORT=23", vec![23]),
        (json!([{"port": 22}]), "0__PORT=23", vec![23]),
        (json!([{"port": 22}]), "0__PORT= 10__PORT=23", vec![22]),
        (json!([{"port": 22}]), "2__ADDRESS= 7__PORT=23", vec![22, 2022, 23]),
    ] {
        let file = json!({"common": {"proxy_protocol": 2, "proxy_allowed": ["::1"]}, "sftpd": {"bindings": bindings}});
        let lines = String::from_iter(variables.split(' ').map(|end| format!("SFTPGO_SFTPD__BINDINGS__{end}\n")));

        let out = attempt_beside(file.to_string(), &[("env.d/a", &lines)], &[]).unwrap();

        let listener = |port| json!({"address": format!("0.0.0.0:{port}"), "proxy_protocol": "required"});
        assert_eq!(settings(&out)["sftp"]["listen"], Value::from_iter(ports.into_iter().map(listener)), "{variables}");
    }
}

#[test]
fn no_variable_is_dropped_in_silence() {
    let lines = "SFTPGO_COMMON__ALLOWLIST_STATUS=1\nSFTPGO_PLUGINS__3__TYPE=auth\nSFTPGO_OF_TOMORROW=secret\n\
        SFTPGO_CONFIG_FILE=other.json\nSFTPGO_LOG_LEVEL=info\nAWS_REGION=secret\nsftpgo_common__umask=077";
    let files = [("env.d/a", lines), ("sftpgo.env", "export SFTPGO_SMTP__PASSWORD=secret")];
    let attempt = |accepted| attempt_beside(r#"{"common": {"umask": "0022"}}"#, &files, accepted).unwrap();

    let out = attempt(&[]);

    let restrictions = words("SFTPGO_CONFIG_FILE common.allowlist_status of_tomorrow plugins.0.type sftpgo.env");
    assert_eq!(Vec::from_iter(out.restrictions.keys().cloned()), restrictions);
    assert!(out.restrictions["plugins.0.type"].ends_with("(set by SFTPGO_PLUGINS__3__TYPE)"));
    assert!(["log_level", "AWS_REGION", "sftpgo_common__umask"].iter().all(|key| out.notes.contains_key(*key)));
    assert!(!format!("{out:?}").contains("secret"));

    let places = words("env.d sftpgo.env");
    assert_eq!(Vec::from_iter(attempt(&places).restrictions.into_keys()), places);
}

#[test]
fn yaml_gets_a_converting_command() {
    let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();

    let error = translate(file.path(), Path::new("/old.url"), &[]).unwrap_err().to_string();

    assert!(error.ends_with(&format!("<{0} >{0}.json)", file.path().display())), "{error}");
}

#[test]
fn a_hook_that_may_expect_an_older_sftpgo_stops_it() {
    let out = sftpgo(json!({"common": {"actions": {"execute_on": ["pre-delete"], "hook": "/recycle"}}}));

    assert!(out.restrictions["common.actions.hook"].contains("pre-delete"));
}

#[test]
fn each_way_to_name_a_database_gives_its_url() {
    for (provider, url) in [
        (
            json!({"driver": "postgresql", "host": "::1", "port": 5433, "name": "n", "username": "u",
                "password": "p@/ #", "sslmode": 3}),
            Some("postgres://u:p%40%2F%20%23@[::1]:5433/n?sslmode=verify-full"),
        ),
        (
            json!({"driver": "postgresql", "connection_string": "host=/run dbname='a b' user=u sslmode=disable"}),
            Some("postgres://u:@localhost/a%20b?sslmode=disable&host=%2Frun"),
        ),
        (
            json!({"driver": "mysql", "connection_string": "u:p@:q@tcp([db]:3307)/n?charset=utf8&tls=true"}),
            Some("mysql://u:p%40%3Aq@db:3307/n?ssl-mode=VERIFY_IDENTITY"),
        ),
        (json!({"connection_string": "file:/a.db?cache=shared"}), Some("sqlite:/a.db")),
        (json!({"driver": "mysql", "connection_string": "u@tcp(db)/n?tls=custom"}), None),
        (json!({"sql_tables_prefix": "x_"}), None),
        (json!({"driver": "bolt"}), None),
    ] {
        assert_eq!(sftpgo(json!({"data_provider": provider})).database_url.as_deref(), url);
    }
}

#[test]
fn sftp_cloudfs_becomes_a_pass_through() {
    let out = attempt(CLOUDFS).unwrap();

    let swift =
        json!({"auth_url": "https://keystone.example.org/v3#x", "auth_version": 3, "endpoint_type": "internal"});
    let sftp = json!({"listen": [{"address": "127.0.0.1:8022"}], "max_connections": 50, "ciphers": ["aes256-ctr"],
        "identification": "Files_1"});
    assert_eq!(settings(&out), json!({"sftp": sftp, "stores": {"pass_through": {"swift": swift}}}));
    assert_eq!(Vec::from_iter(out.notes.keys()), ["ciphers", "uid"]);

    let out = attempt(format!("{CLOUDFS}scp-support = no\ninsecure = yes\nserver-ident = OpenSSH_7")).unwrap();
    assert!(!settings(&out)["sftp"]["commands"].as_array().unwrap().contains(&json!("scp")));
    assert!(out.restrictions.contains_key("insecure") && out.notes["server-ident"].contains("SYMLINK"));
}

#[test]
fn tahoe_becomes_the_gateway() {
    let out = attempt(TAHOE).unwrap();

    let sftp = json!({"listen": [{"address": "127.0.0.1:8022"}]});
    assert_eq!(settings(&out), json!({"sftp": sftp, "stores": {"allowed_addresses": ["127.0.0.1"]}}));
    let import = "import accounts /accounts --gateway http://127.0.0.1:3456 --source tahoe --apply";
    assert_eq!(commands(&out), ["host-key import --only --allow-rsa /k", import]);
    assert!(out.notes.is_empty() && out.restrictions.is_empty());

    let out = attempt(format!("{TAHOE}[ftpd]\nenabled = yes\naccounts.url = https://example.org/login")).unwrap();
    assert_eq!(settings(&out)["ftp"], json!({"listen": [{"address": "0.0.0.0:8021", "tls": "off"}]}));
    assert_eq!(settings(&out)["directory"][0]["hook"], "https://example.org/login");
    assert!(out.restrictions.contains_key("ftpd.accounts"));
}

#[test]
fn files_as_editors_save_them_give_the_same_result() {
    for clean in [CLOUDFS, TAHOE, "{\n\"data_provider\": {\"name\": \"/Zürich.db\"}\n}\n"] {
        let marked = format!("\u{feff}{}", clean.replace('\n', " \r\n"));
        let wide = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes));
        for saved in [wide, marked.into_bytes(), clean.replace('\n', "\r").into_bytes()] {
            assert_eq!(attempt(saved).unwrap(), attempt(clean).unwrap());
        }
    }
}

#[test]
fn what_cannot_be_read_is_refused_with_its_cause() {
    for (saved, cause) in [
        ("", "it is not sftpgo.json"),
        (r#"{"users": []}"#, "it is not sftpgo.json"),
        (r#"{"sftpd": {},}"#, "not valid JSON"),
        (r#"{"sftpd": {"bind_port": 70000}}"#, "sftpd.bind_port"),
        (r#"{"sftpd": {"umask": "0", "UMASK": "7"}}"#, "set twice"),
        ("[sftpcloudfs]\nuid = 1\n scp-support = no", "indented"),
        ("[sftpcloudfs]\nscp-support = nein", "scp-support"),
        ("[sftpd]\nenabled = true\nport = ssl:8022", "sftpd.port"),
    ] {
        let error = format!("{:#}", attempt(saved).unwrap_err());
        assert!(error.contains(cause), "{saved}: {error}");
    }
}

proptest::proptest! {
    #[test]
    fn an_endpoint_keeps_its_interface(ip: std::net::IpAddr, port in 1..=u16::MAX, is_named: bool) {
        let interface = format!("interface={}", ip.to_string().replace(':', r"\:"));
        let text = if is_named { format!("tcp:{interface}:port={port}") } else { format!("tcp:{port}:{interface}") };
        assert_eq!(tahoe::endpoint("port", &text).unwrap(), SocketAddr::new(ip, port));
    }

    #[test]
    fn any_password_of_a_connection_string_reaches_the_url(password in "[ -~é]{0,12}", is_mysql: bool) {
        let (driver, text) = if is_mysql {
            ("mysql", format!("u:{password}@tcp(db)/n"))
        } else {
            let quoted = password.replace('\\', r"\\").replace('\'', r"\'");
            ("postgresql", format!("host=db user=u password='{quoted}'"))
        };
        let out = sftpgo(json!({"data_provider": {"driver": driver, "connection_string": text}}));

        if let Some(url) = out.database_url {
            let escaped = url.split([':', '@']).nth(2).unwrap();
            assert_eq!(percent_encoding::percent_decode_str(escaped).decode_utf8().unwrap(), password);
        } else {
            assert!(!is_mysql && password.contains(['\\', '\'', '"']));
        }
    }
}
