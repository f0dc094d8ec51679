//! What a folder stores, against the quota in force.

use flotilla_api::human::size;
use flotilla_model::{FolderSpec, State};
use maud::{Html, html};

use crate::pages::user::usage::{counted, scan_state, space};
use crate::ui;

pub struct Usage {
    /// The stored bytes and files, if they are known.
    stored: Option<(u64, u64)>,
    reserved_bytes: u64,
    /// 0 means unlimited.
    quota_size: u64,
    quota_files: u64,
    scan: &'static str,
}

impl Usage {
    /// Returns `None` for a folder that is on no storage.
    pub fn of(state: &State, folder: &FolderSpec) -> Option<Usage> {
        let (account, limits) = (state.folder_account(folder)?, state.folder_limits(folder));
        let amount = |value: i64| if value == i64::MAX { 0 } else { value.max(0).unsigned_abs() };
        let is_counted = account.inspected && !account.uncertain;
        Some(Usage {
            stored: is_counted.then(|| (amount(account.used.bytes), amount(account.used.files))),
            reserved_bytes: amount(account.taken().bytes.saturating_sub(account.used.bytes)),
            quota_size: amount(limits.bytes),
            quota_files: amount(limits.files),
            scan: scan_state(account.scan.is_some(), state.wants_scan(account), account.scan_committed, is_counted),
        })
    }

    pub fn figures(&self) -> Html {
        let (bytes, files) = self.stored.unzip();
        html! { section.card.figures.pair aria-label="Usage" {
            div { p.small { "Space" } (space(bytes, self.reserved_bytes, 0, self.quota_size)) }
            div { p.small { "Files" } (counted(files, self.quota_files)) p.small { (self.scan) } }
        } }
    }

    /// Renders the space for a table's cell.
    pub fn brief(&self) -> Html {
        let limit = self.quota_size;
        html! {
            @if let Some((bytes, _)) = self.stored {
                @if limit > 0 { (ui::meter(bytes, self.reserved_bytes, limit)) }
                (ui::bytes(bytes))
                @if limit > 0 { span.soft { " of " (size::display(limit)) } }
            } @else {
                span.soft { "Not counted" @if limit > 0 { span.wide { " yet, limit " (size::display(limit)) } } }
            }
        }
    }
}
