//! The `/builds` page: the activity of this node's rebuilder.

use maud::{Markup, html};
use node::{attest, running::Running};
use report::output::{self, Line};

use crate::dashboard::{
    live::Activity,
    page::{self, Plain},
};

/// Renders the page.
pub(in crate::dashboard) fn builds(
    activity: &Activity,
    in_commands: &[Running],
    watches: bool,
) -> Markup {
    let now = attest::now();
    let ago =
        |time: u64| output::duration(std::time::Duration::from_secs(now.saturating_sub(time)));
    let events: Vec<_> = activity
        .events
        .iter()
        .map(|(time, line)| {
            let mut shown = Line::new(format!("{} ago: ", ago(*time)));
            shown.parts.extend(line.parts.iter().cloned());
            shown
        })
        .collect();
    html! {
        p.lead {
            @match activity.executions.len() + in_commands.len() {
                0 => "Nothing is running.",
                running => { "This machine is running " (output::count(running, "build")) "." },
            }
        }
        @if !watches {
            p { "This machine does not rebuild whatever others have built. To change that, start a node with " code { "assize node start --watch" } "." }
        }
        @if activity.waiting > 0 { p { "The queue has " (output::count(activity.waiting, "rebuild")) "." } }
        @for running in in_commands {
            section {
                h2 { (Plain(&running.name)) }
                p { (page::action(&running.action)) " for " (ago(running.began)) ", in process " (running.pid) }
            }
        }
        @for (action, execution) in &activity.executions {
            section {
                h2 { (Plain(execution.name.as_str())) }
                p { (page::action(&action.to_string())) " for " (output::duration(execution.begun.elapsed())) ": " (Plain(&execution.doing)) }
                @if !execution.log.is_empty() {
                    (page::log(&format!("Log of {}", execution.name), &execution.log, 25))
                }
            }
        }
        h2 { "Recent events" }
        @if events.is_empty() { p { "There are no events yet." } } @else { (page::lines(&events)) }
    }
}
