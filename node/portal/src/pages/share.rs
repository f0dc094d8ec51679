//! The form that creates a link.

use axum::response::Response;
use flotilla_auth::size;
use flotilla_html::{self as ui, Fields, Icon, Tone};
use flotilla_model::{NO_OPEN_LINKS, Permission, PortalRight, WallTime};
use flotilla_session::VPath;
use flotilla_session::login::portal::Holder;
use flotilla_session::rules::{guest, wall_time};
use maud::{Html, html};

use super::{csrf, field, framed, problem, secret_field, with_status};
use crate::access::require_right;
use crate::call::Call;
use crate::failure::{Failure, Outcome, require};
use crate::links::{self, CreatedLink, DAY_MS, NewLink, Purpose, USUAL_DAYS, USUAL_DROP_BYTES, USUAL_DROPS};
use crate::path;

fn purpose(call: &Call) -> Purpose {
    match call.query.get("kind") {
        "drop" => Purpose::TakeFiles,
        "folder" => Purpose::GiveFolder,
        _ => Purpose::GiveFile,
    }
}

pub(crate) async fn ask(call: &Call, path: &VPath) -> Outcome {
    let holder = call.visitor().await?;
    require_right(&holder, PortalRight::Links)?;

    let mut values = Fields::default();
    values.push("days", call.portal.config.max_link_days.min(USUAL_DAYS));
    values.push("name", &holder.user.username);

    if purpose(call) == Purpose::TakeFiles {
        values.push("max_uses", USUAL_DROPS);
        values.push("max_size", size::display(USUAL_DROP_BYTES));
        if may_make_folders(call, &holder, path).await.unwrap_or(false) {
            values.push("subfolders", "yes");
        }
    }
    Ok(form_page(call, &holder, path, &values, None))
}

async fn may_make_folders(call: &Call, holder: &Holder, path: &VPath) -> Outcome<bool> {
    let may = call.enter_as(holder).await?.session().rights_in(&path.absolute()).await?;
    Ok(may(Permission::CreateDirs))
}

fn form_page(call: &Call, holder: &Holder, path: &VPath, values: &Fields, failure: Option<&Failure>) -> Response {
    let purpose = purpose(call);
    let (verb, explanation, subfolders) = match purpose {
        Purpose::TakeFiles => (
            "Ask for files in",
            "Guests can only add files. They see nothing in the folder, and replace nothing.",
            Some("Guests may send folders"),
        ),
        Purpose::GiveFolder => (
            "Share",
            "Guests can fetch the files in this folder, also later ones. The link ends with the folder.",
            Some("Include the subfolders"),
        ),
        Purpose::GiveFile => {
            ("Share", "Guests can fetch this file as it is now. The link ends when the file changes.", None)
        }
    };
    let title = format!("{verb} {}", path::shown(&path.absolute()));

    let rules = &holder.user.rules;
    let password = secret_field("password", "Password for guests");
    let content = html! {
        form.card.narrow.form method="post" {
            h1 { (ui::text(&title)) } p.soft { (explanation) }
            (problem(failure)) (csrf(call))
            (warnings(&guest::restrictions(&holder.user, rules.admits_guests_anywhere())))
            (field(values, "label", "Label").hint("Only you and the operator see it.").text())
            @if let Some(label) = subfolders {
                label.check {
                    input type="checkbox" name="subfolders" value="yes" checked[values.has("subfolders")];
                    span { (label) }
                }
            }
            div.columns {
                (field(values, "days", "Days until it ends")
                    .hint(format!("At most {}.", call.portal.config.max_link_days)).required().text())
                @if purpose == Purpose::TakeFiles {
                    (field(values, "max_uses", "Number of files").required().text())
                    (field(values, "max_size", "Size of each file, at most").required().text())
                } @else {
                    (field(values, "max_uses", "Number of downloads").placeholder("No limit")
                        .hint("Each browser counts once for each file.").text())
                }
                @if rules.web_client_has(NO_OPEN_LINKS) { (password.required().password()) }
                @else { (password.placeholder("None").password()) }
            }
            (field(values, "name", "Your name, as guests see it").required().text())
            (field(values, "message", "Message").text())
            div.row { button.button.main { "Create the link" } a.button href="/browse/" { "Cancel" } }
        }
    };
    with_status(failure, framed(call, holder, &title, content))
}

fn warnings(restrictions: &[String]) -> Html {
    html! { @for text in restrictions { (ui::notice(Tone::Warn, ui::text(ui::sentence(text)), "")) } }
}

pub(crate) async fn create(call: &Call, path: &VPath) -> Outcome {
    let (holder, form) = call.visitors_form().await?;
    require_right(&holder, PortalRight::Links)?;

    let created = async { links::create(call, &holder, read_form(call, path, &form)?).await };
    let CreatedLink { url, restrictions, .. } = match created.await {
        Ok(link) => link,
        Err(failure) => return Ok(form_page(call, &holder, path, &form, Some(&failure))),
    };

    let content = html! {
        div.card.narrow.form {
            div.verdict { (ui::mark(Tone::Good, Icon::Link)) h1 { "The link is ready" } }
            p { "Copy it now, because it is not shown again. Whoever has it can use it." }
            (warnings(&restrictions))
            code #address .command { (url) }
            div.row { (ui::copy_button("address")) a.button.slim href="/links" { "See all links" } }
        }
    };
    Ok(framed(call, &holder, "The link is ready", content))
}

fn read_form<'a>(call: &Call, path: &'a VPath, form: &'a Fields) -> Outcome<NewLink<'a>> {
    let purpose = purpose(call);
    let is_drop = purpose == Purpose::TakeFiles;

    let most_days = call.portal.config.max_link_days;
    let days = form.get("days").trim().parse().ok().filter(|days| (1..=most_days).contains(days));
    let days: u32 = days.ok_or_else(|| Failure::invalid(format_args!("a link lasts from 1 to {most_days} days")))?;

    let mut max_uses = 0;
    if is_drop || !form.get("max_uses").trim().is_empty() {
        max_uses = form.get("max_uses").trim().parse().unwrap_or(0);
        require(max_uses > 0, "the number must be 1 or more")?;
    }

    let mut max_size = 0;
    if is_drop {
        let reading = size::read(form.get("max_size")).map_err(Failure::invalid)?;
        if let Some(doubt) = reading.doubt {
            return Err(Failure::invalid(doubt));
        }
        max_size = reading.value;
        require(max_size > 0, "the size must be more than 0")?;
    }

    Ok(NewLink {
        purpose,
        path,
        label: form.get("label"),
        name: form.get("name"),
        message: form.get("message"),
        expires: WallTime(wall_time().0 + u64::from(days) * DAY_MS),
        max_uses,
        max_size,
        password: form.get("password"),
        has_subfolders: form.has("subfolders"),
    })
}
