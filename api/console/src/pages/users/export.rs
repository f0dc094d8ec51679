//! Exports the users that match a filter as CSV.

use std::sync::Arc;

use flotilla_api::human::date;
use flotilla_api::service::records::user_search::{UserQuery, UserSummary};
use flotilla_api::service::records::users::MAX_PAGE;
use flotilla_api::{ApiError, Code};
use flotilla_archive::text::{BYTE_ORDER_MARK, csv_rows};
use flotilla_model::Name;

use crate::context::Context;
use crate::reply::{Outcome, Reply};

const COLUMNS: &str = "username,state,email,groups,role,quota_size,used_size,quota_files,used_files,last_login,expires";
const MAX_USERS: usize = 100_000;

pub async fn download(cx: Arc<Context>) -> Outcome {
    if !cx.caller.has_quorum() {
        return Err(ApiError::new(Code::Unavailable, "this node has no quorum, so an export could be out of date"));
    }
    let mut query = UserQuery { filter: cx.query("q").to_owned(), limit: MAX_PAGE, ..UserQuery::default() };
    let mark = if cx.query("bom") == "true" { BYTE_ORDER_MARK } else { "" };
    let (mut body, mut count) = (format!("{mark}{COLUMNS}\n").into_bytes(), 0);
    loop {
        let (_, found) = cx.service.find_users(&cx.caller, &query, false).await?;
        count += found.users.len();
        if count > MAX_USERS {
            return Err(ApiError::invalid(format!("an export has at most {MAX_USERS} users: narrow the filter")));
        }
        body.extend(csv_rows(found.users.iter().map(cells)));
        if found.next_page_token.is_empty() {
            return Ok(Reply::Download {
                name: "users.csv".into(),
                media_type: "text/csv; charset=utf-8",
                body: body.into(),
            });
        }
        query.page_token = found.next_page_token;
    }
}

fn cells(user: &UserSummary) -> Vec<String> {
    let groups = Vec::from_iter(user.groups.iter().map(Name::as_str)).join(" ");
    let texts =
        [user.username.as_str(), user.state.word(), &user.email, &groups, user.role.as_ref().map_or("", Name::as_str)];
    let numbers =
        [user.quota_size, user.taken_size, user.quota_files, user.taken_files].map(|number| number.to_string());
    let times =
        [user.last_login, user.expiration_date].map(|ms| if ms == 0 { String::new() } else { date::display(ms) });
    texts.map(str::to_owned).into_iter().chain(numbers).chain(times).collect()
}
