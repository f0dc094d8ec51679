//! Tests of each file format, in several encodings and with all line endings.

use flotilla_sql_import::mapping::Mapping;
use flotilla_sql_import::source::Format;
use serde_json::{Value, json};

use crate::{file, rows, rows_at};

const HASH: &str = "$1$NgSPkLGY$gZ252iwevZ5HctmL5GVPi.";
const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIATvjuDuhhc5AiZMPRsxZ6L0M05YrfSQArop2dLyub2Q";

/// Asserts that importing `text` as a file yields the `expected` rows, in several encodings and with each kind of line
/// ending.
fn gives(text: &str, format: impl Fn() -> Format, expected: Value) {
    let text = text.replace("HASH", HASH).replace("KEY", KEY);
    for text in ["\n", "\r\n", "\r"].map(|end| text.replace('\n', end)) {
        let marked = format!("\u{feff}{text}");
        let saved: [(Vec<u8>, _); 5] = [
            (text.clone().into(), ""),
            (marked.clone().into(), ""),
            (marked.encode_utf16().flat_map(u16::to_le_bytes).collect(), ""),
            (marked.encode_utf16().flat_map(u16::to_be_bytes).collect(), ""),
            (text.chars().map(|c| c as u8).collect(), "encoding = 'windows-1252'"),
        ];
        for (bytes, mapping) in saved {
            assert_eq!(rows(bytes, format(), mapping).map(Value::from).as_ref(), Ok(&expected), "{text:?}");
        }
    }
}

#[test]
fn bytes_that_are_not_utf_8_are_refused_with_the_file_the_line_and_the_remedy() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("map.toml");
    std::fs::write(&path, b"[fields]\ndescription = { value = \"\xc1\xf3\xf5\" }\n").unwrap();

    let refusal = format!("{:#}", Mapping::read(&path).expect_err("Windows-1251"));
    assert_eq!(refusal, format!("{}: line 2 is not UTF-8: save it as UTF-8", path.display()));

    let unmarked: Vec<u8> = "username\nann\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert!(rows(unmarked.clone(), Format::Csv, "").unwrap_err().contains("--encoding utf-16le"));
    assert_eq!(rows(unmarked, Format::Csv, "encoding = 'utf-16le'").unwrap(), [json!({"username": "ann"})]);
}

#[test]
fn csv_gives_the_same_users_however_a_spreadsheet_saves_it() {
    let saved = [
        "username,password,quota_mb,comment\nzoë,HASH,1.5,\"a, \"\"b\"\"\nc\"\n",
        "sep=;\nUser Name;PASSWORD;Quota (MB);Comment\nzoë;HASH;1,5;\"a, \"\"b\"\"\nc\"",
        "Partners\t\t\n\n\tLogin\tPw\tquotaMB\tcomment\t\n\t\t\t\t\t\n\t zoë \tHASH\t1.50\t\"a, \"\"b\"\"\nc\"\t\n\n",
    ];
    for text in saved {
        gives(
            text,
            || Format::Csv,
            json!([{"username": "zoë", "password": HASH, "quota_size": 3 << 19, "description": "a, \"b\"\nc"}]),
        );
    }
    gives(
        "login,status,uid\n\nann,0\nbob,1,2,3",
        || Format::Csv,
        json!(["3 ann: 2 cells, where the header has 3", "4 bob: 4 cells, where the header has 3"]),
    );
}

#[test]
fn a_file_that_cannot_be_read_whole_names_the_cause_and_gives_no_user() {
    let bad: [(&[u8], _); 7] = [
        (b"", "empty"),
        (b"login\nzo\xeb", "line 2 is not UTF-8"),
        (b"login,comment\nann,\"open\nbob,", "line 2: a quote is not closed"),
        (b"Kennung,Ort\nann,x", "--field username=COLUMN"),
        (b"login,Login\na,b", "several columns"),
        (b"PK\x03\x04", "save it as CSV"),
        (&vec![b'x'; 2 << 20], "longer than 1 MiB"),
    ];
    for (bytes, why) in bad {
        let said = rows(bytes, Format::Csv, "").unwrap_err();
        assert!(said.contains(why), "{said}");
    }
    assert!(rows("login\nann", Format::Csv, "fields.qouta = 'login'").unwrap_err().contains("is not a field"));
    assert!(rows("login\nann", Format::Csv, "without = ['uidd']").unwrap_err().contains("is none of"));
    assert!(
        rows("login\nann", Format::Csv, "keys = '/not/mounted/%username%'").unwrap_err().contains("missing or empty")
    );
    for dump in ["{}", r#"{"users": [{"username": "ann"}"#, r#"{"users": []} {}"#] {
        assert!(rows(dump, Format::SftpgoDump(|_, _| Ok(())), "").is_err(), "{dump}");
    }
}

#[test]
fn a_required_field_refuses_its_empty_cells_unless_they_have_a_meaning() {
    let table = "login,ipaccess\nann,192.0.2.1\nbob, \neve,[]\njoe,\",\"\n";
    let read = |rule: &str| {
        rows(table, Format::Csv, &format!("required = ['allowed_ip']\nfields.allowed_ip = {rule}")).unwrap()
    };

    let found = read("'ipaccess'");
    assert_eq!(found[0]["username"], "ann");
    for refused in &found[1..4] {
        assert!(refused.as_str().unwrap().contains(": allowed_ip: it is empty"), "{found:?}");
    }

    assert_eq!(read("{column = 'ipaccess', value = 'nobody'}")[1]["status"], 0);
    assert!(rows(table, Format::Csv, "required = ['allowed']").unwrap_err().contains("is not a field"));
    assert!(rows(table, Format::Csv, "required = ['home_dir']").unwrap_err().contains("no column gives it"));
}

#[test]
fn an_unknown_field_in_a_mount_or_a_filesystem_refuses_its_user() {
    let mount = json!({"name": "docs", "virtual_path": "/docs", "readonly": true, "future": false});
    let dump = json!({"users": [
        {"username": "ann", "status": 1, "permissions": {"/": ["*"]}, "virtual_folders": [mount]},
        {"username": "bob", "status": 1, "permissions": {"/": ["*"]}, "filesystem": {"provder": 1}},
    ]});
    let read = |mapping| rows(dump.to_string(), Format::SftpgoDump(|_, _| Ok(())), mapping).unwrap();

    let refused = read("");
    assert!(refused[0].to_string().contains("unknown field `readonly`"), "{refused:?}");
    assert!(refused[1].to_string().contains("unknown field `provder`"), "{refused:?}");

    assert!(read("harmless = ['readonly', 'provder']").iter().all(Value::is_object));
}

#[test]
fn passwd_and_shadow_give_people_and_no_system_accounts() {
    let shadow = file(format!("root:{HASH}:1:0:99999:7:::\nann:{HASH}:1:0:99999:7::20000:\nbob:!{HASH}:1:::::0:\n"));
    let passwd = "root:x:0:0::/root:/bin/sh\n# people\nann:x:1000:100:Zoë,,,:/home/ann:/bin/sh\nbob:x:1001:0:::\nweb:HASH:33:33::/www:\nodd:x\n";
    let expected = json!([
        "1 root: a system account (--min-uid)",
        {"username": "ann", "password": HASH, "uid": 1000, "gid": 100, "description": "Zoë", "home_dir": "/home/ann", "expiration_date": 1_728_000_000_000u64},
        {"username": "bob", "uid": 1001, "expiration_date": 86_400_000},
        {"username": "web", "password": HASH, "uid": 33, "gid": 33, "home_dir": "/www"},
        "6 odd: 2 fields, where 7 are expected",
    ]);
    gives(passwd, || Format::Passwd { shadow: Some(shadow.path().into()), min_uid: 1000 }, expected);
    let alone = || Format::Passwd { shadow: None, min_uid: 1000 };
    assert!(rows(passwd, alone(), "").unwrap()[1].to_string().contains("--shadow"));
    let of_pure_ftpd = json!([
        {"username": "ann", "password": HASH, "home_dir": "/ftp/ann", "upload_bandwidth": 10, "max_sessions": 2, "quota_files": 9, "quota_size": 1024, "filters": {"allowed_ip": ["10.0.0.0/8"]}},
        "2 bob: hours: not served in this version; `--without hours` brings the user all the same",
    ]);
    gives(
        "ann:HASH:0:0::/ftp/ann/./:10240::::2:9:1024:::10.0.0.0/8::\nbob:HASH::::::::::::::::0900-1700",
        alone,
        of_pure_ftpd,
    );
}

#[test]
fn no_lock_in_a_shadow_file_becomes_a_password_and_nis_brings_no_user() {
    let locks = ["!*", "*LOCKED*", "NP", "!tIPfkZoSFpA/w"];
    let shadow = file(String::from_iter(locks.iter().zip(0..).map(|(lock, n)| format!("u{n}:{lock}:1::::::\n"))));
    let passwd = String::from_iter((0..4).map(|n| format!("u{n}:x:1000:0:::\n"))) + "+::::::";
    let format = Format::Passwd { shadow: Some(shadow.path().into()), min_uid: 1000 };
    let users = (0..4).map(|n| json!({"username": format!("u{n}"), "uid": 1000}));
    assert_eq!(
        rows(passwd, format, "password_formats = ['all-clear']"),
        Ok(users.chain([json!("5 +: a line for NIS")]).collect())
    );
}

#[test]
fn users_conf_says_of_each_password_what_it_is() {
    let expected = json!([{"username": "ann", "clear": "Mypassword123", "uid": 1001}, {"username": "bob", "password": HASH, "uid": 1002, "gid": 100}, {"username": "cid"}]);
    gives("ann:Mypassword123:1001\nbob:HASH:e:1002:100:in,out\n\ncid::::in\n", || Format::UsersConf, expected);
}

#[test]
fn a_tahoe_account_has_its_password_and_keys_and_no_capability() {
    let accounts =
        "# name password cap\nann geheim URI:DIR2:a:b\nbob KEY bob@home URI:DIR2:c:d\nann\tKEY URI:DIR2:a:b\n";
    gives(
        accounts,
        || Format::TahoeAccounts,
        json!([{"username": "ann", "clear": "geheim", "public_keys": [KEY]}, {"username": "bob", "public_keys": [KEY]}]),
    );
}

#[test]
fn a_dump_keeps_what_denies_and_refuses_files_that_lie_elsewhere() {
    let dump = r#"{"users": [
        {"username": "zoë", "password": "HASH", "permissions": ["list"], "filters": {"denied_login_methods": ["password"]}},
        {"username": "bob", "permissions": {"/": ["*"]}, "filesystem": {"provider": 2}}], "folders": null}"#;
    let expected = json!([
        {"username": "zoë", "password": HASH, "permissions": {"/": ["list"]}, "filters": {"denied_login_methods": ["password"]}},
        format!("2 bob: filesystem: {}", flotilla_sftpgo::GOOGLE_ADVICE),
    ]);
    gives(dump, || Format::SftpgoDump(|_, _| Ok(())), expected);
}

#[test]
fn folders_of_keys_give_users_and_add_keys_to_any_source_but_no_key_loses_its_restriction() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["ann.pub", "bob/.ssh/authorized_keys", "cid/.ssh/keys/one.pub", "dan/letter"] {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, format!("\u{feff}{KEY}\r\nfrom=\"10.0.0.1\" {KEY} restricted\r\n")).unwrap();
    }
    let user = |name| json!({"username": name, "public_keys": [KEY]});
    assert_eq!(
        rows_at(folder.path(), Format::KeyFolder, ""),
        Ok(vec![user("ann"), user("bob"), user("cid"), json!("4 dan: no file of keys")])
    );
    let keys = format!("keys = '{}/%username%/.ssh/keys'", folder.path().display());
    assert_eq!(rows("login\ncid\neve", Format::Csv, &keys), Ok(vec![user("cid"), json!({"username": "eve"})]));
}

#[test]
fn a_text_that_contains_a_hash_is_never_clear() {
    for form in ["H", "*H", "*LK*H", "!!H", "#H", "ünlock H", "old_H", "H (closed)", "'H'", "{crypt}!H", "H!"] {
        for hash in [HASH, "*2470C0C06DEE42FD1618BB99005ADCA2EC9D1E19"] {
            let table = format!("login,password\nann,{}", form.replace('H', hash));
            let read = rows(table, Format::Csv, "password_formats = ['all-clear']").unwrap();
            assert!(read[0].get("clear").is_none(), "{form}");
            assert_eq!(read[0].get("password").is_some(), form == "H", "{form}");
        }
    }
}

#[test]
fn the_many_small_passes_of_pure_pw_are_within_the_bound() {
    let hash = "$argon2id$v=19$m=8192,t=127,p=1$V7bKfOVYbysbeFk4CkQMMQ$/KgZ+A504LTYzOa02sXYNdNuhOGoKU1XmgR+c+OO9j0";
    let read =
        rows(format!("pp5:{hash}:1:1::/home/pp5/./::::::::::::"), Format::Passwd { shadow: None, min_uid: 0 }, "");
    assert_eq!(read.unwrap()[0]["password"], hash);
    assert!(flotilla_auth::verify_password(hash, b"pw-pp5").unwrap());
}
