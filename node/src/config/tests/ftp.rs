//! Tests of the `[ftp]` section.

use super::*;

fn with_plain_listener() -> Folder {
    Folder::with(&format!("{MINIMAL}[ftp]\nlisten = [{{ address = '0.0.0.0:2121', tls = 'off' }}]\n"))
}

#[test]
fn a_block_from_the_environment_is_shown_and_reads_back() {
    let loaded = with_plain_listener().load(&[("FLOTILLA_FTP__PASSIVE_PORTS", "3010-3019")], &[]).unwrap();
    let again = Folder::with(&show::as_toml(&loaded).unwrap()).load(&[], &[]).unwrap();
    assert_eq!(again.config.served_ftp().unwrap().passive_ports.0, 3010..=3019);
    assert_eq!(check::warnings(&again.config, &again.layers)[0].key, "ftp.listen[0].tls");
    assert_eq!(schemars::schema_for!(Config).to_value()["$defs"]["PortRange"]["type"], "string");
}

#[test]
fn each_contradiction_names_its_key() {
    let folder = with_plain_listener();
    for (settings, expected) in [
        ("passive_ports = '9-1'", "passive_ports: \"9-1\" ends before"),
        ("passive_ports = '0-9'", "passive_ports: \"0-9\" is not a range"),
        ("passive_ports = '40000-50000'", "passive_ports: 40000-50000 has 10001 ports"),
        ("passive_ports = '8070-8080'", "passive_ports: 8070-8080 includes the port of admin.listen"),
        ("cluster_ports = '50001-50029'", "cluster_ports: 50001-50029 does not include ftp.passive_ports"),
        ("cluster_ports = '50000-50029', relay_port = 2121", "relay_port: 127.0.0.1:2121 is also used by ftp.listen"),
        ("data_timeout_seconds = 0", "data_timeout_seconds: 0 is out of range"),
        ("listen = [{ address = '0.0.0.0:21' }]", "tls.certificate_file: missing"),
        ("listen = [{ address = '0.0.0.0:21', advertise = '0.0.0.0' }]", "listen[0].advertise: clients cannot"),
        ("listen = [{ address = '[::]:21', advertise = '192.0.2.1' }]", "listen[0].advertise: clients of an IPv6"),
        ("listen = [{ address = '[::]:21', proxy_protocol = 'required' }]", "listen[0].proxy_protocol: \"required"),
        ("active = true, listen = [{ address = '[::]:21', proxy_protocol = 'required' }]", "active: active mode"),
    ] {
        folder.write("conf.d/case.toml", &format!("ftp = {{ {settings} }}"));
        let error = folder.error();
        assert!(error.contains(&format!("case.toml:1: ftp.{expected}")), "{settings}: {error}");
    }
}
