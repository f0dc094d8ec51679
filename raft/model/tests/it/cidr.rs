//! Tests address ranges.

use flotilla_model::Cidr;

fn holds(range: &str, address: &str) -> bool {
    range.parse::<Cidr>().expect("a range").contains(address.parse().expect("an address"))
}

#[test]
fn a_range_contains_what_shares_its_leading_bits() {
    assert!(holds("10.1.0.0/16", "10.1.255.3"));
    assert!(!holds("10.1.0.0/16", "10.2.0.3"));
    assert!(holds("0.0.0.0/0", "203.0.113.9"));
    assert!(holds("127.0.0.1", "::ffff:127.0.0.1"));
    assert!(holds("::ffff:192.0.2.0/120", "192.0.2.7") && holds("::ffff:192.0.2.1", "::ffff:192.0.2.1"));
    assert!(!holds("::ffff:192.0.2.0/120", "192.0.3.7"));
    assert!(holds("fd00::/8", "fd12::1"));
    assert!(!holds("::/0", "127.0.0.1"));
}

#[test]
fn a_range_is_shown_as_short_as_it_can_be() {
    for (typed, shown) in [("10.0.0.1/32", "10.0.0.1"), ("::ffff:10.0.0.0/104", "10.0.0.0/8"), ("fd00::/8", "fd00::/8")]
    {
        assert_eq!(typed.parse::<Cidr>().expect("a range").to_string(), shown);
    }
}

#[test]
fn what_is_no_range_is_refused() {
    for text in ["", "10.0.0.0/33", "::/129", "10.0.0/8", "10.0.0.0/", "10.0.0.0/-1", "host"] {
        assert!(text.parse::<Cidr>().is_err(), "{text}");
    }
}
