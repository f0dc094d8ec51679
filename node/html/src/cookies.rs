//! A site's cookies: the login token, the steps of a sign-on, the colour theme, and the result of the last change.
//!
//! The login token is the key of all signatures, so every node can verify them.

use aws_lc_rs::{constant_time, hmac};
use axum::response::AppendHeaders;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::{HeaderMap, HeaderName, header};

use crate::fields::{CSRF, Fields};

pub type SetCookie = AppendHeaders<[(HeaderName, String); 1]>;

const THEME: &str = "-theme";
const NOTICE: &str = "-notice";
const ATTEMPT: &str = "-attempt";
const SIGNED_ON: &str = "-signed-on";
/// The time that a person has to log in at the identity provider.
const ATTEMPT_SECONDS: u64 = 600;
const SIGNED_ON_SECONDS: u64 = 7 * 24 * 3_600;
/// Some providers remember a person for months.
const LOGGED_OUT_SECONDS: u64 = 365 * 24 * 3_600;
const THEME_SECONDS: u64 = 365 * 24 * 3_600;
const NOTICE_SECONDS: u64 = 60;
/// The longest notice. Browsers drop a cookie of more than 4,096 bytes.
const MAX_NOTICE_BYTES: usize = 2_000;

#[derive(Clone)]
pub struct Cookies {
    /// The name of the login cookie, and the start of the other names. It differs by cluster, because cookies ignore
    /// the port.
    name: String,
    is_secure: bool,
    values: Fields,
}

impl Cookies {
    /// Reads the cookies of one site. Those of other sites on the same host are ignored.
    pub fn read(headers: &HeaderMap, site: &str, cluster_id: &str, is_secure: bool) -> Cookies {
        let cluster: String = cluster_id.chars().filter(char::is_ascii_alphanumeric).take(8).collect();
        let name = format!("{}{site}-{cluster}", if is_secure { "__Host-" } else { "" });
        let lines = headers.get_all(header::COOKIE).iter().map(|line| String::from_utf8_lossy(line.as_bytes()));
        let all = lines.collect::<Vec<_>>().join(";");
        Cookies { name, is_secure, values: all.split(';').filter_map(|pair| pair.trim().split_once('=')).collect() }
    }

    pub fn token(&self) -> &str {
        self.get("")
    }

    pub fn set_token(&self, token: &str, seconds: u64) -> SetCookie {
        self.set("", token, seconds)
    }

    /// Returns the secrets of the sign-on that this browser has begun last.
    pub fn sign_on_attempt(&self) -> &str {
        self.get(ATTEMPT)
    }

    /// An empty text removes the cookie.
    pub fn set_sign_on_attempt(&self, attempt: &str) -> SetCookie {
        self.set(ATTEMPT, attempt, if attempt.is_empty() { 0 } else { ATTEMPT_SECONDS })
    }

    /// Returns whether the browser's last login was a sign-on, which the person has not logged out of.
    pub fn has_signed_on(&self) -> bool {
        self.get(SIGNED_ON) == "yes"
    }

    /// Returns whether somebody has logged out since the browser's last sign-on.
    pub fn has_logged_out(&self) -> bool {
        self.get(SIGNED_ON) == "out"
    }

    pub fn mark_logout(&self) -> SetCookie {
        self.set(SIGNED_ON, "out", LOGGED_OUT_SECONDS)
    }

    pub fn mark_sign_on(&self) -> SetCookie {
        self.set(SIGNED_ON, "yes", SIGNED_ON_SECONDS)
    }

    /// Removes the mark of a sign-on, if there is one. The login page then waits for the person's choice.
    pub fn forget_sign_on(&self) -> Option<SetCookie> {
        self.has_signed_on().then(|| self.set(SIGNED_ON, "", 0))
    }

    /// Returns the chosen theme, or `None` to follow the system.
    pub fn theme(&self) -> Option<&'static str> {
        known_theme(self.get(THEME))
    }

    pub fn set_theme(&self, theme: &str) -> SetCookie {
        self.set(THEME, known_theme(theme).unwrap_or_default(), THEME_SECONDS)
    }

    pub fn csrf_token(&self) -> String {
        self.sign(CSRF)
    }

    /// Returns whether a form was made for this login.
    pub fn matches_form(&self, form: &Fields) -> bool {
        self.verify(CSRF, form.get(CSRF))
    }

    /// Returns the result of the last change, if this login stored one, and whether it is a warning.
    pub fn notice(&self) -> Option<(bool, String)> {
        let (signature, signed) = self.get(NOTICE).split_once('.')?;
        let (is_warning, text) = signed.split_once('.').filter(|_| self.verify(signed, signature))?;
        let text = String::from_utf8(URL_SAFE_NO_PAD.decode(text).ok()?).ok()?;
        Some((is_warning.parse().ok()?, text))
    }

    pub fn set_notice(&self, is_warning: bool, text: &str) -> SetCookie {
        let (start, rest) = text.split_at(text.floor_char_boundary(MAX_NOTICE_BYTES));
        let text = URL_SAFE_NO_PAD.encode([start, if rest.is_empty() { "" } else { "…" }].concat());
        let signed = format!("{is_warning}.{text}");
        self.set(NOTICE, &format!("{}.{signed}", self.sign(&signed)), NOTICE_SECONDS)
    }

    /// Removes the notice, if there is one.
    pub fn clear_notice(&self) -> Option<SetCookie> {
        (!self.get(NOTICE).is_empty()).then(|| self.set(NOTICE, "", 0))
    }

    fn get(&self, suffix: &str) -> &str {
        self.values.get(&format!("{}{suffix}", self.name))
    }

    /// Sets a cookie. It is `Lax`, so that links in alerts open without a new login.
    fn set(&self, suffix: &str, value: &str, seconds: u64) -> SetCookie {
        let (name, secure) = (&self.name, if self.is_secure { "; Secure" } else { "" });
        let cookie = format!("{name}{suffix}={value}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}");
        AppendHeaders([(header::SET_COOKIE, cookie)])
    }

    fn sign(&self, text: &str) -> String {
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.token().as_bytes());
        URL_SAFE_NO_PAD.encode(hmac::sign(&key, text.as_bytes()))
    }

    fn verify(&self, text: &str, signature: &str) -> bool {
        !self.token().is_empty()
            && constant_time::verify_slices_are_equal(self.sign(text).as_bytes(), signature.as_bytes()).is_ok()
    }
}

fn known_theme(text: &str) -> Option<&'static str> {
    ["light", "dark"].into_iter().find(|theme| *theme == text)
}
