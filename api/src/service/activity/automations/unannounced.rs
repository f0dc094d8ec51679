//! Warns that one automation will not mail a user about the files that another delivers.

use flotilla_model::{Automation, AutomationSpec, Name, Root, State, User};

use crate::service::request::request_context;

/// The number of each automation's users that are compared.
const MAX_EXAMINED: usize = 20;

/// Warns for the automation that was saved, whichever of the two it is.
pub(super) fn warn(state: &State, name: &Name) {
    let Some(saved) = state.record::<AutomationSpec>(name) else { return };

    for other in state.records_after::<AutomationSpec>(None) {
        // A tenant must not learn of others' automations.
        let is_known = saved.spec.owner.is_none() || other.spec.owner == saved.spec.owner;
        if !is_known || other.spec.is_disabled {
            continue;
        }

        for (mailing, delivering) in [(saved, other), (other, saved)] {
            if delivers_into(state, delivering, &mailing.spec) {
                request_context::warn(format!(
                    "{} sends no mail for the files that {} copies or moves: what an automation does fires no automation",
                    mailing.name, delivering.name
                ));
            }
        }
    }
}

/// Returns whether an automation may store files in the folder whose arrivals `mailing` announces.
fn delivers_into(state: &State, delivering: &Automation, mailing: &AutomationSpec) -> bool {
    if !mailing.announces_files() || !delivering.spec.has_destination() {
        return false;
    }

    let recipients = state.users_selected_by(mailing).take(MAX_EXAMINED);
    let watched = Vec::from_iter(recipients.filter_map(|user| folder_at(state, user, &mailing.path)));

    let senders = state.users_selected_by(&delivering.spec).take(MAX_EXAMINED);
    let mut targets = senders.flat_map(|user| state.targets_of(user, delivering));
    targets.any(|target| watched.iter().any(|folder| target.overlaps(folder)))
}

/// Returns the folder at a path of the user's view.
fn folder_at(state: &State, user: &User, path: &str) -> Option<Root> {
    let Some((mount, within)) = user.rules.mount_of(path.as_bytes()) else {
        return user.home.join(path.trim_matches('/')).ok();
    };
    state.mounted_root(user, mount)?.join(str::from_utf8(within).ok()?).ok()
}
