//! Line charts, as SVG and as tables.
//!
//! All calculations use integers, so that a plot is byte-identical on every machine. The colours
//! adapt to the light or dark mode of the reader's system. In addition to its colour, each line has
//! its own marker.

use std::fmt::{self, Write};

/// Dimensions in pixels.
const WIDTH: u64 = 720;
const PANEL_HEIGHT: u64 = 250;
const LEFT: u64 = 76;
const RIGHT: u64 = 20;
const TOP: u64 = 44;
const SPACE_ABOVE: u64 = 30;
const SPACE_BELOW: u64 = 46;
const LEGEND_LINE_HEIGHT: u64 = 18;

/// Possible tick spacings, before scaling by a power of ten.
const TICK_STEPS: [u64; 3] = [1, 2, 5];

/// Maximum number of intervals between the ticks on the vertical axis.
const TICK_INTERVALS_MAX: u64 = 6;

/// The colours of the lines, in light and in dark mode.
const COLOURS: [(&str, &str); 6] = [
    ("#0b62c4", "#6cb0ff"),
    ("#b3460b", "#ff9d5c"),
    ("#1b7a3d", "#5fd08a"),
    ("#8a2a8c", "#dd8be0"),
    ("#7a6300", "#dcc14a"),
    ("#444c56", "#b6bec9"),
];

/// A plot that consists of several vertically stacked panels. Each panel has a legend.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plot {
    pub title: &'static str,
    /// The panels, from top to bottom.
    pub panels: Vec<Panel>,
}

/// A chart with one or more lines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Panel {
    /// The label of the vertical axis.
    pub y_label: &'static str,
    pub unit: Unit,
    /// The label of the horizontal axis.
    pub x_label: &'static str,
    /// The labels along the horizontal axis, from left to right.
    pub positions: Vec<String>,
    pub lines: Vec<Line>,
}

/// A line, with an optional value for each position on the horizontal axis.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    pub name: String,
    pub values: Vec<Option<u64>>,
}

/// The unit of the values in a panel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// Thousandths, displayed as percentages. The axis always ends at 100 %.
    Share,
    /// Milliseconds, displayed as seconds.
    Millis,
    /// Bytes, displayed as kB (1,000 bytes).
    Bytes,
    /// A number without a unit.
    Count,
}

impl Unit {
    /// Formats a value with its unit.
    fn format(self, value: u64) -> String {
        let tenths = |value: u64| match value % 10 {
            0 => (value / 10).to_string(),
            tenth => format!("{}.{tenth}", value / 10),
        };
        match self {
            Self::Share => format!("{} %", tenths(value)),
            Self::Millis => format!("{} s", tenths(value / 100)),
            Self::Bytes => format!("{} kB", tenths(value / 100)),
            Self::Count => value.to_string(),
        }
    }
}

impl Panel {
    /// Returns the maximum of the vertical axis, and the distance between its ticks.
    fn scale(&self) -> (u64, u64) {
        let maximum =
            self.lines.iter().flat_map(|line| &line.values).flatten().copied().max().unwrap_or(0);
        let maximum = if self.unit == Unit::Share { 1000 } else { maximum.max(1) };
        let powers = std::iter::successors(Some(1u64), |power| power.checked_mul(10));
        let mut steps = powers.flat_map(|power| TICK_STEPS.map(|step| step.saturating_mul(power)));
        let step =
            steps.find(|step| maximum.div_ceil(*step) <= TICK_INTERVALS_MAX).unwrap_or(u64::MAX);
        (maximum.div_ceil(step) * step, step)
    }

    fn height(&self) -> u64 {
        SPACE_ABOVE
            + LEGEND_LINE_HEIGHT * self.lines.len().div_ceil(2) as u64
            + PANEL_HEIGHT
            + SPACE_BELOW
    }

    /// Draws the panel. `top` is the vertical position of its upper edge.
    fn draw(&self, top: u64, svg: &mut String) -> fmt::Result {
        let up = top + SPACE_ABOVE + LEGEND_LINE_HEIGHT * self.lines.len().div_ceil(2) as u64;
        let (down, right) = (up + PANEL_HEIGHT, WIDTH - RIGHT);
        let (maximum, step) = self.scale();
        let x = |place: usize| {
            let last = self.positions.len().saturating_sub(1).max(1) as u64;
            LEFT + 24 + (right - LEFT - 48) * place as u64 / last
        };
        let y = |value: u64| {
            down - u64::try_from(u128::from(PANEL_HEIGHT) * u128::from(value) / u128::from(maximum))
                .unwrap_or(PANEL_HEIGHT)
        };
        writeln!(
            svg,
            r#"<text class="what" x="{LEFT}" y="{}">{}</text>"#,
            top + 14,
            escaped(self.y_label)
        )?;
        for (n, line) in self.lines.iter().enumerate() {
            let (x, y) = (
                LEFT + 8 + (n as u64 % 2) * 310,
                top + SPACE_ABOVE + LEGEND_LINE_HEIGHT * (n as u64 / 2),
            );
            mark(n, x, y, svg)?;
            writeln!(svg, r#"<text x="{}" y="{}">{}</text>"#, x + 12, y + 4, escaped(&line.name))?;
        }
        for value in (0..=maximum / step).map(|n| n * step) {
            let (y, label) = (y(value), self.unit.format(value));
            writeln!(svg, r#"<line class="grid" x1="{LEFT}" y1="{y}" x2="{right}" y2="{y}"/>"#)?;
            writeln!(svg, r#"<text class="end" x="{}" y="{}">{label}</text>"#, LEFT - 8, y + 4)?;
        }
        for (place, name) in self.positions.iter().enumerate() {
            writeln!(
                svg,
                r#"<text class="middle" x="{}" y="{}">{}</text>"#,
                x(place),
                down + 18,
                escaped(name)
            )?;
        }
        let middle = LEFT + (right - LEFT) / 2;
        writeln!(
            svg,
            r#"<text class="middle what" x="{middle}" y="{}">{}</text>"#,
            down + 38,
            escaped(self.x_label)
        )?;
        for (n, line) in self.lines.iter().enumerate() {
            let points = line.values.iter().enumerate();
            let points: Vec<(u64, u64)> =
                points.filter_map(|(place, value)| Some((x(place), y((*value)?)))).collect();
            let path: Vec<_> = points.iter().map(|(x, y)| format!("{x},{y}")).collect();
            writeln!(
                svg,
                r#"<polyline class="c{}" points="{}"/>"#,
                n % COLOURS.len(),
                path.join(" ")
            )?;
            points.iter().try_for_each(|(x, y)| mark(n, *x, *y, svg))?;
        }
        Ok(())
    }

    /// Writes a table with one row for each position.
    fn table(&self, out: &mut String) -> fmt::Result {
        writeln!(out, "{}", self.y_label)?;
        let mut rows = vec![vec![self.x_label.to_owned()]];
        rows[0].extend(self.lines.iter().map(|line| line.name.clone()));
        for (place, name) in self.positions.iter().enumerate() {
            let value_text = |line: &Line| {
                let value = line.values.get(place).copied().flatten();
                value.map_or("-".into(), |value| self.unit.format(value))
            };
            rows.push(
                [name.clone()].into_iter().chain(self.lines.iter().map(value_text)).collect(),
            );
        }
        let width =
            |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
        let widths: Vec<usize> = (0..=self.lines.len()).map(width).collect();
        for row in &rows {
            let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:>width$}"));
            writeln!(out, "{}", cells.collect::<Vec<_>>().join("  "))?;
        }
        Ok(())
    }
}

impl Plot {
    /// Returns the plot as an SVG file.
    pub fn svg(&self) -> String {
        let mut svg = String::new();
        self.draw(&mut svg).expect("writing to a string cannot fail");
        svg
    }

    fn draw(&self, svg: &mut String) -> fmt::Result {
        let height = TOP + self.panels.iter().map(Panel::height).sum::<u64>();
        writeln!(
            svg,
            r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}" role="img">"#
        )?;
        writeln!(svg, "<title>{}</title>\n<style>", escaped(self.title))?;
        style(svg, "#ffffff", "#1f2328", "#d5dae0", |(light, _)| light)?;
        writeln!(svg, "@media (prefers-color-scheme: dark) {{")?;
        style(svg, "#15181d", "#e2e6eb", "#3a414b", |(_, dark)| dark)?;
        writeln!(svg, "}}\n</style>")?;
        writeln!(svg, r#"<rect class="paper" width="{WIDTH}" height="{height}"/>"#)?;
        writeln!(svg, r#"<text class="title" x="16" y="26">{}</text>"#, escaped(self.title))?;
        let mut top = TOP;
        for panel in &self.panels {
            panel.draw(top, svg)?;
            top += panel.height();
        }
        writeln!(svg, "</svg>")
    }
}

/// Formats the panels as tables.
impl fmt::Display for Plot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = format!("{}\n", self.title);
        for panel in &self.panels {
            text.push('\n');
            panel.table(&mut text)?;
        }
        f.write_str(&text)
    }
}

fn style(
    svg: &mut String,
    paper: &str,
    ink: &str,
    grid: &str,
    select_colour: impl Fn((&'static str, &'static str)) -> &'static str,
) -> fmt::Result {
    writeln!(svg, ".paper {{ fill: {paper} }} .grid {{ stroke: {grid} }}")?;
    writeln!(
        svg,
        "text {{ fill: {ink}; font: 12px sans-serif }} .title {{ font: bold 15px sans-serif }}"
    )?;
    writeln!(
        svg,
        ".what {{ font: bold 12px sans-serif }} .middle {{ text-anchor: middle }} .end {{ text-anchor: end }}"
    )?;
    writeln!(svg, "polyline {{ fill: none; stroke-width: 2 }}")?;
    for (n, both) in COLOURS.into_iter().enumerate() {
        let colour = select_colour(both);
        writeln!(svg, ".c{n} {{ stroke: {colour} }} .m{n} {{ fill: {colour} }}")?;
    }
    Ok(())
}

/// Draws the marker of line number `line` at one point. Each line has a different marker.
fn mark(line: usize, x: u64, y: u64, svg: &mut String) -> fmt::Result {
    let (l, r, u, d) = (x - 4, x + 4, y - 4, y + 4);
    match line % COLOURS.len() {
        0 => writeln!(svg, r#"<circle class="m0" cx="{x}" cy="{y}" r="4"/>"#),
        1 => writeln!(svg, r#"<rect class="m1" x="{l}" y="{u}" width="8" height="8"/>"#),
        n => {
            let points = match n {
                2 => format!("{l},{d} {r},{d} {x},{u}"),
                3 => format!("{l},{y} {x},{u} {r},{y} {x},{d}"),
                4 => format!("{l},{u} {r},{u} {x},{d}"),
                _ => format!("{l},{} {r},{} {r},{} {l},{}", y - 2, y - 2, y + 2, y + 2),
            };
            writeln!(svg, r#"<polygon class="m{n}" points="{points}"/>"#)
        }
    }
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn panel(unit: Unit, values: &[u64]) -> Panel {
        let places = values.iter().map(u64::to_string).collect();
        let line =
            Line { name: "a < b".into(), values: values.iter().copied().map(Some).collect() };
        Panel { y_label: "seconds", unit, x_label: "nodes", positions: places, lines: vec![line] }
    }

    #[test]
    fn axis_includes_largest_value() {
        for (most, expected) in
            [(0, (1, 1)), (6, (6, 1)), (7, (8, 2)), (61, (80, 20)), (1234, (1500, 500))]
        {
            assert_eq!(panel(Unit::Count, &[1, most]).scale(), expected, "{most}");
        }
        assert_eq!(panel(Unit::Share, &[3]).scale(), (1000, 200));
    }

    #[test]
    fn table_and_svg_have_same_values() {
        let plot = Plot { title: "Time", panels: vec![panel(Unit::Millis, &[100, 2050])] };
        assert_eq!(plot.to_string(), "Time\n\nseconds\nnodes  a < b\n  100  0.1 s\n 2050    2 s\n");
        let svg = plot.svg();
        assert!(svg.contains("a &lt; b") && svg.contains("prefers-color-scheme: dark"));
        assert!(svg.starts_with("<svg ") && svg.ends_with("</svg>\n"));
        assert_eq!(svg.matches("<circle").count(), 3, "the legend, and two points");
    }
}
