//! Restricts the addresses of users' own stores, so that a user record cannot direct a node at its internal network.

use std::net::IpAddr;

use flotilla_auth::Cidr;

const PUBLIC: &str = "0.0.0.0/0 2000::/3";
const EXCEPT: &str = "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 \
                      192.168.0.0/16 198.18.0.0/15 224.0.0.0/3 2001::/32 2002::/16";

pub fn rule(allowed: &[String]) -> impl Fn(IpAddr) -> bool + use<> {
    let networks = |text: &str| text.split(' ').filter_map(|one| one.parse().ok()).collect::<Vec<Cidr>>();
    let [public, except, allowed] = [PUBLIC, EXCEPT, &allowed.join(" ")].map(networks);
    move |address| {
        let is_in = |networks: &[Cidr]| networks.iter().any(|network| network.contains(address));
        is_in(&allowed) || (is_in(&public) && !is_in(&except))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_public_and_listed_addresses_are_reached() {
        let rule = super::rule(&["10.1.0.0/16".into()]);
        let allows = |addresses: &str| addresses.split(' ').map(|one| rule(one.parse().unwrap())).collect::<Vec<_>>();
        assert_eq!(allows("10.1.2.3 203.0.113.9 2001:db8::1"), [true; 3]);
        assert_eq!(
            allows("10.2.0.1 127.0.0.1 0.0.0.0 169.254.169.254 192.168.1.1 ::1 fd00::1 64:ff9b::a00:1"),
            [false; 8]
        );
    }
}
