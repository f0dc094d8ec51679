//! Puts into words what needs an operator's attention.

use flotilla_api::clock::wall_ms;
use flotilla_api::human::automation::{details, needs_attention};
use flotilla_api::human::size;
use flotilla_api::service::nodes::monitor::{Certificate, MountFlaw, NodeActivity, RefusedUser, Space, UploadProblem};
use flotilla_api::service::records::user_search::{NEAR_EXPIRY, NEAR_QUOTA, UserSummary, Watched};
use flotilla_api::{ApiError, Verb};
use flotilla_proto::admin::v1::Automation;
use maud::{Html, ToHtml, html};

use super::Facts;
use super::attention::{Concern, Finding, fold};
use crate::context::Context;
use crate::pages::{automations, logins};
use crate::ui::{self, Tone};

/// How long a hook call may wait before the hook counts as behind.
const MAX_DESCRIBED_AUTOMATIONS: usize = 3;
const HOOK_PATIENCE_MS: u64 = 30_000;

/// Finds the concerns in the nodes' reports.
pub(super) fn of_reports(cx: &Context, facts: &Facts) -> [Finding; 2] {
    let nodes = facts.status.as_ref().map(|status| nodes(&status.activity.nodes));
    let refused = facts.refused.as_ref().map(|users| refusals(cx, users.as_deref().unwrap_or_default()));
    [nodes, refused].map(|found| found.map_err(ApiError::clone))
}

/// Finds the concerns in the replicated state.
pub(super) async fn of_records(cx: &Context) -> [Finding; 9] {
    tokio::join!(
        restore(cx),
        watched_users(cx),
        hook(cx),
        automations(cx),
        scans(cx),
        moves(cx),
        wide_blocks(cx),
        ending_tokens(cx),
        first_step(cx)
    )
    .into()
}

async fn restore(cx: &Context) -> Finding {
    if !cx.service.removals_are_stopped(&cx.caller)? {
        return Ok(Vec::new());
    }

    let title = html! { "A restore has stopped retention, moves and the clean-up of uploads" };
    let detail = html! { "Check the retention rules, and then run " (ui::code("flotilla cluster allow-removals")) };
    Ok(vec![of_cluster(Tone::Warn, title, detail)])
}

async fn wide_blocks(cx: &Context) -> Finding {
    let state = cx.service.ban_lists(&cx.caller, false).await?;
    // Looking at all entries would take too long for a live page. A block of everybody is at one of these ranges.
    let everybody = ["0.0.0.0/0", "0.0.0.0/1", "128.0.0.0/1", "::/0"]
        .into_iter()
        .filter_map(|text| state.list_entry(text.parse().ok()?));
    let blocks = everybody.filter(|entry| entry.spec.mode == flotilla_model::BanMode::Block).map(|entry| {
        let (title, range) = (html! { (ui::code(entry.range)) " is blocked" }, entry.range.to_string());
        let button = ("See the list", ui::url("/logins", &[("address", &range)]));
        Concern::new(Tone::Warn, title, "Only addresses on the safe list get in from there.", button)
    });
    Ok(blocks.collect())
}

async fn ending_tokens(cx: &Context) -> Finding {
    let (state, _) = cx.service.list_tokens(&cx.caller).await?;

    let mut concerns = Vec::new();
    for token in state.ending_tokens(flotilla_model::WallTime(flotilla_api::clock::wall_ms())) {
        let title = html! { "The token " b { (ui::text(&token.name)) } " ends on " (ui::day(token.expires_at)) };
        let detail = html! { "It was made after a sign-on. Replace it, or run " (ui::code("flotilla token keep")) };
        concerns.push(Concern::new(Tone::Warn, title, detail, ("See the tokens", ui::url("/admins", &[]))));
    }
    Ok(concerns)
}

async fn first_step(cx: &Context) -> Finding {
    cx.caller.authorize(flotilla_api::Verb::CreateUser)?;
    let is_empty = cx.service.users_after(&cx.caller, None, 1, true).await?.1.is_empty();
    let button = ("New user", ui::url("/user/new", &[]));
    let concern = || {
        Concern::new(Tone::Soft, "There are no users yet", "A name and a key are enough for a first partner.", button)
    };
    Ok(Vec::from_iter(is_empty.then(concern)))
}

fn refusals(cx: &Context, users: &[RefusedUser]) -> Vec<Concern> {
    let concern = |RefusedUser { username, latest, .. }: &RefusedUser| {
        let title = html! { (cx.user_link(username.as_str())) " cannot log in" };
        let detail = html! {
            (logins::cause(&latest.cause).words) ", " (ui::plural(latest.times, "attempt"))
            " until " (ui::clock(latest.at))
        };
        Concern::new(Tone::Bad, title, detail, ("See why", ui::url("/logins", &[("user", username.as_str())])))
    };
    let locked_out = || users.iter().filter(|user| !user.has_logged_in_since);
    fold(locked_out().map(concern), locked_out().count(), "Refused users", ui::url("/logins", &[]))
}

async fn watched_users(cx: &Context) -> Finding {
    let (_, list) = cx.service.user_watchlist(&cx.caller, false).await?;
    let lines = |watched: &Watched, concern: fn(&Context, &UserSummary) -> Concern, kind, filter| {
        let worst = watched.worst.iter().map(|user| concern(cx, user));
        fold(worst, watched.count, kind, ui::url("/users", &[("q", filter)]))
    };
    let mut all = lines(&list.near_quota, full_home, "Homes over 90 %", NEAR_QUOTA);
    all.extend(lines(&list.near_expiry, expiry, "Expiring within 14 days", NEAR_EXPIRY));
    Ok(all)
}

fn full_home(cx: &Context, user: &UserSummary) -> Concern {
    let percent = user.quota_percent.unwrap_or_default();
    let title = html! { (cx.user_link(user.username.as_str())) " is at " (ui::percent(percent)) " of its quota" };
    let bytes = (user.quota_size > 0).then(|| size::display(user.quota_size.saturating_sub(user.taken_size)));
    let files = (user.quota_files > 0).then(|| ui::plural(user.quota_files.saturating_sub(user.taken_files), "file"));
    let room = Vec::from_iter(bytes.into_iter().chain(files)).join(" and ");
    Concern::new(Tone::Warn, title, format!("{room} left"), limits_button(cx, "Raise", user))
}

fn expiry(cx: &Context, user: &UserSummary) -> Concern {
    let title = html! { (cx.user_link(user.username.as_str())) " " (expires(user.expiration_date)) };
    let detail = html! {
        @if user.last_login == 0 { "No login is recorded" } @else { "Last login: " (ui::time(user.last_login)) }
    };
    Concern::new(Tone::Soft, title, detail, limits_button(cx, "Extend", user))
}

fn expires(at: u64) -> String {
    at.checked_sub(wall_ms()).map_or_else(|| "has expired".into(), |left| format!("expires in {}", ui::duration(left)))
}

fn limits_button(cx: &Context, label: &'static str, user: &UserSummary) -> (&'static str, String) {
    let url = |path| ui::url(path, &[("name", user.username.as_str())]);
    if cx.may(Verb::UpdateUser) { (label, url("/user/edit") + "#limits") } else { ("See user", url("/user")) }
}

fn background() -> String {
    ui::url("/background", &[])
}

async fn hook(cx: &Context) -> Finding {
    let backlog = cx.service.hook_backlog(&cx.caller).await?;
    let concern = |title: &str, detail: String| Concern::new(Tone::Warn, title, detail, ("See calls", background()));
    let age = backlog.oldest_at.map(|at| wall_ms().saturating_sub(at)).filter(|age| *age >= HOOK_PATIENCE_MS);
    let [waiting, given_up] = [backlog.waiting, backlog.given_up].map(|count| ui::plural(count, "call"));
    let behind = age
        .map(|age| concern("The hook is behind", format!("{waiting} waiting, the oldest for {}", ui::duration(age))));
    let missed = (backlog.given_up > 0).then(|| concern("The hook has missed events", format!("{given_up} given up")));
    Ok(behind.into_iter().chain(missed).collect())
}

async fn automations(cx: &Context) -> Finding {
    let mut automations = automations::all(cx).await?;
    automations.sort_by_key(|one| !needs_attention(one));

    // Only a single automation has the file and the reason of its oldest failure.
    let has_failures = |one: &&mut Automation| one.status.as_ref().is_some_and(|it| it.stuck + it.given_up > 0);
    for one in automations.iter_mut().filter(has_failures).take(MAX_DESCRIBED_AUTOMATIONS) {
        if let Ok((_, shown)) = cx.service.automation(&cx.caller, &one.name).await {
            *one = shown;
        }
    }

    let all = Vec::from_iter(automations.into_iter().filter_map(of_automation));
    let count = all.len();
    Ok(fold(all.into_iter(), count, "Automations", ui::url("/automations", &[])))
}

fn of_automation(one: Automation) -> Option<Concern> {
    let status = one.status?;
    let oldest = status.failures.first().map(|failure| format!(": {}", details(failure))).unwrap_or_default();

    let (tone, what, detail) = if status.stopped_by_restore {
        (Tone::Bad, " was stopped by a restore", "Enable or disable it".to_owned())
    } else if status.stuck > 0 {
        (Tone::Bad, " is stuck", ui::plural(status.stuck, "job") + &oldest)
    } else if status.missed > 0 {
        (Tone::Bad, " has missed a file", format!("Of {}", ui::plural(status.missed, "user")))
    } else if !status.removed_users.is_empty() {
        (Tone::Warn, " names a removed user", status.removed_users.join(", "))
    } else if status.given_up > 0 {
        (Tone::Warn, " has given up", ui::plural(status.given_up, "job") + &oldest)
    } else if let Some(refusal) = status.refused_addresses.first() {
        (Tone::Warn, " could not mail an address", refusal.clone())
    } else if !status.problem.is_empty() && !status.runners.is_empty() {
        (Tone::Warn, " is behind", status.problem)
    } else {
        return None;
    };

    let title = html! { "The automation " (ui::text(&one.name)) (what) };
    Some(Concern::new(tone, title, ui::text(detail), ("See it", automations::url(&one.name))))
}

async fn scans(cx: &Context) -> Finding {
    let stuck = cx.service.stuck_scans(&cx.caller).await?;
    let all = stuck.iter().map(|scan| stuck_work(cx, "scan", &scan.username, &scan.scan_waits_for));
    Ok(fold(all, stuck.len(), "Stuck scans", background()))
}

async fn moves(cx: &Context) -> Finding {
    let (_, mut stuck) = cx.service.moves(&cx.caller).await?;
    stuck.retain(|one| !one.error.is_empty() && !["done", "cancelled"].contains(&one.stage.as_str()));
    let all = stuck.iter().map(|one| stuck_work(cx, "move", &one.username, &one.error));
    Ok(fold(all, stuck.len(), "Stuck moves", background()))
}

fn stuck_work(cx: &Context, work: &str, user: &str, why: &str) -> Concern {
    let title = html! { "The " (work) " of " (cx.user_link(user)) " is stuck" };
    Concern::new(Tone::Warn, title, ui::text(why), ("See why", background()))
}

fn nodes(nodes: &[NodeActivity]) -> Vec<Concern> {
    let reports = || nodes.iter().filter_map(|node| Some((ui::text(&node.name), node.health.as_ref()?)));
    let storages = reports().flat_map(|(_, health)| &health.storages);
    let mut full = Vec::from_iter(storages.filter_map(|one| Some((&one.name, one.space?))));
    full.sort_by_key(|(name, space)| (*name, space.free_bytes));
    full.dedup_by_key(|(name, _)| *name);
    let storages = full.iter().filter_map(|(name, space)| full_disk("The storage", ui::text(name), *space));
    let disks = reports().filter_map(|(name, health)| full_disk("The data disk of", name, health.data_disk?));
    let certificates =
        reports().flat_map(|(name, health)| health.certificates.iter().filter_map(move |one| ending(&name, one)));
    let kinds: [(_, Vec<_>); 7] = [
        ("Nodes without a report", nodes.iter().filter_map(without_report).collect()),
        ("Nodes that do not serve", nodes.iter().filter_map(not_serving).collect()),
        ("Storages that take no upload", nodes.iter().flat_map(upload_problems).collect()),
        ("Network faults between nodes", nodes.iter().flat_map(|node| broken_links(node, nodes)).collect()),
        ("Missing mount options", nodes.iter().flat_map(mount_flaws).collect()),
        ("Full disks", storages.chain(disks).collect()),
        ("Expiring certificates", certificates.collect()),
    ];
    let lines = |(kind, all): (_, Vec<_>)| {
        let count = all.len();
        fold(all.into_iter(), count, kind, ui::url("/cluster", &[]))
    };
    kinds.into_iter().flat_map(lines).collect()
}

fn of_cluster(tone: Tone, title: Html, detail: impl ToHtml) -> Concern {
    Concern::new(tone, title, detail, ("Details", ui::url("/cluster", &[])))
}

fn not_serving(node: &NodeActivity) -> Option<Concern> {
    let title = |problem| html! { b { (ui::text(&node.name)) } " " (problem) };
    if !node.answers {
        return Some(of_cluster(Tone::Bad, title("does not answer"), "Check its process and the network"));
    }
    let reason = node.health.as_ref()?.unready.first()?;
    Some(of_cluster(Tone::Warn, title("is not ready"), ui::text(reason)))
}

/// Names a node whose health is unknown, so that the card does not claim that all is well.
fn without_report(node: &NodeActivity) -> Option<Concern> {
    let title = html! { b { (ui::text(&node.name)) } " sends no report" };
    let detail = "It is starting. Its disks and refusals are not checked";
    (node.answers && node.health.is_none()).then(|| of_cluster(Tone::Soft, title, detail))
}

fn upload_problems(node: &NodeActivity) -> impl Iterator<Item = Concern> {
    node.upload_problems.iter().map(|UploadProblem { storage, why }| {
        let title = html! { "The storage " b { (ui::text(storage)) } " takes no upload from " (ui::text(&node.name)) };
        of_cluster(Tone::Bad, title, ui::text(ui::sentence(why)))
    })
}

fn broken_links(node: &NodeActivity, all: &[NodeActivity]) -> Vec<Concern> {
    let concern = |peer: &NodeActivity| {
        let title = html! { b { (ui::text(&node.name)) } " cannot reach " b { (ui::text(&peer.name)) } };
        of_cluster(Tone::Warn, title, "Check the network between them")
    };
    all.iter().filter(|peer| node.unreachable_peers.contains(&peer.id)).map(concern).collect()
}

fn mount_flaws(node: &NodeActivity) -> impl Iterator<Item = Concern> {
    node.mount_flaws.iter().map(|MountFlaw { storage, option, harm }| {
        let title =
            html! { b { (ui::text(&node.name)) } " mounts " (ui::text(storage)) " without " (ui::code(option)) };
        of_cluster(Tone::Warn, title, ui::text(ui::sentence(harm)))
    })
}

fn full_disk(kind: &str, name: Html, space: Space) -> Option<Concern> {
    let title = html! { (kind) " " b { (name) } " is " (space.used_percent()) " % full" };
    space.is_nearly_full().then(|| of_cluster(Tone::Warn, title, format!("{} free", size::display(space.free_bytes))))
}

fn ending(node: &Html, certificate: &Certificate) -> Option<Concern> {
    let Certificate { name, expires_at, .. } = certificate;
    let title = html! { "The " (name) " certificate of " b { (node) } " " (expires(*expires_at)) };
    certificate.ends_soon(wall_ms()).then(|| of_cluster(Tone::Warn, title, ui::time(*expires_at)))
}
