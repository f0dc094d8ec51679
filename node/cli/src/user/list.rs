//! The commands `flotilla user list` and `flotilla user watchlist`.

use std::num::NonZeroUsize;

use clap::Args;
use flotilla_api::service::records::user_search::{MAX_FOUND, NEAR_EXPIRY, NEAR_QUOTA, SortKey, UserOrder};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::shown::in_force;
use super::{COLUMNS, all, consistency};
use crate::connect::Client;
use crate::failure::CliError;
use crate::output::{Output, table};

const FOUND_COLUMNS: &[&str] =
    &["username", "state", "role", "quota_percent", "quota_size", "quota_files", "expiration_date", "last_login"];

const TERMS: &str = "Terms that a user must all meet. Quote them, because the shell reads <, > and *.

  acme                part of the name or e-mail; also name:acme and email:acme
  acme*               beginning of the name
  SHA256:AGAw         beginning of a key's fingerprint; also key:AGAw
  description:berlin  part of the description
  group:suppliers     member of a group
  role:partners       role
  disabled            state; also enabled, expired and moving
  quota>90            percent of the quota; also quota:none
  expires<14d         expires within 14 days; also expires<2027-01-31 and expires:never
  login>90d           no login for 90 days; also login<2027-01-31 and login:never";

#[derive(Args, Clone, Debug)]
#[command(after_help = "Examples:
  flotilla user list 'quota>90' --sort -quota
  flotilla user list role:partners --sort login --limit 20")]
pub struct ListArgs {
    /// Terms that a user must all meet. Quote them, because the shell reads <, > and *.
    #[arg(long_help = TERMS, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    filter: Vec<String>,
    /// Sorts by name, quota, expires or login. A leading - reverses the order.
    #[arg(long, allow_hyphen_values = true)]
    sort: Option<UserOrder>,
    /// Lists only the first users of the order.
    #[arg(long)]
    limit: Option<NonZeroUsize>,
    /// Reads the node's local state, which may be stale. Works without a quorum.
    #[arg(long)]
    stale: bool,
}

pub(super) async fn list(client: &Client, arguments: ListArgs) -> Result<Output, CliError> {
    if arguments.filter.is_empty() && arguments.sort.is_none() && arguments.limit.is_none() {
        return Ok(Output::many(COLUMNS, all(client, arguments.stale, in_force).await?));
    }
    let (order, limit) = (arguments.sort.unwrap_or_default(), arguments.limit.map_or(usize::MAX, NonZeroUsize::get));
    let users = if order.key == SortKey::Name || limit < MAX_FOUND {
        fetch(client, &arguments, order, limit.saturating_add(1)).await?
    } else {
        // Several pages are fetched by name and sorted here. A value that changes between two sorted pages would
        // drop or repeat its user.
        let mut users = fetch(client, &arguments, UserOrder::default(), usize::MAX).await?;
        users.sort_by_cached_key(|user| order.rank_of_message(user));
        users
    };
    let is_cut = users.len() > limit;
    let output = Output::many(FOUND_COLUMNS, users.into_iter().take(limit).map(row).collect());
    Ok(if is_cut { output.with_note("more users match: raise --limit to see them") } else { output })
}

/// Continues a search until it ends or has found `wanted` users.
async fn fetch(
    client: &Client,
    arguments: &ListArgs,
    order: UserOrder,
    wanted: usize,
) -> Result<Vec<v1::FoundUser>, CliError> {
    let (mut users, mut page_token) = (Vec::new(), String::new());
    loop {
        let request = v1::FindUsersRequest {
            filter: arguments.filter.join(" "),
            sort: order.to_string(),
            page_size: (wanted - users.len()).min(MAX_FOUND) as u32,
            page_token,
            consistency: consistency(arguments.stale),
        };
        let page = client.users().find_users(request).await?.into_inner();
        users.extend(page.users);
        if page.next_page_token.is_empty() || users.len() >= wanted {
            return Ok(users);
        }
        page_token = page.next_page_token;
    }
}

pub(super) async fn watchlist(client: &Client, stale: bool) -> Result<Output, CliError> {
    let request = v1::GetWatchlistRequest { consistency: consistency(stale) };
    let list = client.users().get_watchlist(request).await?.into_inner();
    let (mut value, mut tables) = (json!({"counted_at": list.counted_at}), Vec::new());
    for (field, filter, count, users) in [
        ("near_quota", NEAR_QUOTA, list.near_quota_count, list.near_quota),
        ("near_expiry", NEAR_EXPIRY, list.near_expiry_count, list.near_expiry),
    ] {
        let rows: Vec<Value> = users.into_iter().map(row).collect();
        tables.push(match count {
            0 => format!("{filter}: none\n"),
            _ => format!("{filter}: {} of {count}\n{}", rows.len(), table(FOUND_COLUMNS, &rows)),
        });
        value[format!("{field}_count")] = count.into();
        value[field] = rows.into();
    }
    Ok(Output::preformatted(value, tables.join("\n")))
}

fn row(found: v1::FoundUser) -> Value {
    let user = found.user.unwrap_or_default();
    let mut row = in_force(&user);
    row["role"] = user.role.into();
    row["state"] = found.state.into();
    // A home that was never counted is unknown, and not empty.
    let percent = found.quota_percent.filter(|percent| found.quota_counted || *percent > 0.0);
    row["quota_percent"] = percent.map(|percent| (percent * 10.0).floor() / 10.0).into();
    row["quota_counted"] = found.quota_counted.into();
    row
}
