//! Draws sparklines and the traffic chart as inline SVG.

use flotilla_api::human::size;
use flotilla_api::service::nodes::monitor::Rates;
use maud::{Html, html};

const WIDTH: u64 = 900;
const HEIGHT: u64 = 300;

/// Draws evenly spaced values without axes. `class` gives the colour. Fewer than two values draw nothing.
pub fn spark(class: &str, values: &[u64]) -> Html {
    let top = values.iter().max().map_or(0, |max| max.saturating_add(max.div_ceil(4)));
    let last = values.len().saturating_sub(1) as u64;
    let points = (0..).zip(values).map(|(index, value)| (scale(index, last, WIDTH), scale(*value, top, HEIGHT)));
    html! {
        @if last > 0 {
            svg.spark.(class) viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } preserveAspectRatio="none" aria-hidden="true" {
                (line(&Vec::from_iter(points)))
            }
        }
    }
}

/// Draws rates over time. The points are oldest first, with times in ms since 1970, and the last one is the present.
///
/// The time axis begins at the first point, so that a young cluster fills the chart too.
pub fn traffic(points: &[(u64, Rates)]) -> Html {
    let (Some(&(first, _)), Some(&(now, current))) = (points.first(), points.last()) else { return html! {} };
    let known_ms = now.saturating_sub(first);
    let peak = |of: fn(Rates) -> u64| points.iter().map(|(_, rates)| of(*rates)).max().unwrap_or_default();
    let peaks = Rates { upload: peak(|rates| rates.upload), download: peak(|rates| rates.download) };
    let (step, unit) = grid_step(peaks.upload.max(peaks.download));
    let series = |of: fn(Rates) -> u64| {
        let x = |at| WIDTH - scale(now.saturating_sub(at), known_ms, WIDTH);
        let y = |rates| scale(of(rates), unit.saturating_mul(3 * step), HEIGHT);
        line(&Vec::from_iter(points.iter().map(|&(at, rates)| (x(at), y(rates)))))
    };
    html! {
        div.chart.pad {
            div.y.small aria-hidden="true" {
                span { (3 * step) " " (super::size_parts(unit).1) "/s" }
                span { (2 * step) } span { (step) } span { "0" }
            }
            div {
                svg viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } preserveAspectRatio="none" role="img"
                    aria-label=(description(current, peaks, known_ms)) {
                    path.grid d={ @for third in 0..=3 { "M0 " (HEIGHT * third / 3) "H" (WIDTH) } } {}
                    g.up { (series(|rates| rates.upload)) }
                    g.down { (series(|rates| rates.download)) }
                }
            }
            (time_axis(now, known_ms))
        }
    }
}

fn time_axis(now: u64, width_ms: u64) -> Html {
    html! {
        div.x.small aria-hidden="true" {
            @for age in [width_ms, width_ms * 2 / 3, width_ms / 3] {
                span.wide[age < width_ms] {
                    @if width_ms < 180_000 { (super::duration(age)) " ago" }
                    @else { (super::clock(now.saturating_sub(age))) }
                }
            }
            span { "now" }
        }
    }
}

fn description(current: Rates, peaks: Rates, known_ms: u64) -> String {
    let [up, down, top_up, top_down] =
        [current.upload, current.download, peaks.upload, peaks.download].map(size::display);
    let time = super::duration(known_ms);
    format!("Uploads are at {up}/s and downloads at {down}/s. Their peaks in {time} were {top_up}/s and {top_down}/s.")
}

/// Returns a round distance between grid lines, three of which hold `peak`, and its unit in bytes.
fn grid_step(peak: u64) -> (u64, u64) {
    let steps = (1..=6).flat_map(|power| [1, 2, 3, 5, 10, 20, 30, 50, 100, 200, 300, 500].map(|step| (step, power)));
    let mut steps = steps.map(|(step, power)| (step, 1_024_u64.pow(power)));
    steps.find(|(step, unit)| unit.saturating_mul(3 * step) >= peak).expect("the largest step holds any number")
}

/// Maps `0..=whole` to `0..=length`.
fn scale(part: u64, whole: u64, length: u64) -> u64 {
    (u128::from(part.min(whole)) * u128::from(length) / u128::from(whole.max(1))) as u64
}

/// Draws a line and the area below it. A point's height counts from the bottom.
fn line(points: &[(u64, u64)]) -> Html {
    let (Some((left, _)), Some((right, _))) = (points.first(), points.last()) else { return html! {} };
    let path = Vec::from_iter(points.iter().map(|(x, height)| format!("{x},{}", HEIGHT - height))).join(" ");
    html! {
        polygon.area points=(format!("{left},{HEIGHT} {path} {right},{HEIGHT}")) {}
        polyline.stroke points=(path) {}
    }
}
