//! The secrets of one login in progress. The browser's cookie carries them from node to node.

use flotilla_auth::secret::random_text;
use flotilla_html::{Cookies, Fields};
use subtle::ConstantTimeEq;

use crate::refusal::{Cause, Refusal};

/// These hold 256 bits. RFC 7636 demands as many characters of a verifier.
const SECRET_CHARS: usize = 43;
/// A longer page address is forgotten. Its cookie could outgrow the 4 KiB that nginx allows for a response's headers.
const MAX_NEXT_BYTES: usize = 600;

pub struct Attempt {
    pub(crate) state: String,
    pub(crate) nonce: String,
    pub(crate) verifier: String,
    /// The page to show afterwards. The site must check it, because any link can set it.
    pub next: String,
}

impl Attempt {
    pub(crate) fn new(next: &str) -> Attempt {
        let [state, nonce, verifier] = [SECRET_CHARS; 3].map(random_text);
        let next = if next.len() <= MAX_NEXT_BYTES { next } else { "" };
        Attempt { state, nonce, verifier, next: next.to_owned() }
    }

    pub(crate) fn encode(&self) -> String {
        let Attempt { state, nonce, verifier, next } = self;
        Fields::from_iter([("state", state), ("nonce", nonce), ("verifier", verifier), ("next", next)]).encode()
    }

    /// Returns the attempt that the provider answers with `query`, if this browser has begun it. Otherwise another site
    /// could log the browser in to an account of its choice.
    pub fn answered_by(cookies: &Cookies, query: &Fields) -> Result<Attempt, Refusal> {
        let fields = Fields::decode(cookies.sign_on_attempt().as_bytes());
        let [state, nonce, verifier, next] =
            ["state", "nonce", "verifier", "next"].map(|name| fields.get(name).to_owned());

        if [&state, &nonce, &verifier].iter().any(|secret| secret.len() != SECRET_CHARS) {
            return Err(Cause::NotBegun.because("the browser has sent no cookie of a sign-on: check public_url"));
        }
        if !bool::from(state.as_bytes().ct_eq(query.get("state").as_bytes())) {
            return Err(Cause::NotBegun.because("the state is not that of the browser's last sign-on"));
        }
        Ok(Attempt { state, nonce, verifier, next })
    }
}
