//! Collects what a plan says about many rows at once: empty address lists, DES hashes, and names with capitals.

use flotilla_auth::{name, stored};
use flotilla_sftpgo::quoted;

use crate::fields::normalize;
use crate::intake::Layout;
use crate::row::{NOBODY, Outcome, Password, Row};
use crate::user_list::UserList;

/// The columns of Pure-FTPd's usual tables. Their query admits only `*` or a match.
const PURE_FTPD_COLUMNS: [&str; 2] = ["ipaccess", "ipaddress"];

#[derive(Default)]
pub(crate) struct Remarks {
    without_addresses: UserList,
    /// Whether the column of allowed addresses writes `*` for everybody. An empty cell may then mean nobody.
    has_star: bool,
    has_des: bool,
    with_capitals: UserList,
}

impl Remarks {
    /// `addresses` is the row's cell of allowed addresses, if a column has them.
    pub fn note(&mut self, row: &Row, addresses: Option<&[u8]>) {
        self.has_star |= addresses == Some(b"*");
        let Outcome::User(user) = &row.outcome else { return };

        self.has_des |= matches!(&user.password, Some(Password::Hash(hash)) if stored::is_des(hash));
        if user.is_disabled {
            return;
        }

        if addresses.is_some_and(<[u8]>::is_empty) {
            self.without_addresses.add(&row.username);
        }
        if name::folded(&row.username) != row.username {
            self.with_capitals.add(&row.username);
        }
    }

    pub fn add_to(self, layout: &mut Layout) {
        let column = layout.mapping.fields.get("allowed_ip").and_then(|rule| rule.column.as_ref());
        if let Some(column) = column
            && !self.without_addresses.is_empty()
            && (self.has_star || PURE_FTPD_COLUMNS.contains(&normalize(column).as_str()))
        {
            let field = format!("--field allowed_ip={}", quoted(column));
            layout.doubts.push(format!(
                "column {column:?} is empty for {}, who can log in from any address here. The old server may have \
                 kept them out: `{field} --set allowed_ip={NOBODY}` disables them, and `{field} --set 'allowed_ip=*'` \
                 ends this warning",
                self.without_addresses
            ));
        }

        if self.has_des {
            layout.doubts.push(
                "only the first eight characters of a password count in a DES hash, and such a hash is quickly \
                 cracked: give these users new passwords"
                    .into(),
            );
        }

        if !self.with_capitals.is_empty() {
            layout.notes.push(format!(
                "a name with capitals logs in only in that spelling, even if the old server ignored case, as MySQL \
                 does: {}. A name in lowercase logs in with any spelling",
                self.with_capitals
            ));
        }
    }
}
