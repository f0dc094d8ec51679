//! Sums up what a node has found about the directories of a plan's rows.

use std::collections::BTreeSet;

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::judge_rows_request::Logins;
use flotilla_sql_import::summary::Summary;
use flotilla_sql_import::user_list::UserList;

#[derive(Default)]
pub(super) struct DirectoryNotes {
    /// The rows whose logins the node is to try.
    pub tried_logins: Logins,
    has_given_up: bool,
    locked_out: UserList,
    moved: UserList,
    shared_groups: BTreeSet<String>,
}

impl DirectoryNotes {
    pub fn new(tried_logins: Logins) -> Self {
        DirectoryNotes { tried_logins, ..DirectoryNotes::default() }
    }

    pub fn take(&mut self, answer: &v1::JudgeRowsResponse) {
        for username in &answer.locked_out {
            self.locked_out.add(username);
        }
        for username in &answer.moved {
            self.moved.add(username);
        }
        self.shared_groups.extend(answer.shared_groups.iter().cloned());

        // Each further batch would wait for the server again, and so would the round's revocations.
        if answer.untried_logins > 0 {
            self.has_given_up = true;
            self.tried_logins = Logins::Unspecified;
        }
    }

    pub fn finish(self, source: &str, summary: &mut Summary) {
        if !self.locked_out.is_empty() {
            summary.warn(format!("their directory will keep these users out: {}", self.locked_out));
        }
        if self.has_given_up {
            summary.warn("LDAP is down or slow, so the plan may not name all users that it will keep out".into());
        }
        if !self.moved.is_empty() {
            summary.warn(format!("a directory's group has replaced the imported home of {}", self.moved));
        }
        if !self.shared_groups.is_empty() {
            summary.warn(shared_groups_note(source, &self.shared_groups));
        }
    }
}

pub(super) fn shared_groups_note(source: &str, groups: &BTreeSet<String>) -> String {
    let groups = Vec::from_iter(groups.iter().map(String::as_str)).join(", ");
    format!(
        "LDAP maps these groups, but can never remove them from the users who have them from the import: {groups}. \
         After the last round, see `flotilla import unfollow {source} --groups-to-directory`"
    )
}
