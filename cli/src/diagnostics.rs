//! Shows the `tracing` events of Assize and libp2p that the variable `ASSIZE_LOG` selects.
//!
//! People paste these lines into bug reports. An event must therefore name its fields one by one,
//! and never contain a link, a login or a group's document. URLs are hidden here, because the error of
//! any download can quote one.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use protocol::plain::escape_line;
use report::{
    exit::{CliError, Code},
    network::Log,
    output,
};
use serde_json::json;
use tracing::{Event, Subscriber};
use tracing_subscriber::{
    Layer,
    filter::{Targets, filter_fn},
    fmt::{
        FormatFields as _,
        format::{DefaultFields, Writer},
    },
    layer::{Context, SubscriberExt as _},
    util::SubscriberInitExt as _,
};

const VARIABLE: &str = "ASSIZE_LOG";

/// The crates whose events can be shown, where `libp2p` also stands for `libp2p_swarm` and the like.
/// Other libraries stay silent, because an HTTP client or server may log a header with a token.
const PARTS: [&str; 6] = ["cli", "libp2p", "mirror", "net", "node", "sync"];

static NODE_LOG: OnceLock<Arc<Mutex<Log>>> = OnceLock::new();

/// Turns the diagnostics on if the variable is set.
pub(crate) fn start(json: bool) -> Result<(), CliError> {
    let value = std::env::var_os(VARIABLE).unwrap_or_default();
    let value = value.to_string_lossy();
    if value.trim().is_empty() {
        return Ok(());
    }

    let chosen = parse(&value).map_err(|reason| {
        CliError::new(Code::Usage, format!("invalid `{VARIABLE}`: {reason}")).hint(format!(
            "use a level such as `debug`, or a list such as `debug,libp2p=off`; the parts are {}",
            PARTS.join(", ")
        ))
    })?;
    tracing_subscriber::registry()
        .with(Printer { json })
        .with(filter_fn(|metadata| metadata.is_event() && is_part(metadata.target())))
        .with(chosen)
        .try_init()
        .map_err(|error| CliError::from_error(Code::Failed, &error))
}

/// Sends further diagnostics to a node's log, which limits the size of its file.
pub(crate) fn redirect(log: &Arc<Mutex<Log>>) {
    NODE_LOG.get_or_init(|| log.clone());
}

fn parse(value: &str) -> Result<Targets, String> {
    let list = value.replace(char::is_whitespace, "");
    let chosen = list.trim_matches(',').parse::<Targets>().map_err(|error| error.to_string())?;

    // A misspelt level is parsed as the name of a crate, and would silently show nothing.
    if let Some((unknown, _)) = chosen.iter().find(|(target, _)| !is_part(target)) {
        return Err(format!("`{unknown}` is neither a level nor a part"));
    }

    // The group's client is a part of the node, unless it has a level of its own.
    let level_of = |part: &str| chosen.iter().find(|(target, _)| *target == part);
    match (level_of("node"), level_of("sync")) {
        (Some((_, level)), None) => Ok(chosen.with_target("sync", level)),
        _ => Ok(chosen),
    }
}

fn is_part(target: &str) -> bool {
    target.split([':', '_']).next().is_some_and(|name| PARTS.contains(&name))
}

fn without_urls(text: &str) -> String {
    let words = text.split(' ').map(|word| if word.contains("://") { "<url>" } else { word });
    Vec::from_iter(words).join(" ")
}

struct Printer {
    json: bool,
}

impl<S: Subscriber> Layer<S> for Printer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let level = event.metadata().level().as_str().to_lowercase();
        let target = event.metadata().target();
        let mut fields = String::new();
        let _ = DefaultFields::new().format_fields(Writer::new(&mut fields), event);

        // A field can come from a peer, who must not be able to forge a line.
        let message = escape_line(&without_urls(&fields));
        let line = if self.json {
            let data = json!({ "level": level, "target": target, "message": message });
            output::envelope("diagnostic", &data).to_string()
        } else {
            format!("{level} {target}: {message}")
        };

        match NODE_LOG.get() {
            Some(log) => log.lock().unwrap_or_else(PoisonError::into_inner).write_line(&line),
            None => output::print_error(&line),
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn failed_download_is_logged_without_its_url() {
        let error = "https://example.org/secret returned status 404";
        assert_eq!(super::without_urls(error), "<url> returned status 404");
    }
}
