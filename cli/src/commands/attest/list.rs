//! `assize attest list`: lists the known feeds, or the statements of one attester.

use node::attest;
use protocol::{key::AttesterKey, statement::Body};
use report::{
    exit::CliError,
    output, standings,
    statements::{describe, describe_invalidation, to_json},
};
use serde_json::json;
use trust::{date::Day, key_status::KeyStatus, roster::SELF};

use crate::context::Context;

/// Maximum number of successors to follow when checking whether a key belongs to this machine.
const SUCCESSIONS_MAX: usize = 64;

/// List all known feeds, or the statements of one builder
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize attest list self", "assize attest list self --from 1"))]
pub(crate) struct List {
    /// Builder: a name from `assize trust list`, `self`, or a key
    #[arg(value_name = "NAME|key:…")]
    attester: Option<String>,
    /// First entry to list
    #[arg(long, default_value_t = 0, value_name = "SEQ")]
    from: u64,
}

impl List {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        match &self.attester {
            None => list_feeds(context),
            Some(attester) => list_statements(context, attester, self.from),
        }
    }
}

fn list_feeds(context: &Context) -> Result<(), CliError> {
    let store = context.machine.store()?;
    let roster = context.call().attesters()?;
    let own = context.machine.keys().attester()?;
    let attesters = store.attesters()?;
    let statuses = attest::key_statuses(&store, attesters.iter().copied())?;
    let successor = |key: &AttesterKey| statuses.get(key).and_then(KeyStatus::successor);
    let mut data = Vec::new();
    for key in attesters {
        let statements = store.head(&key)?.len();
        let invalidation = statuses.get(&key).and_then(KeyStatus::key_invalidation);
        // Limit the number of steps, because keys can name each other as successors.
        let mut successors = std::iter::successors(Some(key), successor).take(SUCCESSIONS_MAX);
        let name = match roster.name_of(&key) {
            _ if own == Some(key) => SELF.to_owned(),
            Some(name) => name.to_string(),
            None if own.is_some_and(|own| successors.any(|key| key == own)) => {
                format!("{SELF} (old key)")
            }
            None => "unknown key".to_owned(),
        };
        if context.json {
            data.push(json!({
                "key": key, "name": name, "statements": statements, "invalidatedBy": invalidation,
            }));
            continue;
        }
        let reason = invalidation
            .map_or_else(String::new, |cause| format!("  {}", describe_invalidation(cause)));
        let statements = output::count(statements, "statement");
        output::say(&format!("{key}  {name}{reason}  {statements}"))?;
    }
    if context.json {
        output::json("feeds", &data)?;
    }
    Ok(())
}

fn list_statements(context: &Context, attester: &str, from: u64) -> Result<(), CliError> {
    let key = context.call().find_attester(attester)?;
    let store = context.machine.store()?;
    let status = attest::key_status(&store, &key)?;
    let standings = standings::read(&context.call()).unwrap_or_default();
    if let Some((name, standing)) = standings.get_key_value(attester) {
        standing
            .doubt()
            .into_iter()
            .for_each(|doubt| context.tell(&standings::named(name, doubt).paint()));
    }
    for signed in store.statements(&key, from) {
        let signed = signed?;
        let seq = signed.statement().seq;
        let invalidation = status.invalidation(seq);
        if context.json {
            // Print one object per line, because a feed can be long.
            let mut data = to_json(&signed);
            data["invalidatedBy"] = json!(invalidation);
            output::json("statement", &data)?;
            continue;
        }
        let reason = invalidation
            .map_or_else(String::new, |cause| format!("  ({})", describe_invalidation(cause)));
        let built = match &signed.statement().body {
            Body::Built(built) => store.realisation(&built.action)?,
            _ => None,
        };
        let package = built.map_or_else(String::new, |built| format!("{}  ", built.name));
        let day = Day::from_time(signed.statement().time);
        output::say(&format!("{seq:>6}  {day}  {package}{}{reason}", describe(&signed)))?;
    }
    Ok(())
}
