//! Tracks the peers with which TLS fails over a certificate's dates. Nodes renew their certificates by their own
//! clocks, so such a failure means that a clock is wrong.

use std::collections::BTreeMap;
use std::io;

use flotilla_model::NodeId;
use parking_lot::Mutex;
use rustls::AlertDescription;

/// The description of each peer's conflict.
#[derive(Default)]
pub struct ClockConflicts(Mutex<BTreeMap<NodeId, String>>);

impl ClockConflicts {
    /// Records why a handshake with `peer` failed. Other errors leave a known conflict, because a reset connection can
    /// hide the peer's alert.
    pub fn record(&self, peer: NodeId, error: &io::Error) {
        // TLS has one alert for both ends of a certificate's validity.
        let whose = match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            Some(rustls::Error::AlertReceived(AlertDescription::CertificateExpired)) => {
                format!("node {peer} refuses this node's certificate")
            }
            Some(rustls::Error::InvalidCertificate(why))
                if AlertDescription::from(why.clone()) == AlertDescription::CertificateExpired =>
            {
                format!("this node refuses the certificate of node {peer}")
            }
            _ => return,
        };
        self.0.lock().insert(peer, format!("{whose} as expired or not yet valid: check the clocks of both machines"));
    }

    pub fn forget(&self, peer: NodeId) {
        self.0.lock().remove(&peer);
    }

    /// Describes the conflicts with the peers that are members.
    pub fn describe(&self, is_member: impl Fn(NodeId) -> bool) -> Vec<String> {
        self.0.lock().iter().filter(|(peer, _)| is_member(**peer)).map(|(_, text)| text.clone()).collect()
    }
}
