//! The card "Needs attention", which lists concerns by their weight.

use flotilla_api::{ApiError, Code};
use maud::{Html, ToHtml, html};

use crate::context::Context;
use crate::ui::{self, Icon, Tone};

/// The number of concerns of one kind that get a line each.
const MAX_OF_A_KIND: usize = 2;

/// The concerns that one call of the service has found.
pub(super) type Finding = Result<Vec<Concern>, ApiError>;

/// One line of the card.
pub(super) struct Concern {
    tone: Tone,
    title: Html,
    detail: Html,
    /// The label and the address of the line's button.
    button: (&'static str, String),
    /// The number of concerns that the line stands for.
    count: usize,
}

impl Concern {
    pub fn new(tone: Tone, title: impl ToHtml, detail: impl ToHtml, button: (&'static str, String)) -> Concern {
        Concern { tone, title: title.to_html(), detail: detail.to_html(), button, count: 1 }
    }
}

/// Takes the first of `count` concerns, and folds the others into a line such as "Refused: 7 more".
pub(super) fn fold(all: impl Iterator<Item = Concern>, count: usize, kind: &str, url: String) -> Vec<Concern> {
    // Folding a single concern would save no line.
    let mut lines = Vec::from_iter(all.take(if count == MAX_OF_A_KIND + 1 { count } else { MAX_OF_A_KIND }));
    let (count, tone) = (count.saturating_sub(lines.len()), lines.last().map_or(Tone::Soft, |last| last.tone));
    if count > 0 {
        let title = format!("{kind}: {} more", ui::count(count));
        lines.push(Concern { count, ..Concern::new(tone, title, "", ("See all", url)) });
    }
    lines
}

/// Renders the card, unless every call was forbidden.
pub(super) fn card(cx: &Context, findings: impl Iterator<Item = Finding>) -> Option<Html> {
    let allowed =
        Vec::from_iter(findings.filter(|found| !matches!(found, Err(error) if error.code == Code::Forbidden)));
    let failure = allowed.iter().find_map(|found| found.as_ref().err());
    let mut concerns = Vec::from_iter(allowed.iter().flatten().flatten());
    concerns.sort_by_key(|concern| concern.tone);
    let count: usize = concerns.iter().map(|concern| concern.count).sum();
    let card = html! {
        section.card.first.tall.attention {
            header { h2 { "Needs attention" @if count > 0 { " " span.pill.warn { (ui::count(count)) } } } }
            ul.list { @for concern in concerns { (concern) } }
            @if let Some(error) = failure { (ui::unavailable(error)) } @else if count == 0 { (all_clear(cx)) }
        }
    };
    (!allowed.is_empty()).then_some(card)
}

fn all_clear(cx: &Context) -> Html {
    if !cx.caller.has_quorum() {
        return ui::empty(Icon::Warn, "The quorum is lost", "This node knows of no other problem.", "");
    }
    ui::empty(Icon::Ok, "Nothing needs attention", "Refused users, full homes and stuck work appear here.", "")
}

impl ToHtml for Concern {
    fn append_html_to(&self, output: &mut maud::Output) {
        let icon = if self.tone == Tone::Soft { Icon::Clock } else { self.tone.icon() };
        output.push(html! {
            li {
                (ui::mark(self.tone, icon))
                div { (self.title) small { (self.detail) } }
                a.button.slim href=(self.button.1) { (self.button.0) }
            }
        });
    }
}
