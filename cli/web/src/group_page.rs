//! The page that a group's link opens. It is one file, so any host can serve it. Its script only adds
//! a search and buttons that copy.

use data_encoding::BASE64;
use maud::{DOCTYPE, Markup, PreEscaped, html};
use node::{
    attest,
    fetch::release,
    machine::{
        Match,
        votes::{
            packages::Status,
            summaries::{Row, Summary},
        },
    },
    mirror::{hosting::GENERATOR, invitation::Invitation},
    shell::quote,
};
use protocol::name::Name;
use report::{
    group,
    output::{self, Style, count},
    packages::mark,
    standings::{BuilderStanding, Standings},
};
use sha2::{Digest as _, Sha256};
use trust::{date::Day, group::Document, ledger::Voters, roster::SELF};

use crate::dashboard::page::{self, Plain};

const SCRIPT: &str = include_str!("group_page.js");

/// The state of a group, as the member that writes the page knows it.
pub struct GroupPage<'p> {
    pub document: &'p Document,
    pub link: &'p Invitation,
    /// The set's own descriptions, for the packages that have not been judged.
    pub packages: &'p [Match],
    pub rows: &'p [Row],
    pub voters: &'p Voters,
    pub standings: &'p Standings,
    /// The writer's name in the group.
    pub own: Option<&'p Name>,
}

pub fn render(state: &GroupPage<'_>) -> String {
    let GroupPage { document, link, rows: packages, .. } = *state;
    let policy = format!(
        "default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-{}'",
        BASE64.encode(&Sha256::digest(SCRIPT))
    );
    let terms = document.terms();
    let example = packages.first().map_or("NAME".into(), |row| quote(&row.listing.name));
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            meta charset="utf-8";
            meta name="generator" content=(GENERATOR);
            meta name="viewport" content="width=device-width, initial-scale=1";
            meta http-equiv="Content-Security-Policy" content=(policy);
            title { (terms.name) " · an Assize group" }
            style { (PreEscaped(themed!("group_page.css"))) }
            header { nav { strong { "Assize " small { "group" } } a href="#use" { "Use" } a href="#builders" { "Builders" } a href="#packages" { "Packages" } } }
            main {
                h1 { (terms.name) }
                p.lead {
                    "This group builds " (count(packages.len(), "package")) " from source, with " (count(document.members().len(), "builder"))
                    ". You get a program only if enough of them got the same bytes, and it runs in a sandbox."
                }
                (state.summary())
                h2 id="use" { "Use its packages" }
                ol {
                    li { (installation(&terms.assize)) }
                    li {
                        "Join the group. Assize shows who could deceive you, and asks first."
                        pre.command { "assize join " (quote(&link.to_string())) }
                        p.dim { "The host of this page can change it. If a member has sent you a link, use that one." }
                    }
                    li {
                        "Install a program, or pin it for a project."
                        pre.command { "assize install " (example) "\nassize use " (example) }
                    }
                }
                h2 id="builders" { "Who builds" }
                (state.members())
                ul {
                    @for rule in report::group::rules(document) { li.sentence { (rule.replace('`', "")) "." } }
                    li { "A change needs " (group::Admins::new(document)) "." }
                }
                h2 id="packages" { "Packages" }
                (state.packages())
                @if !terms.mirrors.is_empty() {
                    h2 { "Mirrors" }
                    ul { @for mirror in &terms.mirrors { li { code { (mirror) } } } }
                }
                p.dim { "This is version " (terms.number) " of the group. It is valid until " (Day::from_time(terms.expires)) "." }
            }
            script { (PreEscaped(SCRIPT)) }
        }
    };
    page.into_string()
}

impl GroupPage<'_> {
    fn summaries(&self) -> impl Iterator<Item = &Summary> {
        self.rows.iter().filter_map(|row| row.summary.as_ref())
    }

    fn summary(&self) -> Markup {
        let accepted = self
            .summaries()
            .filter(|summary| matches!(summary.status, Status::Accepted | Status::Dissent));
        let contested = self.summaries().filter(|summary| summary.status.is_contested()).count();
        let oldest = self
            .rows
            .iter()
            .filter(|row| !row.is_current)
            .filter_map(|row| row.summary.as_ref())
            .map(|summary| summary.judged)
            .min();
        html! {
            p {
                strong { (accepted.count()) " of " (count(self.rows.len(), "package")) " accepted" }
                @if contested > 0 { ", and " span.error { "builders disagree about " (contested) } }
                ". This is the view of " (self.own.map_or("the writer of this page", Name::as_str)) " on " (time(attest::now()))
                @if let Some(oldest) = oldest { ", with verdicts from " (time(oldest)) " or later" }
                ". Assize checks the votes itself."
            }
        }
    }

    fn members(&self) -> Markup {
        let row = |(name, member): (&Name, &trust::roster::Attester)| {
            let is_own = self.own == Some(name);
            let standing = self
                .standings
                .get(name)
                .map_or_else(|| BuilderStanding::default().line(), BuilderStanding::line);
            let as_of = self.voters.as_of(name).or(is_own.then(attest::now));
            html! {
                td { strong { (name) } @if let Some(operator) = &member.operator { span.dim { " run by " (operator) } } }
                td { (page::line(&standing)) }
                td { @match as_of { Some(as_of) => (time(as_of)), None => "none that counts" } }
                td { details { summary { "Key" } code.dim { (member.key) } } }
            }
        };
        let rows = Vec::from_iter(self.document.members().iter().map(row));
        page::table("Builders", &["Name", "Standing", "Last signature", "Key"], &rows)
    }

    /// Lists builders by their names in the group.
    fn names(&self, builders: &[Name]) -> String {
        let named = builders
            .iter()
            .filter_map(|name| if name.as_str() == SELF { self.own } else { Some(name) });
        let members = named.filter(|name| self.document.members().get(name).is_some());
        output::list(std::collections::BTreeSet::from_iter(members))
    }

    fn packages(&self) -> Markup {
        let row = |Row { listing, summary, .. }: &Row| {
            let (name, summary) = (listing.name.trim_matches('"'), summary.as_ref());
            let listed = self.packages.iter().find(|package| {
                package.name == name || package.aliases.iter().any(|alias| alias == name)
            });
            let (style, word) = match summary.map(|summary| summary.status) {
                Some(Status::BuiltHere | Status::Untrusted) => mark(Status::Pending),
                Some(status) => mark(status),
                None => (Style::Dim, "not judged"),
            };
            let version = summary.and_then(|summary| summary.version.as_deref());
            let version = version.or_else(|| listed?.version.as_ref().map(Name::as_str));
            let description = summary.and_then(|summary| summary.description.as_ref());
            let description = description.or(listed.map(|package| &package.description));
            html! {
                td { strong { (Plain(name)) } " " span.dim { (Plain(version.unwrap_or_default())) } }
                td {
                    (page::styled(style, word))
                    @if let Some(summary) = summary {
                        div.dim {
                            (self.names(&summary.builders))
                            @if !summary.dissenters.is_empty() { " ≠ " (self.names(&summary.dissenters)) }
                        }
                    }
                }
                td { @if let Some(description) = description { (Plain(description)) } }
            }
        };
        let rows = Vec::from_iter(self.rows.iter().map(row));
        html! {
            label hidden { "Search " input #search type="search"; }
            div #list { (page::table("Packages", &["Package", "Verdict", "Description"], &rows)) }
        }
    }
}

fn time(seconds: u64) -> Markup {
    html! { time datetime=(output::time(seconds)) { (Day::from_time(seconds)) " " (format!("{:02}:{:02} UTC", seconds / 3600 % 24, seconds / 60 % 60)) } }
}

fn installation(version: &Name) -> Markup {
    let address = release::address().filter(|address| address.starts_with("https://"));
    html! {
        @if let Some(address) = address {
            "Get Assize " (version) " for Linux or macOS, or else in PowerShell."
            pre.command { "curl -fsSL " (quote(&format!("{address}/install.sh"))) " | sh" }
            pre.command { "irm " (quote(&format!("{address}/install.ps1"))) " | iex" }
        } @else {
            "Get Assize " (version) ". Ask a member for the executable, which is one file, or compile it in a clone of its source with Rust 1.100 or later."
            pre.command { "cargo install --locked --debug --path cli" }
        }
    }
}
