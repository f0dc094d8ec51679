//! The icons, as inline SVG.

use maud::{Html, ToHtml, html};

/// An icon. Screen readers skip it unless it is [`Icon::labelled`].
#[derive(Clone, Copy)]
pub enum Icon {
    Overview,
    Users,
    Group,
    Folder,
    Sessions,
    Door,
    Clock,
    Bolt,
    Work,
    Nodes,
    Key,
    Box,
    Find,
    Ok,
    Warn,
    Bad,
    Up,
    Down,
    Plus,
    Edit,
    Pause,
    Ask,
    Dash,
    Open,
    File,
    Link,
    More,
}

impl ToHtml for Icon {
    fn append_html_to(&self, output: &mut maud::Output) {
        output.push(html! { svg.i viewBox="0 0 16 16" aria-hidden="true" { path d=(self.outline()) {} } });
    }
}

impl Icon {
    /// Renders an icon that stands for a word. `class` gives its colour.
    pub fn labelled(self, class: &str, label: &str) -> Html {
        html! { svg.i.(class) viewBox="0 0 16 16" role="img" aria-label=(label) { path d=(self.outline()) {} } }
    }

    fn outline(self) -> &'static str {
        match self {
            Icon::Overview => "M2.5 2.5h4.5v6H2.5zM9.5 2.5h4v3h-4zM9.5 8h4v5.5h-4zM2.5 11h4.5v2.5H2.5z",
            Icon::Users => {
                "M6 7.5a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5zM1.5 13.5a4.5 4 0 0 1 9 0M11 3a2.3 2.3 0 0 1 0 4.3\
                 M12.5 10a4 4 0 0 1 2 3.5"
            }
            Icon::Group => "M8 2 14 5 8 8 2 5zM2 8l6 3 6-3M2 11l6 3 6-3",
            Icon::Folder => "M2 3.5h4.3l1.4 2H14V13H2z",
            Icon::Sessions => "M5 13V3M2 6l3-3 3 3M11 3v10M8 10l3 3 3-3",
            Icon::Door => "M9.5 2.5h4v11h-4M2 8h7.5M7 5.5 9.5 8 7 10.5",
            Icon::Clock => "M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12zM8 4.8V8l2.2 1.4",
            Icon::Bolt => "M9 1.5 3.5 9H8l-1 5.5L12.5 7H8z",
            Icon::Work => "M2 4l1.3 1.3L5.5 3M8 4.3h6M2 11l1.3 1.3L5.5 10M8 11.3h6",
            Icon::Nodes => "M2.5 2.5h11v4.5h-11zM2.5 9h11v4.5h-11zM5 4.750h.01M5 11.250h.01",
            Icon::Key => "M5.5 13.5a3 3 0 1 0 0-6 3 3 0 0 0 0 6zM7.7 8.3 13.5 2.5M11 5l2 2",
            Icon::Box => "M2 3h12v3H2zM3 6v7.5h10V6M6.5 9h3",
            Icon::Find => "M7 11.5a4.5 4.5 0 1 0 0-9 4.5 4.5 0 0 0 0 9zM10.5 10.5 14 14",
            Icon::Ok => "M3.5 8.5l3 3 6-7",
            Icon::Warn => "M8 2.2 14.3 13H1.7zM8 6.5v3M8 11.3h.01",
            Icon::Bad => "M4.5 4.5l7 7M11.5 4.5l-7 7",
            Icon::Up => "M8 13V3M4 7l4-4 4 4",
            Icon::Down => "M8 3v10M4 9l4 4 4-4",
            Icon::Plus => "M8 3v10M3 8h10",
            Icon::Edit => "M2.5 13.5l.7-3L11 2.7 13.3 5l-7.8 7.8z",
            Icon::Pause => "M6 3.5v9M10 3.5v9",
            Icon::Ask => "M5.7 6a2.3 2.3 0 1 1 3.4 2C8.4 8.4 8 8.9 8 9.6M8 12.3h.01",
            Icon::Dash => "M4 8h8",
            Icon::Open => "M4.5 6.5 8 10l3.5-3.5",
            Icon::File => "M3.5 2h6l3 3v9h-9zM9.5 2v3h3",
            Icon::Link => "M6.5 9.5l3-3M7 4.5l1-1a3.2 3.2 0 0 1 4.5 4.5l-1 1M9 11.5l-1 1A3.2 3.2 0 0 1 3.5 8l1-1",
            Icon::More => "M3.5 8h.01M8 8h.01M12.5 8h.01",
        }
    }
}
