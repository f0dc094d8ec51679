//! Says how far an answer reaches and what it may lack, so that an empty one is not mistaken for proof.

use flotilla_api::service::activity::events::MissingEvents;
use maud::{Html, ToHtml, html};

use crate::context::Context;
use crate::ui::{self, Icon};

pub struct Coverage {
    /// The time back to which was searched. It is 0 for the first event, and `None` if it is not known.
    reach: Option<u64>,
    /// Whether older events may match too.
    is_cut: bool,
    /// Whether newer events are on an earlier page.
    pub is_continued: bool,
    pub missing: Vec<MissingEvents>,
    pub warnings: Vec<Html>,
}

impl Coverage {
    pub fn new(cx: &Context, from_time: u64) -> Coverage {
        let lag = (!cx.caller.has_quorum()).then(|| "Without a quorum, the newest events may be missing.".to_html());
        let warnings = Vec::from_iter(lag);
        Coverage { reach: Some(from_time), is_cut: false, is_continued: false, missing: Vec::new(), warnings }
    }

    /// Records that the list ends at this time, before the search's range does.
    pub fn cut_at(&mut self, time: Option<u64>) {
        (self.reach, self.is_cut) = (time, true);
    }

    pub fn includes(&self, time: u64) -> bool {
        self.reach.is_none_or(|reach| time >= reach)
    }

    /// Renders an empty result. It gets the title `proven` only if nothing can be missing.
    pub fn nothing_found(&self, proven: &str) -> Html {
        if self.is_cut {
            ui::empty(Icon::Clock, "Nothing found so far", "The search has not finished.", "")
        } else if !self.missing.is_empty() || !self.warnings.is_empty() {
            ui::empty(Icon::Warn, "Nothing found, but events may be missing", "It may still have happened.", "")
        } else {
            ui::empty(Icon::Find, if self.is_continued { "Nothing older was found" } else { proven }, "", "")
        }
    }

    pub fn footer(&self, buttons: impl ToHtml) -> Html {
        let gaps = self.missing.iter().filter(|gap| gap.first > 1).map(describe);
        html! {
            footer.small.coverage {
                div {
                    @for warning in gaps.chain(self.warnings.iter().cloned()) { p.warn { (Icon::Warn) " " (warning) } }
                    p { (self.describe_reach()) }
                }
                (buttons)
            }
        }
    }

    fn describe_reach(&self) -> Html {
        let expired = self.missing.iter().find(|gap| gap.first == 1);
        html! {
            @match self.reach {
                None => "Older events have not been searched yet.",
                Some(time) if self.is_cut => { "This list reaches back to " (ui::time(time)) ". More may match." },
                Some(_) if expired.is_some() => {},
                Some(0) => "This reaches back to the cluster's first event.",
                Some(time) => { "This reaches back to " (ui::time(time)) "." },
            }
            @if let Some(gap) = expired {
                " The history reaches back to " (ui::time(gap.until_time))
                ". Older events have expired, or are on a node that does not answer."
            }
        }
    }
}

fn describe(gap: &MissingEvents) -> Html {
    html! {
        "Events from " (ui::time(gap.from_time)) " to " (ui::time(gap.until_time))
        @if gap.is_lost_period() { " were lost in a restore or recovery." }
        @else { " are missing: no reachable node has them." }
    }
}
