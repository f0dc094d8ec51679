//! Parses the arguments of commands.

use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use flotilla_auth::utc;

/// The format of times in MDTM, MFMT and MLSD. They are in UTC.
pub(crate) const TIME_FORMAT: &str = "%Y%m%d%H%M%S";

/// Splits at the first space. Further spaces belong to the rest, which may be a name.
pub(crate) fn split_word(text: &[u8]) -> (&[u8], &[u8]) {
    let mut parts = text.splitn(2, |byte| *byte == b' ');
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}

/// Returns a keyword in upper case, without surrounding spaces.
pub(crate) fn keyword(text: &[u8]) -> String {
    String::from_utf8_lossy(text.trim_ascii()).to_ascii_uppercase()
}

fn value<T: FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text.trim_ascii()).ok()?.parse().ok()
}

/// Parses a size or an offset.
pub(crate) fn size(text: &[u8]) -> Option<u64> {
    value::<i64>(text)?.try_into().ok()
}

/// Parses an octal file mode.
pub(crate) fn mode(text: &[u8]) -> Option<u32> {
    u32::from_str_radix(str::from_utf8(text).ok()?, 8).ok().filter(|mode| *mode <= 0o7777)
}

/// Parses a time, and returns its Unix seconds. A fraction of a second is dropped.
pub(crate) fn time(text: &[u8]) -> Option<i64> {
    let whole = text.split(|byte| *byte == b'.').next().filter(|whole| whole.len() == 14)?;
    utc::parse(TIME_FORMAT, str::from_utf8(whole).ok()?)
}

/// Parses the address of PORT, such as `192,0,2,1,195,80`.
pub(crate) fn port_address(text: &[u8]) -> Option<SocketAddr> {
    let numbers: Vec<u8> = text.split(|byte| *byte == b',').map(value).collect::<Option<_>>()?;
    let [address @ .., high, low] = <[u8; 6]>::try_from(numbers).ok()?;
    Some((address, u16::from_be_bytes([high, low])).into())
}

/// Parses the address of EPRT, such as `|1|192.0.2.1|50000|`.
pub(crate) fn extended_address(text: &[u8]) -> Option<SocketAddr> {
    let fields = Vec::from_iter(text.split(|byte| Some(byte) == text.first()));
    let [b"", family, address, port, b""] = fields[..] else { return None };
    let address: IpAddr = value(address)?;
    (family == if address.is_ipv4() { b"1" } else { b"2" }).then_some(SocketAddr::new(address, value(port)?))
}

/// Splits the argument of LIST, NLST or STAT into the letters of options such as `-la`, and the name.
pub(crate) fn split_options(mut text: &[u8]) -> (Vec<u8>, &[u8]) {
    let mut options = Vec::new();
    while let ([b'-', letters @ ..], rest) = split_word(text)
        && !letters.is_empty()
        && letters.iter().all(u8::is_ascii_alphanumeric)
    {
        options.extend(letters);
        text = rest;
    }
    (options, text)
}
