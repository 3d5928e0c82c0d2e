//! The page that a group's link opens. It is one file without scripts, so any host can serve it.

use maud::{DOCTYPE, Markup, PreEscaped, html};
use node::{
    fetch::internal::release,
    machine::Match,
    mirror::internal::{Invitation, hosting::GENERATOR},
    shell::quote,
};
use report::{group, output::count};
use trust::{date::Day, group::Document};

pub fn render(document: &Document, link: &Invitation, packages: &[Match]) -> String {
    let terms = document.terms();
    let example = packages.first().map_or("NAME".into(), |package| quote(&package.name));
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            meta charset="utf-8";
            meta name="generator" content=(GENERATOR);
            meta name="viewport" content="width=device-width, initial-scale=1";
            meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'";
            title { (terms.name) " · an Assize group" }
            style { (PreEscaped(themed!("group_page.css"))) }
            header { nav { strong { "Assize " small { "group" } } a href="#builders" { "Builders" } a href="#packages" { "Packages" } } }
            main {
                h1 { (terms.name) }
                p.lead {
                    "This group builds " (count(packages.len(), "package")) " from source, with " (count(document.members().len(), "builder"))
                    ". You get a program only if enough of them got the same bytes, and it runs in a sandbox."
                }
                h2 { "Use its packages" }
                ol {
                    li { (installation()) }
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
                dl.card {
                    @for (name, member) in document.members().iter() {
                        dt { (name) @if let Some(operator) = &member.operator { span.dim { " run by " (operator) } } }
                        dd { code.dim { (member.key) } }
                    }
                }
                ul {
                    @for rule in report::internal::group_rules(document) { li.sentence { (rule.replace('`', "")) "." } }
                    li { "A change needs " (group::Admins::new(document)) "." }
                }
                h2 id="packages" { "Packages" }
                dl.card {
                    @for package in packages {
                        dt { (package.name) @if let Some(version) = &package.version { span.dim { " " (version) } } }
                        dd { (package.description) }
                    }
                }
                p.dim { "This is version " (terms.number) " of the group. It is valid until " (Day::from_time(terms.expires)) "." }
            }
        }
    };
    page.into_string()
}

fn installation() -> Markup {
    html! {
        @if let Some(address) = release::PUBLIC.filter(|address| !address.is_empty()) {
            "Get Assize for Linux or macOS, or else in PowerShell."
            pre.command { "curl -fsSL " (address) "/install.sh | sh" }
            pre.command { "irm " (address) "/install.ps1 | iex" }
        } @else {
            "Get Assize: ask a member for the executable, or compile it in a clone of its source."
            pre.command { "cargo install --locked --debug --path cli" }
        }
    }
}
