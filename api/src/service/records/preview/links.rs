//! Names the links that a change ends.

use flotilla_model::{State, Username, WallTime};

use crate::clock::wall_ms;

const MAX_NAMED: usize = 5;

/// Returns a warning if links of these users work before a change and not after it. The links of a disabled user only
/// pause, so they do not count.
pub(super) fn ended<'a>(before: &State, after: &State, users: impl Iterator<Item = &'a Username>) -> Option<String> {
    let now = WallTime(wall_ms());
    let mut ended = Vec::new();
    for link in users.flat_map(|username| before.links_of(username)) {
        let has_worked = link.uses_left() != Some(0) && before.link_obstacle(link, now).is_none();
        if has_worked && after.link_obstacle(link, now).is_some() {
            ended.push(link);
        }
    }

    let names = Vec::from_iter(ended.iter().take(MAX_NAMED).map(|link| format!("{} of {}", link.id(), link.owner)));
    let more = match ended.len() {
        0 => return None,
        1..=MAX_NAMED => String::new(),
        count => format!(" and {} more", count - MAX_NAMED),
    };
    Some(format!("these links end, and their guests need new ones: {}{more}", names.join(", ")))
}
