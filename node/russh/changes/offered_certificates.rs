//! Gives the handler the certificate of an offer, and not only its key.
//!
//! Without it, the server must accept every offered key of a user who allows certificates. That tells a stranger that
//! the user exists.
//!
//! The edits can go once `server::PublicKeyOffer` has the certificate. Test in
//! `jepsen/logins/test_login_certificates.py`: `test_an_offer_does_not_tell_who_allows_certificates`.

use crate::Edit;

pub const EDITS: &[Edit] = &[
    Edit {
        file: "server/mod.rs",
        find: "    /// The offered public key.\n",
        with: "    /// The certificate that holds the key, if the client has offered one.
    pub certificate: Option<&'a ssh_key::Certificate>,
$0",
    },
    Edit {
        file: "server/encrypted.rs",
        find: "let requested_algo = match pk_or_cert {",
        with: "let certificate: Option<&ssh_key::Certificate> = match &pk_or_cert {
                    PublicKeyOrCertificate::PublicKey { .. } => None,
                    PublicKeyOrCertificate::Certificate(cert) => Some(cert),
                };
                $0",
    },
    // russh makes an offer for a signed request, and for an unsigned one. Only their indentation differs.
    Edit {
        file: "server/encrypted.rs",
        find: "\n                        let offer = PublicKeyOffer {",
        with: "$0 certificate,",
    },
    Edit {
        file: "server/encrypted.rs",
        find: "\n                    let offer = PublicKeyOffer {",
        with: "$0 certificate,",
    },
];
