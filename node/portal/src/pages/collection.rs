//! Tells a partner that an automation collects a folder's files. It says nothing of the automation or its target.

use flotilla_model::{AutomationSpec, Trigger, User};
use flotilla_session::{Session, VPath};
use http::StatusCode;
use maud::{Markup, html};

use crate::call::Call;
use crate::failure::Failure;

/// Returns whether an automation moves away files that arrive in a folder.
pub(super) fn is_collected(call: &Call, user: &User, folder: &VPath) -> bool {
    // The filters are about files, and any name will do.
    let file = folder.join(b"file").absolute();
    let collects = |spec: &AutomationSpec| {
        let moves_arrivals = spec.trigger == Trigger::Arrival && spec.move_to.is_some() && !spec.is_disabled;
        let watches_folder = spec.below(&file).is_some() && !spec.is_in_own_target(&user.username, &file);
        moves_arrivals && watches_folder && spec.selects(user)
    };

    call.core().state().automations_near(user).any(|row| collects(&row.spec))
}

/// Renders the sentences for a collected folder. A user who may not list the folder gets no receipts of its moves.
pub(super) fn note(is_listed: bool) -> Markup {
    html! {
        "Files are collected from this folder. "
        @if is_listed { "They then leave the list, and your " a href="/receipts" { "receipts" } " show them as delivered. " }
    }
}

/// Explains a missing file to a person who has clicked on it just after its collection.
pub(crate) fn explain(call: &Call, session: &Session, file: &VPath, mut failure: Failure) -> Failure {
    if failure.status != StatusCode::NOT_FOUND || !call.wants_page() {
        return failure;
    }

    let user = call.core().state().user(session.username()).cloned();
    if user.is_some_and(|user| is_collected(call, &user, &file.parent())) {
        failure.text =
            "the file is not here. Files are collected from this folder, and your receipts show which".into();
    }
    failure
}
