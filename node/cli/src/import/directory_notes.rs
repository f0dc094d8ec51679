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
    named: BTreeSet<String>,
    /// Those of them that write values to their own users.
    writing: BTreeSet<String>,
}

impl DirectoryNotes {
    pub fn new(tried_logins: Logins) -> Self {
        DirectoryNotes { tried_logins, ..DirectoryNotes::default() }
    }

    pub fn take(&mut self, answer: &v1::JudgeRowsResponse) {
        for username in &answer.locked_out {
            self.locked_out.add(username);
        }
        self.named.extend(answer.directories.iter().cloned());
        self.writing.extend(answer.writing_directories.iter().cloned());

        // Each further batch would wait for the server again, and so would the round's revocations.
        if answer.untried_logins > 0 {
            self.has_given_up = true;
            self.tried_logins = Logins::Unspecified;
        }
    }

    /// Returns the directories that the rows name.
    pub fn finish(self, summary: &mut Summary) -> Vec<String> {
        if !self.locked_out.is_empty() {
            summary.warn(format!("their directory will keep these users out: {}", self.locked_out));
        }
        if self.has_given_up {
            summary.warn("LDAP is down or slow, so the plan may not name all users that it will keep out".into());
        }
        for name in &self.writing {
            summary.notes.push(format!(
                "directory {name} only checks the credentials of these users: it gives them no group, key or limit, and \
                 creates no user until `import unfollow`"
            ));
        }
        Vec::from_iter(self.named)
    }
}
