//! Lets a user change its own password, keys and second factor. Each change needs the present password and code.

use axum::response::Response;
use flotilla_auth::{PublicKey, Secret};
use flotilla_html::{self as ui, Fields, Icon, Tone};
use flotilla_model::command::{NewTotp, OwnCredential};
use flotilla_model::{HTTP, OWN_KEY_COMMENT, PortalRight, TotpOwner, User};
use flotilla_session::login::portal::Holder;
use maud::{Html, html};

use super::{csrf, done, field, framed, problem, secret_field, with_status};
use crate::access::{code, require_right};
use crate::call::Call;
use crate::failure::{Failure, Outcome, require};

const MIN_PASSWORD_CHARS: usize = 12;
const SCOPES: [(&str, &str); 3] =
    [("", "Only here"), ("SSH", "Here and over SFTP"), ("SSH FTP", "Here, over SFTP and over FTP")];

/// The present password and code.
type Proof = (Secret, Option<Secret>);

fn may_change(call: &Call, user: &User, right: PortalRight) -> bool {
    let field = if right == PortalRight::Keys { "public_keys" } else { "password" };
    let has_own_credentials = user.rules.checked_by.is_empty() && !call.core().state().owns_field(user, field);
    // Each change needs the present password, which a user who only signs on does not have.
    let has_password = user.password_hash.is_some() || !user.rules.checked_by.is_empty();
    has_password && user.rules.portal_allows(right) && (right == PortalRight::Codes || has_own_credentials)
}

fn is_enrolled(call: &Call, user: &User) -> bool {
    call.core().state().totp(&TotpOwner::User(user.username.clone())).is_some()
}

fn fingerprint(line: &str) -> String {
    PublicKey::parse_line(line).map(|key| key.fingerprint()).unwrap_or_default()
}

pub(crate) async fn show(call: &Call) -> Outcome {
    let holder = call.visitor().await?;
    if call.query.has("do") {
        return Ok(question(call, &holder, &Fields::default(), None));
    }
    let (user, is_enrolled) = (&holder.user, is_enrolled(call, &holder.user));
    let button = |right, action: &str, label| {
        html! {
            @if may_change(call, user, right) { a.button.slim href={ "?do=" (action) } { (label) } }
        }
    };
    let keys = html! {
        ul.list {
            @for line in &user.public_keys { li {
                (ui::mark(Tone::Soft, Icon::Key))
                div {
                    (ui::code(fingerprint(line))) small {
                        (ui::text(Vec::from_iter(line.split(' ').filter(|word| !word.starts_with("AAAA"))).join(" ")))
                    }
                }
                (button(PortalRight::Keys,
                    &format!("remove-key&{}", Fields::from_iter([("key", fingerprint(line))]).encode()), "Remove"))
            } }
        }
        @if user.public_keys.is_empty() {
            p.pad.soft { "You have no key. With one, your SFTP client needs no password." }
        }
    };
    let password = if may_change(call, user, PortalRight::Password) {
        "A change ends all your logins by password."
    } else {
        "It cannot be changed here."
    };
    let codes = if is_enrolled { "Each login here needs a code from your app." } else { "You have not set up codes." };
    let content = html! { div.stack.account {
        (ui::heading("Profile", ui::text(&user.username), ""))
        (ui::card("Password", button(PortalRight::Password, "password", "Change"), html! { p.pad.soft { (password) } }))
        (ui::card("Keys for SFTP", button(PortalRight::Keys, "add-key", "Add a key"), keys))
        (ui::card("One-time codes", button(PortalRight::Codes, "codes", if is_enrolled { "Replace" } else { "Set up" }),
            html! { p.pad.soft { (codes) } }))
    } };
    Ok(framed(call, &holder, "Profile", content))
}

fn question(call: &Call, holder: &Holder, values: &Fields, failure: Option<&Failure>) -> Response {
    let (title, fields): (_, Html) = match call.query.get("do") {
        "password" => ("Change your password", new_password_fields()),
        "add-key" => (
            "Add a key",
            secret_field("public_keys", "Public key")
                .hint("Paste the .pub file, or the text from PuTTYgen.")
                .required()
                .textarea(5),
        ),
        "remove-key" => {
            ("Remove a key", html! { p { "Sessions that use " (ui::code(call.query.get("key"))) " end at once." } })
        }
        _ => (
            "Set up one-time codes",
            html! {
                (new_code_fields(holder, values))
                (field(values, "protocols", "Where logins need a code")
                    .hint("Scripts cannot give one. Only the operator can take this back.").select(&SCOPES))
            },
        ),
    };
    let content = html! {
        form.card.narrow.form method="post" {
            h1 { (title) } (problem(failure)) (csrf(call)) (fields)
            (secret_field("password", "Current password").autocomplete("current-password").required().password())
            @if is_enrolled(call, &holder.user) {
                (secret_field("code", "Current one-time code").autocomplete("one-time-code").required().text())
            }
            div.row { button.button.main { "Save" } a.button href="/account" { "Cancel" } }
        }
    };
    with_status(failure, framed(call, holder, title, content))
}

pub(super) fn new_password_fields() -> Html {
    html! {
        (secret_field("new_password", "New password").hint(format!("At least {MIN_PASSWORD_CHARS} characters."))
            .required().password())
        (secret_field("again", "New password again").required().password())
    }
}

pub(super) fn new_code_fields(holder: &Holder, values: &Fields) -> Html {
    html! {
        (ui::new_secret(holder.user.username.as_str(), values.get("secret")))
        (secret_field("new_code", "Code from the app").autocomplete("off").required().text())
    }
}

pub(super) fn check_new_password(new: &str) -> Outcome<()> {
    let why = format!("a password needs at least {MIN_PASSWORD_CHARS} characters");
    require(new.chars().count() >= MIN_PASSWORD_CHARS, &why)
}

pub(super) fn new_enrolment(call: &Call, holder: &Holder, form: &Fields) -> Outcome<NewTotp> {
    let protocols = form.get("protocols").split_whitespace().chain([HTTP]).map(String::from).collect();
    let new_code = form.get("new_code").replace(char::is_whitespace, "");
    Ok(call.core().new_enrolment(&holder.user, form.get("secret"), &new_code, protocols)?)
}

pub(crate) async fn change(call: &Call) -> Outcome {
    let (holder, form) = call.visitors_form().await?;
    let proof = (Secret::new(form.get("password")), code(form.get("code")));
    let changed = async {
        match call.query.get("do") {
            "password" => {
                require(form.get("new_password") == form.get("again"), "the two new passwords differ")?;
                change_password(call, &holder, proof, form.get("new_password")).await?;
                Ok(done(call, "The password is changed. Log in with the new one.", "/login"))
            }
            "add-key" => {
                let new = own_keys(form.get("public_keys"))?;
                let keys = |user: &User| {
                    let known = Vec::from_iter(user.public_keys.iter().map(|old| fingerprint(old)));
                    let is_new = |line: &&String| !known.contains(&fingerprint(line));
                    OwnCredential::Keys(user.public_keys.iter().chain(new.iter().filter(is_new)).cloned().collect())
                };
                store(call, &holder, PortalRight::Keys, proof, keys)
                    .await
                    .map(|()| done(call, "The key is added.", "/account"))
            }
            "remove-key" => {
                let stays = |line: &&String| fingerprint(line) != call.query.get("key");
                let keys = |user: &User| OwnCredential::Keys(user.public_keys.iter().filter(stays).cloned().collect());
                store(call, &holder, PortalRight::Keys, proof, keys)
                    .await
                    .map(|()| done(call, "The key is removed.", "/account"))
            }
            _ => {
                let new = new_enrolment(call, &holder, &form)?;
                store(call, &holder, PortalRight::Codes, proof, |_| OwnCredential::Totp(new)).await?;
                Ok(done(call, "Codes are set up. Log in with the app's next code.", "/login"))
            }
        }
    };
    Ok(changed.await.unwrap_or_else(|failure| question(call, &holder, &form, Some(&failure))))
}

/// Stores the hash of a new password. Text that looks like a hash is a password too.
pub(crate) async fn change_password(call: &Call, holder: &Holder, proof: Proof, new: &str) -> Outcome<()> {
    require_right(holder, PortalRight::Password)?;
    check_new_password(new)?;
    let hash = call.hash(new).await?;
    store(call, holder, PortalRight::Password, proof, |_| OwnCredential::PasswordHash(hash)).await
}

async fn store(
    call: &Call,
    holder: &Holder,
    right: PortalRight,
    proof: Proof,
    new: impl FnOnce(&User) -> OwnCredential,
) -> Outcome<()> {
    require_right(holder, right)?;
    call.core().change_credential(&call.connection, holder, proof, new).await.map_err(|why| match call.refused(why) {
        wrong if wrong.status == http::StatusCode::UNAUTHORIZED => {
            Failure::forbidden("the current password or code is wrong")
        }
        other => other,
    })
}

/// Reads keys as people send them, and marks each as the user's own.
fn own_keys(text: &str) -> Outcome<Vec<String>> {
    let lines = flotilla_auth::key::file::read(text)
        .map_err(|why| Failure::invalid(format_args!("the key cannot be read: {why}")))?;
    let marked = lines.iter().map(|line| {
        PublicKey::parse_line(line).map_err(|why| Failure::invalid(format_args!("the key cannot be used: {why}")))?;
        let mut words = Vec::from_iter(line.split_ascii_whitespace());
        words.insert(words.len().min(2), OWN_KEY_COMMENT);
        Ok(words.join(" "))
    });
    marked.collect()
}
