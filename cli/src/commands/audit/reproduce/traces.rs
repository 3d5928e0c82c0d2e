//! Records the trace of an execution, and compares it with those from other machines.

use std::path::Path;

use node::{
    build::{self, Call},
    rebuild::{Rebuilder, Subject},
};
use protocol::{
    id::ActionId,
    trace::{Divergence, Event, Trace},
};
use report::{
    exit::{CliError, Code},
    file,
    output::{self, Style},
    rebuild::rebuild_error,
};
use serde_json::json;

use crate::context::Context;

/// Reads a trace from another machine.
pub(super) fn read_trace(path: &Path, action: &ActionId) -> Result<Trace, CliError> {
    let bytes = file::read(path, Trace::MAX_BYTES)?;
    let trace = Trace::from_bytes(&bytes).map_err(|error| {
        CliError::new(Code::Usage, format!("{}: {error}", path.display()))
            .hint("choose a file that `assize audit reproduce --record FILE` wrote")
    })?;
    if trace.action() != action {
        let text = format!("{} is a trace of {}, not of {action}", path.display(), trace.action());
        return Err(CliError::new(Code::Usage, text)
            .hint("use a trace of this action, or run the command with the action in the trace"));
    }
    Ok(trace)
}

/// Executes an action again to record a trace.
pub(super) struct Tracer<'a> {
    pub(super) context: &'a Context,
    pub(super) rebuilder: &'a Rebuilder,
    pub(super) subject: &'a Subject,
    pub(super) action: &'a ActionId,
}

/// The comparison of a local execution with a trace from another machine.
pub(super) struct Comparison<'a> {
    path: &'a Path,
    /// The number of steps and host calls in the local execution.
    marks: usize,
    /// The first difference, and the local host call at that point, if any.
    divergence: Option<(Divergence, Option<Call>)>,
}

impl Tracer<'_> {
    /// Records a trace, and the arguments of one call if requested.
    pub(super) fn trace(&self, call: Option<usize>) -> Result<(Trace, Option<Call>), CliError> {
        let traced =
            self.context.call().block_on(self.rebuilder.trace(self.subject, call, &|_| ()))?;
        traced.map_err(|error| rebuild_error(self.action, &error))
    }

    /// Compares `own`, the local trace, with a trace from another machine. Executes the
    /// action again to get the arguments of the first call that differs.
    pub(super) fn compare<'p>(
        &self,
        path: &'p Path,
        own: &Trace,
        other: &Trace,
    ) -> Result<Comparison<'p>, CliError> {
        let divergence = match own.first_difference(other) {
            Some(divergence) => {
                let shown =
                    matches!(divergence.own_event, Some(Event::Call(_))).then_some(divergence.mark);
                let call = match shown {
                    Some(_) => {
                        let (_, call) = self.trace(shown)?;
                        call
                    }
                    None => None,
                };
                Some((divergence, call))
            }
            None => None,
        };
        Ok(Comparison { path, marks: own.len(), divergence })
    }
}

impl Comparison<'_> {
    pub(super) fn to_json(&self) -> serde_json::Value {
        let divergence = self.divergence.as_ref().map(|(divergence, call)| {
            let event = |event: Option<Event>| match event {
                Some(Event::Step) => json!("step"),
                Some(Event::Call(function)) => json!(build::function_name(function)),
                None => json!(null),
            };
            json!({
                "step": divergence.step,
                "call": divergence.call,
                "here": event(divergence.own_event),
                "there": event(divergence.other_event),
                "shown": call,
            })
        });
        json!({ "file": self.path.display().to_string(), "marks": self.marks, "divergence": divergence })
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let file = output::plain(&self.path.display().to_string());
        let Some((divergence, call)) = &self.divergence else {
            return vec![format!(
                "{} {file}: the same {} steps and calls",
                Style::Good.paint("✔"),
                self.marks
            )];
        };
        let Divergence { step, call: nth, own_event, other_event, .. } = *divergence;
        let mut lines = vec![
            format!("{} {file}: differs at call {nth} of step {step}", Style::Error.paint("✘")),
            format!(
                "    here:  {}",
                call.as_ref().map_or_else(|| describe_event(own_event), describe_call)
            ),
        ];
        for region in call.iter().flat_map(|call| &call.regions) {
            let more = if region.start.len() < region.len { "…" } else { "" };
            lines.push(format!("        {} bytes: {}{more}", region.len, region.start));
        }
        let same = own_event == other_event;
        let other_text = if same {
            "the same function, with other arguments or data".into()
        } else {
            describe_event(other_event)
        };
        lines.push(format!("    there: {other_text}"));
        lines
    }
}

fn describe_event(event: Option<Event>) -> String {
    match event {
        Some(Event::Step) => "the start of the next step".into(),
        Some(Event::Call(function)) => build::function_name(function).unwrap_or("?").into(),
        None => "the end of the execution".into(),
    }
}

/// Formats a call with its arguments and its error code.
fn describe_call(call: &Call) -> String {
    let arguments: Vec<_> = call.arguments.iter().map(u64::to_string).collect();
    let errno = if call.errno == 0 { String::new() } else { format!(" = errno {}", call.errno) };
    format!("{}({}){errno}", call.function, arguments.join(", "))
}
