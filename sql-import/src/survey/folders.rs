//! Places virtual folders among the imported homes (protocol rule 17.1). In a conflict the folder is refused, because
//! it would otherwise block every user below it.

use std::path::Path;

use super::{Home, RowIndex};
use crate::catalog::Record;
use crate::value::home::has_placeholder;

impl RowIndex {
    pub(super) fn place_folder(&self, folder: &mut Record) {
        let Some(place) = folder.place.clone().filter(|_| folder.refusal.is_none()) else { return };
        let around =
            || (0..).zip(Path::new(&place).ancestors()).filter(|(_, at)| !has_placeholder(&at.to_string_lossy()));
        let home = around().find(|(_, at)| self.owners(at).next().is_some());
        let Some((_, root)) = home.or(around().next()) else { return };
        folder.depth_in_home = home.map_or(0, |(depth, _)| depth);
        let bypassing = self.owners(root).find(|home| folder.has_quota() && !home.has_quota);
        folder.refusal = match (bypassing, self.nested_in(root)) {
            (Some(home), _) => Some(format!("quota: the home of row {} has none, and contains the folder", home.row)),
            (_, Some(inner)) if inner.has_quota || folder.has_quota() => {
                Some(format!("mapped_path: it lies above the home of row {}, and one of them has a quota", inner.row))
            }
            _ => None,
        };
    }

    /// Returns the homes at `path` that are written or have a quota, unless a nested home has them refused.
    fn owners(&self, path: &Path) -> impl Iterator<Item = &Home> {
        let inner = self.nested_in(path);
        let stays = move |home: &Home| inner.is_none_or(|inner| !inner.has_quota && !home.has_quota);
        self.homes_at(path).filter(move |home| (home.writes || home.has_quota) && stays(home))
    }
}
