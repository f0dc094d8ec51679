//! Lists and ends a user's links.

use flotilla_html::{self as ui, Icon, Tone};
use flotilla_model::{Link, LinkKind, PortalRight, User};
use flotilla_session::rules::guest;
use flotilla_session::{Session, VPath};
use maud::{Html, html};

use super::{csrf, done, framed};
use crate::call::Call;
use crate::failure::{Failure, Outcome};
use crate::{links, path};

pub(crate) async fn list(call: &Call) -> Outcome {
    let holder = call.visitor().await?;
    let links = links::with_obstacles(call, &holder).await?;
    let has_files = holder.user.rules.portal_allows(PortalRight::Files);
    let content = html! {
        (ui::heading("Links", "Guests fetch or drop files through them, without logging in.", ""))
        section.card.receipts aria-label="Links" {
            ul.list { @for (link, obstacle) in &links { (row(call, &holder.user, link, obstacle.as_deref())) } }
            @if links.is_empty() {
                @let advice = "In Files, choose “Ask for files”, or “Share by link” beside a name.";
                (ui::empty(Icon::Link, "No links yet", advice,
                    html! { @if has_files { a.button href="/browse/" { "Go to Files" } } }))
            }
        }
    };
    Ok(framed(call, &holder, "Links", content))
}

fn row(call: &Call, owner: &User, link: &Link, obstacle: Option<&str>) -> Html {
    let spec = &link.spec;
    let id = link.id().to_string();
    let (icon, purpose) = match (&spec.kind, spec.options.has_subfolders) {
        (LinkKind::Drop, false) => (Icon::Up, "Takes files"),
        (LinkKind::Drop, true) => (Icon::Up, "Takes files and folders"),
        (LinkKind::Folder, false) => (Icon::Down, "Gives the folder's files"),
        (LinkKind::Folder, true) => (Icon::Down, "Gives the folder's files and subfolders"),
        (LinkKind::File { .. }, _) => (Icon::Down, "Gives this file, until it changes"),
    };

    html! { li {
        (ui::mark(if obstacle.is_some() { Tone::Soft } else { Tone::Good }, icon))
        div {
            b {
                @if !spec.options.label.is_empty() { (ui::text(&spec.options.label)) " · " }
                (ui::text(path::shown(&spec.path)))
            }
            small {
                (purpose) " · " @if spec.max_uses > 0 {
                    (link.uses) " of " (ui::plural(spec.max_uses, "use"))
                } @else { (ui::plural(link.uses, "use")) }
                @if spec.password_hash.is_some() { " · with a password" } " · link " (id) " · "
                @if let Some(why) = obstacle { b { "Does not work: " (why) } } @else { "ends " (ui::time(spec.expires.0)) }
            }
            @for text in guest::restrictions(owner, link.admits_any_address(owner)) {
                small.warn { (ui::text(ui::sentence(&text))) }
            }
        }
        form.inline method="post" {
            (csrf(call)) button.button.slim.danger name="id" value=(id) {
                (if obstacle.is_some() { "Remove" } else { "End now" })
            }
        }
    } }
}

pub(crate) async fn revoke(call: &Call) -> Outcome {
    let (holder, form) = call.visitors_form().await?;
    match call.core().revoke_link(&call.connection, &holder, form.get("id").parse().map_err(Failure::invalid)?).await {
        Ok(()) | Err(flotilla_session::login::portal::PortalRefusal::Unknown) => {
            Ok(done(call, "The link has ended.", "/links"))
        }
        Err(refusal) => Err(refusal.into()),
    }
}

/// Renders a warning, if a removal, a move or a rename of these entries would end links.
pub(super) async fn warning(call: &Call, session: &Session, paths: impl Iterator<Item = &VPath>) -> Html {
    let state = call.core().state();
    let mut ending = 0_usize;
    let mut has_upload = false;

    for path in paths {
        // A path that cannot be resolved cannot be changed either.
        for link in session.links_ending_with(&path.absolute()).await.unwrap_or_default() {
            let link = state.settled_link(&link);
            has_upload |= link.has_running_upload();
            ending += usize::from(link.uses_left() != Some(0) || link.has_running_upload());
        }
    }

    let text = html! {
        "This also ends " b { (ui::plural(ending, "link")) } " for guests."
        @if has_upload { " A guest is sending a file right now, and it will not arrive." }
    };
    html! { @if ending > 0 { (ui::notice(Tone::Warn, text, "")) } }
}
