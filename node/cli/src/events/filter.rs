//! The options that select events.

use std::net::IpAddr;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use flotilla_api::human::{date, link};
use flotilla_proto::admin::v1;

/// A special value for a request's `resume_token`. It limits the listed events to changes made by admins.
pub(super) const CHANGES: &str = "changes";

#[derive(Args, Clone, Debug, Default, PartialEq)]
pub struct Filter {
    /// Only the events after this event number.
    #[arg(long)]
    pub since: Option<u64>,
    /// Only changes by admins.
    #[arg(long, conflicts_with = "resume")]
    pub changes: bool,
    /// Continues after the event with this resume token. The token works on any node.
    #[arg(long, conflicts_with = "since")]
    pub resume: Option<String>,
    /// Only events of this user.
    #[arg(long)]
    pub user: Option<String>,
    /// Only events of this file, or of files below this folder, as its user sees it.
    #[arg(long)]
    pub path: Option<String>,
    /// Only events of files with this name, in any folder. *, ? and [a-z] make it a pattern.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub name: Option<String>,
    /// Only events of files whose name contains these words, in any case. A word that contains / is matched against the
    /// path.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub name_part: Option<String>,
    /// Only the events of a link. Give its address, its id or words of its label. If you give the address, only the
    /// link's id is sent to the node.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub link: Option<String>,
    /// Only the changes of this group. With --user, that user's events too.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub group: Option<String>,
    /// Only events of this kind, such as upload, download, delete or session_opened. Can be repeated. With --name
    /// or --path, upload also finds the rename that brought a file there.
    #[arg(long)]
    pub kind: Vec<String>,
    /// Only file operations and logins that ended like this. failed includes refused and quota_exceeded.
    #[arg(long, value_parser = ["ok", "failed", "refused", "quota_exceeded"])]
    pub status: Option<String>,
    /// Only events caused from this IP address.
    #[arg(long)]
    pub address: Option<IpAddr>,
    #[command(flatten)]
    pub times: Times,
}

#[derive(Args, Clone, Copy, Debug, Default, PartialEq)]
pub struct Times {
    /// Only events from this time on: 2027-01-31, "2027-01-31 14:00", today, yesterday (all UTC), now, or an age such
    /// as 30m, 2h or 7d.
    #[arg(long, value_parser = date::parse_from)]
    pub from: Option<u64>,
    /// Only events up to this time, or to the end of this day.
    #[arg(long, value_parser = date::parse_until)]
    pub until: Option<u64>,
}

impl Times {
    /// Warns of an empty range, because its empty answer would look like proof that nothing happened.
    pub(super) fn warn_if_empty(&self) {
        if let Err(why) = date::check_range(self.from.unwrap_or_default(), self.until.unwrap_or_default()) {
            eprintln!("warning: --from and --until: {why}");
        }
    }
}

impl Filter {
    pub(super) fn search(&self) -> Option<v1::EventSearch> {
        let search = v1::EventSearch {
            username: self.user.clone().unwrap_or_default(),
            path: self.path.clone().unwrap_or_default(),
            from_time: self.times.from.unwrap_or_default(),
            until_time: self.times.until.unwrap_or_default(),
            name: self.name.clone().unwrap_or_default(),
            name_part: self.name_part.clone().unwrap_or_default(),
            group: self.group.clone().unwrap_or_default(),
            link: self.link.as_deref().map(link::without_secret).unwrap_or_default(),
            kinds: self.kind.clone(),
            status: self.status.clone().unwrap_or_default(),
            address: self.address.map(|address| address.to_string()).unwrap_or_default(),
        };
        Some(search).filter(|search| *search != Default::default())
    }

    pub(super) fn resume_token(&self) -> String {
        if self.changes { CHANGES.to_owned() } else { self.resume.clone().unwrap_or_default() }
    }

    /// Returns whether the caller goes on from a known event, and so must not skip a gap.
    pub(super) fn is_resumed(&self) -> bool {
        self.since > Some(0) || !["", CHANGES].contains(&self.resume_token().as_str())
    }

    /// Returns whether the filter has an option with which a listing begins at the oldest event.
    pub(super) fn reads_forwards(&self) -> bool {
        let has_start = self.since.is_some() || self.resume.is_some() || self.times != Times::default();
        has_start || self.changes || self.user.is_some() || self.path.is_some()
    }
}
