//! Tests the filter line, the walks and the watchlist's cache.

use std::cmp::Ordering;

use flotilla_cluster::{Cluster, LocalCluster};
use flotilla_model::command::{AccountCommand, CreateUser, Put, RootInspection, WriteCondition};
use flotilla_model::{Amount, Command, Name, RoleSpec, Root, Status, StorageName, UserSpec, Username};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::TestRunner;

use super::filter::{Part, Term};
use super::parse::parse;
use super::*;

const DAY: u64 = 86_400_000;
/// The start of 2027-01-31.
const NOW: u64 = 1_801_353_600_000;

/// The values of a test user. Its quota, if any, is 100 bytes.
struct Row {
    name: String,
    role: &'static str,
    used: Option<i64>,
    expires: u64,
    disabled: bool,
}

fn rows() -> Vec<Row> {
    let row = |n: usize| Row {
        name: format!("{}{n}", ["acme", "ACME", "a-acme", "zacme", "Äb c", "b", "acmf"][n % 7]),
        role: ["east", "west", ""][n % 3],
        used: [None, Some(0), Some(90), Some(91), Some(250)][n % 5],
        expires: [0, NOW - DAY, NOW + DAY, NOW + 20 * DAY][n % 4],
        disabled: n % 11 < 3,
    };
    (0..130).map(row).collect()
}

fn cluster_of(rows: &[Row]) -> Arc<LocalCluster> {
    let cluster = LocalCluster::start();
    for name in ["east", "west"].map(|name| Name::parse(name).unwrap()) {
        let role = Put { name, expected: WriteCondition::Absent, spec: RoleSpec::default() };
        cluster.apply(Command::PutRole(role)).reply.unwrap();
    }
    for row in rows {
        let spec = UserSpec {
            role: Name::parse(row.role).ok(),
            quota_size: row.used.map_or(0, |_| 100),
            expiration_date: row.expires,
            status: if row.disabled { Status::Disabled } else { Status::Enabled },
            ..UserSpec::new(Root::new(StorageName::parse("files").unwrap(), &row.name).unwrap())
        };
        let username = Username::parse(&row.name).unwrap();
        cluster.apply(Command::CreateUser(CreateUser { username: username.clone(), spec })).reply.unwrap();
        let account = cluster.state().user(&username).unwrap().account;
        let found = RootInspection { account, found: Amount::new(row.used.unwrap_or(7), 1), uncounted: false };
        let id = cluster.lease().unwrap().number();
        cluster.apply_as(id, "node 1", Command::Account(AccountCommand::Inspected(found))).reply.unwrap();
    }
    cluster
}

/// A term with an independent statement of its meaning.
type Meaning = (&'static str, fn(&Row) -> bool);

const TERMS: &[Meaning] = &[
    ("acme", |row| row.name.to_lowercase().contains("acme")),
    ("acme*", |row| row.name.starts_with("acme")),
    ("b5*", |row| row.name.starts_with("b5")),
    ("name:\"a\u{308}B C\"", |row| row.name.starts_with('Ä')),
    ("nobody", |_| false),
    ("role:east", |row| row.role == "east"),
    ("disabled", |row| row.disabled),
    ("state:enabled", |row| !row.disabled && row.expires != NOW - DAY),
    ("expired", |row| row.expires == NOW - DAY),
    ("quota>90", |row| row.used > Some(90)),
    ("quota<=90%", |row| matches!(row.used, Some(0 | 90))),
    ("quota:none", |row| row.used.is_none()),
    ("expires<14d", |row| row.expires == NOW + DAY),
    ("expires<2027-02-01", |row| row.expires == NOW - DAY),
    ("expires>2027-02-01", |row| row.expires == 0 || row.expires == NOW + 20 * DAY),
    ("expires:never", |row| row.expires == 0),
];

fn compare(sort: &str, acme_first: bool, a: &Row, b: &Row) -> Ordering {
    let order = match sort {
        "" if acme_first => b.name.starts_with("acme").cmp(&a.name.starts_with("acme")),
        "-name" => b.name.cmp(&a.name),
        "quota" => (a.used.is_none(), a.used).cmp(&(b.used.is_none(), b.used)),
        "-quota" => b.used.cmp(&a.used),
        "expires" => (a.expires == 0, a.expires).cmp(&(b.expires == 0, b.expires)),
        _ => Ordering::Equal,
    };
    order.then(a.name.cmp(&b.name))
}

#[test]
fn the_pages_of_any_search_add_up_to_the_whole_answer_under_any_budget() {
    let rows = rows();
    let state = cluster_of(&rows).state();
    let sorts = select(vec!["", "", "name", "-name", "quota", "-quota", "expires"]);
    let terms = prop::collection::vec(select(TERMS), 0..3);
    let searches = (terms, sorts, select(vec!["", "east", "west"]), 1..30usize, 1..150usize);
    let outcome = TestRunner::deterministic().run(&searches, |(terms, sort, tenant, limit, budget)| {
        let visible = || rows.iter().filter(|row| tenant.is_empty() || row.role == tenant);
        let words: Vec<_> = terms.iter().map(|term| term.0).collect();
        let mut expected: Vec<_> = visible().filter(|row| terms.iter().all(|term| term.1(row))).collect();
        expected.sort_by(|a, b| compare(sort, words.contains(&"acme"), a, b));
        let mut query = UserQuery { filter: words.join(" "), sort: sort.into(), limit, ..UserQuery::default() };
        let mut names = Vec::new();
        for _ in 0..=rows.len() {
            let page = Search::new(&query, Name::parse(tenant).ok(), NOW)?.run(&state, |steps| steps >= budget);
            let is_last = page.next_page_token.is_empty();
            prop_assert_eq!((page.total, page.offset), (visible().count(), names.len()));
            prop_assert_eq!(page.incomplete, page.users.len() < limit && !is_last);
            prop_assert!(page.matched.map_or(!is_last, |count| count == expected.len()) && page.users.len() <= limit);
            names.extend(page.users.iter().map(|user| user.username.to_string()));
            query.page_token = page.next_page_token;
            let Some(cursor) = cursor::Cursor::decode(&query) else { break };
            prop_assert!(visible().any(|row| row.name == cursor.name.as_str()));
        }
        prop_assert_eq!(query.page_token, "");
        prop_assert_eq!(names, expected.iter().map(|row| row.name.clone()).collect::<Vec<_>>());
        Ok(())
    });
    outcome.unwrap();
}

#[test]
fn a_spent_budget_still_finds_names_by_their_beginning() {
    let state = cluster_of(&rows()).state();
    for (filter, expected) in [("zacme94", (1, true)), ("zacme94*", (1, false)), ("cme94", (0, true))] {
        let query = UserQuery { filter: filter.into(), limit: 50, ..UserQuery::default() };
        let page = Search::new(&query, None, NOW).unwrap().run(&state, |_| true);
        assert_eq!((page.users.len(), page.incomplete), expected, "{filter}");
    }
}

#[test]
fn any_line_is_parsed_or_refused_and_quoted_text_is_literal() {
    let lines = "(quota|login|expires|role|key|disabled|[:<>=\"* ä\u{202e}]|14d|2027-01-31|18446744073709551615){1,6}";
    let outcome = TestRunner::deterministic().run(&lines, |line| {
        prop_assert!(parse(&line, NOW).err().is_none_or(|error| error.field.as_deref() == Some("filter")));
        prop_assert_eq!(parse(&quote(&line), NOW)?.terms, [Term::NameOrEmail(Part::new(&line))]);
        Ok(())
    });
    outcome.unwrap();
    let mistakes = ["qouta>90", "quota>nan", "quota=9", "role:", "login>90", "expires<never", "state:on", "\"a", "*a"];
    for line in mistakes.map(str::to_owned).into_iter().chain(["a ".repeat(17), "a".repeat(4_097)]) {
        assert!(parse(&line, NOW).is_err(), "{line}");
    }
}

#[tokio::test]
async fn the_watchlist_retains_the_worst_hundred_and_walks_once_a_minute() {
    let rows: Vec<_> = rows().into_iter().zip(81..).map(|(row, used)| Row { used: Some(used), ..row }).collect();
    let (service, start) = (Service::new(cluster_of(&rows), Vec::new()), Instant::now());
    let after = async |seconds| {
        service.recent_watchlist(service.local_state(), None, start + Duration::from_secs(seconds)).await.unwrap()
    };
    let (first, second) = tokio::join!(after(0), after(59));
    let taken: Vec<_> = first.near_quota.worst.iter().map(|user| user.taken_size).collect();
    assert_eq!((first.near_quota.count, taken), (120, (111..=210).rev().collect()));
    assert!(Arc::ptr_eq(&first, &second));
    assert!(!Arc::ptr_eq(&first, &after(120).await));
}
