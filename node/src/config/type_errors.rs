//! Rewords serde's type errors for operators, who do not know Rust's type names.

use std::net::IpAddr;

use toml::Value;

/// Returns a clearer version of a deserialization error, if there is one.
pub fn reword(key: &str, value: Option<&Value>, message: &str) -> Option<String> {
    if message == "invalid socket address syntax" {
        return value.and_then(Value::as_str).map(explain_bad_address);
    }
    let (found, expected) = message.split_once("expected ")?;
    let expected = match expected {
        "u8" | "u16" | "u32" | "u64" | "usize" if found.starts_with("invalid value") => {
            format!("{} that is not below 0 and not too large", number(key))
        }
        "u8" | "u16" | "u32" | "u64" | "usize" => number(key),
        "path string" => "a path in quotation marks".to_owned(),
        "a string" => "a text in quotation marks".to_owned(),
        "a boolean" => "true or false".to_owned(),
        "a sequence" => "a list in [ ]".to_owned(),
        _ if expected.starts_with("struct ") => "a table of keys".to_owned(),
        _ => return None,
    };
    Some(format!("{found}expected {expected}"))
}

/// Returns a phrase such as "a number of seconds" for an error about the configuration key `key`. The unit comes from
/// the end of the key's name.
fn number(key: &str) -> String {
    let name = key.rsplit('.').next().unwrap_or(key);
    match name.rsplit('_').next() {
        Some(unit @ ("seconds" | "hours" | "bytes" | "entries")) => format!("a number of {unit}"),
        _ if name == "idle_timeout" => "a number of minutes".to_owned(),
        _ => "a number".to_owned(),
    }
}

/// Explains why `text` is not a valid listen address.
fn explain_bad_address(text: &str) -> String {
    let Some((host, port)) = text.rsplit_once(':') else {
        return format!("{text:?} is not an address with a port");
    };
    if !port.parse().is_ok_and(|port: u16| port > 0) {
        return format!("{port} is not a port (1 to 65535)");
    }
    match host.parse::<IpAddr>() {
        Ok(_) => format!("{text:?}: an IPv6 address needs brackets: \"[{host}]:{port}\""),
        Err(_) => format!("{host:?} is not an IP address"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_is_told_apart_by_what_is_wrong_with_it() {
        for (text, message) in [
            ("10.0.0.1:80800", "80800 is not a port (1 to 65535)"),
            ("10.0.0.1:sftp", "sftp is not a port (1 to 65535)"),
            ("10.0.0.300:8080", "\"10.0.0.300\" is not an IP address"),
            ("localhost:8080", "\"localhost\" is not an IP address"),
            ("10.0.0.1", "\"10.0.0.1\" is not an address with a port"),
            ("::1:8080", "\"::1:8080\": an IPv6 address needs brackets: \"[::1]:8080\""),
        ] {
            assert_eq!(explain_bad_address(text), message);
        }
    }
}
