//! Stacked bar charts as SVG.

use maud::{Markup, html};

/// Maximum number of bars. If there are more, only the last ones are drawn.
pub(super) const BARS_MAX: usize = 24;

/// A bar with its label and the lengths of its parts.
pub(super) struct Bar {
    pub(super) name: String,
    pub(super) parts: Vec<u64>,
}

/// Renders a chart with a title, and a legend for the `parts`.
pub(super) fn bars(title: &str, parts: &[&str], bars: &[Bar]) -> Markup {
    let bars = &bars[bars.len().saturating_sub(BARS_MAX)..];
    let longest = bars.iter().map(|bar| bar.parts.iter().sum::<u64>()).max().unwrap_or(0).max(1);
    html! {
        figure {
            div.plot {
                @for bar in bars {
                    span { (bar.name) }
                    // Only the bar is stretched, so that its labels stay legible on a phone.
                    svg viewBox={ "0 0 " (longest) " 1" } preserveAspectRatio="none" aria-hidden="true" {
                        @for (kind, part) in bar.parts.iter().enumerate() {
                            rect class={ "k" (kind) } x=(bar.parts[..kind].iter().sum::<u64>()) width=(part) height="1" {}
                        }
                    }
                    span.number { (bar.parts.iter().sum::<u64>()) }
                }
            }
            figcaption { (title) }
            @if parts.len() > 1 {
                ul.legend {
                    @for (kind, part) in parts.iter().enumerate().filter(|(kind, _)| bars.iter().any(|bar| bar.parts[*kind] > 0)) {
                        li {
                            svg viewBox="0 0 10 10" aria-hidden="true" { rect class={ "k" (kind) } width="10" height="10" {} }
                            (part)
                        }
                    }
                }
            }
        }
    }
}
