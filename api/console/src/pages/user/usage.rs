//! What a user takes up now: space, files, sessions and bandwidth.

use flotilla_api::human::size;
use flotilla_api::service::nodes::monitor::{LiveSession, MeteredTransfer};
use flotilla_api::{ApiError, Verb};
use flotilla_model::{State, User};
use maud::{Html, html};

use crate::context::Context;
use crate::pages::sessions;
use crate::ui;

pub struct Usage {
    pub home_dir: String,
    /// The number of interrupted uploads that can be resumed, and their bytes.
    pub kept: (usize, u64),
    /// The stored bytes and files, if they are known.
    stored: Option<(u64, u64)>,
    /// The bytes that nodes have reserved for uploads and not yet accounted for.
    reserved_bytes: u64,
    scan: &'static str,
    /// The number of sessions that count against the limit.
    slots: u32,
    sessions: Result<Vec<LiveSession>, ApiError>,
}

impl Usage {
    pub async fn read(cx: &Context, state: &State, user: &User) -> Usage {
        let sessions = cx.service.live_sessions(&cx.caller, user.username.as_str()).await;
        let quota = cx.service.quota_message(state, user);
        let is_counted = !quota.uncertain && state.account(user.account).is_some_and(|account| account.inspected);
        let kept = state.resumable_uploads(user.account).filter(|upload| upload.username == user.username);
        let kept = kept.filter(|upload| state.is_at_rest(user.account, upload));
        Usage {
            kept: kept.fold((0, 0), |(count, bytes), upload| (count + 1, upload.length.saturating_add(bytes))),
            stored: is_counted.then_some((quota.used_size, quota.used_files)),
            reserved_bytes: quota.granted_size,
            scan: scan_state(quota.scanning, quota.scan_wanted, quota.last_scan_index, is_counted),
            home_dir: quota.home_dir,
            slots: state.slots_in_use(&user.username),
            sessions,
        }
    }

    pub fn figures(&self, cx: &Context, user: &User) -> Html {
        let url = super::edit_url(user.username.as_str(), "limits");
        let change = html! { @if cx.may(Verb::UpdateUser) { a href=(url) { "Change" span.unseen { " the limits" } } } };
        html! {
            section.card.figures aria-label="Usage" {
                div { p.small.between { "Space" (change) } (self.space(user.quota_size)) }
                div {
                    p.small { "Files" }
                    (counted(self.stored.map(|(_, files)| files), user.quota_files))
                    p.small { (self.scan) }
                }
                div { p.small { "Sessions" } (self.slots(user.max_sessions)) }
                div { (self.bandwidth(user)) }
            }
        }
    }

    fn space(&self, limit: u64) -> Html {
        space(self.stored.map(|(bytes, _)| bytes), self.reserved_bytes, self.kept.1, limit)
    }

    fn slots(&self, limit: u32) -> Html {
        html! {
            (counted(self.sessions.is_ok().then_some(self.slots.into()), limit.into()))
            p.small {
                @if limit == 0 { "No limit" }
                @else if self.sessions.is_err() { "You may not see sessions" }
                @else if self.slots >= limit { "All in use" }
                @else { (ui::count(limit - self.slots)) " free" }
            }
        }
    }

    /// Renders the rate of the busier direction.
    fn bandwidth(&self, user: &User) -> Html {
        let all = self.transfers();
        let (uploads, downloads): (Vec<_>, Vec<_>) = all.iter().flatten().copied().partition(|one| one.transfer.upload);
        let rate = |transfers: &[&MeteredTransfer]| transfers.iter().map(|one| one.rate).sum::<u64>();
        let (label, class, transfers, limits) = if rate(&downloads) > rate(&uploads) {
            ("Downloading", "down", downloads, [user.download_bandwidth, user.rules.total_download_bandwidth])
        } else {
            ("Uploading", "up", uploads, [user.upload_bandwidth, user.rules.total_upload_bandwidth])
        };
        let limit = limits.into_iter().filter(|limit| *limit > 0).min().unwrap_or(0);
        let (number, unit) = ui::size_parts(rate(&transfers));
        html! {
            p.small { (label) }
            p.figure { @if all.is_some() { b { (number) } " " span { (unit) "/s" } } @else { (ui::unknown()) } }
            (ui::chart::spark(class, &recent_rates(&transfers)))
            p.small { @if limit == 0 { "No bandwidth limit" } @else { "Limited to " (ui::count(limit)) " KB/s" } }
        }
    }

    /// Returns the running transfers, if all nodes with a session report them.
    fn transfers(&self) -> Option<Vec<&MeteredTransfer>> {
        let lists = self.sessions.as_ref().ok()?.iter().map(|session| session.transfers.as_ref());
        Some(lists.collect::<Option<Vec<_>>>()?.into_iter().flatten().collect())
    }

    pub fn sessions_card(&self, cx: &Context, name: &str) -> Html {
        html! { @if cx.may(Verb::ListSessions) { (sessions::user_card(cx, name, &self.sessions)) } }
    }
}

pub fn scan_state(is_running: bool, is_wanted: bool, last_index: u64, is_counted: bool) -> &'static str {
    match (is_running, is_wanted, last_index) {
        (true, ..) => "A scan is running",
        (_, true, _) => "A scan is due",
        (.., 0) if is_counted => "Counted since it was empty",
        (.., 0) => "Never scanned",
        _ => "Counted since the last scan",
    }
}

/// Renders the stored, the reserved and the kept bytes against a limit, where 0 means none.
pub fn space(stored: Option<u64>, reserved: u64, kept: u64, limit: u64) -> Html {
    let Some(bytes) = stored else {
        return html! {
            p.figure { (ui::unknown()) @if limit > 0 { " " span { "of " (size::display(limit)) } } }
            p.small { "Not counted yet" }
        };
    };
    let (number, unit) = ui::size_parts(bytes);
    html! {
        p.figure { b { (number) } " " span { (unit) @if limit > 0 { " of " (size::display(limit)) } } }
        @if limit > 0 { (ui::meter(bytes, reserved, limit)) }
        p.small {
            @if limit == 0 { "No quota" }
            @else if reserved > 0 { "Up to " (size::display(reserved)) " arriving" }
            @else { (size::display(limit.saturating_sub(bytes))) " free" }
            @if kept > 0 { ", " (size::display(kept)) " in interrupted uploads" }
        }
    }
}

/// Renders a count, and its share of the limit unless that is 0.
pub fn counted(count: Option<u64>, limit: u64) -> Html {
    html! {
        p.figure {
            @if let Some(count) = count { b { (ui::count(count)) } } @else { (ui::unknown()) }
            @if limit > 0 { " " span { "of " (ui::count(limit)) } }
        }
        @if let Some(count) = count.filter(|_| limit > 0) { (ui::meter(count, 0, limit)) }
    }
}

/// Sums the recent rates as far back as all transfers have them, oldest first.
fn recent_rates(transfers: &[&MeteredTransfer]) -> Vec<u64> {
    let length = transfers.iter().map(|one| one.recent_rates.len()).min().unwrap_or(0);
    let sum = |age| transfers.iter().filter_map(|one| one.recent_rates.iter().nth_back(age)).sum();
    (0..length).rev().map(sum).collect()
}
