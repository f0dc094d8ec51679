//! Renders the secret for one-time codes, for an authenticator app.

use flotilla_auth::totp;
use maud::{Html, html};
use qrcode::{Color, QrCode};

use crate::{code, copy_button, hidden};

/// Renders a new secret, or the posted one, which the app has scanned already.
pub fn new_secret(name: &str, posted: &str) -> Html {
    let secret = if posted.is_empty() { totp::new_secret() } else { posted.to_owned() };
    html! {
        p { "Scan this new secret with an authenticator app, or type it in. It is not shown again." }
        @if let Ok(code) = QrCode::new(totp::enrolment_uri(name, &secret)) { (qr_image(&code)) }
        div.row { span #secret { (code(&secret)) } (copy_button("secret")) }
        (hidden([("secret", secret.as_str())]))
    }
}

/// Renders black on white in every theme, with the margin that scanners need.
fn qr_image(code: &QrCode) -> Html {
    const MARGIN: usize = 4;
    let (width, side) = (code.width(), code.width() + 2 * MARGIN);
    let dark = code.to_colors().into_iter().enumerate().filter(|(_, color)| *color == Color::Dark);
    let squares = dark.map(|(at, _)| format!("M{} {}h1v1h-1z", at % width + MARGIN, at / width + MARGIN));
    html! {
        svg width="245" height="245" viewBox={ "0 0 " (side) " " (side) } role="img" aria-label="QR code" {
            rect width=(side) height=(side) fill="white" {}
            path d=(String::from_iter(squares)) fill="black" shape-rendering="crispEdges" {}
        }
    }
}
