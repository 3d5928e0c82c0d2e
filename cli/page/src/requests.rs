//! The requests of the scripts. Each is a JSON object with the field `op`, followed by bytes.

use std::str::FromStr;

use protocol::{
    action::Action,
    execution_proof::TranscriptHash,
    id::{ActionId, DerivationId, NarHash},
    key::{AttesterKey, SigningKey},
    name::Name,
    output::{Output, Outputs},
    site::GraphFile,
    statement::Platform,
    trace::Trace,
};
use serde_json::{Value, json};
use trust::ledger::Execution;

use crate::{
    Result, archives, describe,
    feeds::{self, Problem},
    host::{self, Channel},
    runner::Runner,
    site::Site,
};

#[derive(Default)]
pub(crate) struct Page {
    site: Site,
    runner: Runner,
}

struct Request(Value);

impl Request {
    fn text(&self, field: &str) -> &str {
        self.0[field].as_str().unwrap_or_default()
    }

    fn parse<T: FromStr<Err: std::error::Error + 'static>>(&self, field: &str) -> Result<T> {
        Ok(self.text(field).parse()?)
    }

    fn list(&self, field: &str) -> impl Iterator<Item = &str> {
        self.0[field].as_array().into_iter().flatten().filter_map(Value::as_str)
    }

    fn outputs(&self) -> Result<Outputs> {
        let mut outputs = Outputs::new();
        for (name, output) in self.0["outputs"].as_object().into_iter().flatten() {
            let nar = output["nar"].as_str().unwrap_or_default().parse()?;
            outputs
                .insert(name.parse()?, Output { nar, size: output["size"].as_u64().unwrap_or(0) });
        }
        Ok(outputs)
    }

    fn secret(&self, field: &str) -> Result<[u8; 32]> {
        Ok(blake3::Hash::from_hex(self.text(field))?.into())
    }
}

fn now() -> u64 {
    (host::now() / 1e3) as u64
}

/// Sends bytes to the script, and returns the empty answer that goes with them.
fn send_bytes(bytes: &[u8]) -> Value {
    host::post(Channel::Bytes, bytes);
    Value::Null
}

impl Page {
    pub(crate) fn answer(&mut self) {
        let request = serde_json::from_slice(&host::receive()).unwrap_or_default();
        let answer = match self.perform(Request(request), host::receive()) {
            Ok(value) => json!({ "value": value }),
            Err(error) => json!({ "error": describe(&*error) }),
        };
        host::post(Channel::Answer, answer.to_string().as_bytes());
    }

    fn perform(&mut self, mut request: Request, given: Vec<u8>) -> Result<Value> {
        let operation = request.0["op"].take();
        self.perform_on_site(operation.as_str().unwrap_or_default(), &request, given)
    }

    /// Performs a request about feeds and verdicts. Passes any other request to the runner.
    fn perform_on_site(
        &mut self,
        operation: &str,
        request: &Request,
        given: Vec<u8>,
    ) -> Result<Value> {
        let site = &mut self.site;
        Ok(match operation {
            "graph" => {
                site.graph = GraphFile::new(given)?;
                Value::Null
            }
            "keys" => json!(site.keys(request.text("roster"), now())?),
            "addFeed" => {
                site.feeds.add(request.text("source"), request.parse("key")?, &given);
                Value::Null
            }
            "feed" => send_bytes(&site.feeds.export(&request.parse("key")?)),
            "problems" => {
                let to_json = |Problem { source, key, text }| json!({ "source": source, "key": key, "text": text });
                site.feeds.problems().into_iter().map(to_json).collect()
            }
            "trust" => site.trust(
                request.text("roster"),
                &request.0["policy"],
                request.0["isAdopted"] == true,
                now(),
            )?,
            "judge" => {
                site.judge(&request.list("roots").map(str::parse).collect::<Result<Vec<_>, _>>()?)?
            }
            "plan" => site.plan(request.parse("root")?)?,
            "action" => {
                let nar = |value: &Value| value.as_str()?.parse().ok();
                let known = |id: &DerivationId, name: &Name| {
                    nar(&request.0["known"][id.to_string()][name.as_str()]["nar"])
                };
                let edited = |source: &NarHash| nar(&request.0["edits"][source.to_string()]);
                let (action, about) = site.action(&request.parse("derivation")?, known, edited)?;
                send_bytes(&action.to_bytes());
                about
            }
            "record" => {
                let platform = Platform {
                    engine: request.parse("engine")?,
                    arch: "unknown".parse()?,
                    os: "browser".parse()?,
                };
                let own = Execution {
                    outputs: request.outputs()?,
                    platform,
                    transcript: Some(TranscriptHash::from_bytes(request.secret("transcript")?)),
                };
                site.own.insert(request.parse("action")?, own);
                Value::Null
            }
            "compare" => site.compare(&request.parse::<ActionId>("action")?)?,
            "sign" => {
                let key = SigningKey::from_bytes(&request.secret("secret")?);
                let attester = AttesterKey::from_signing_key(&key);
                send_bytes(&feeds::append(&given, &key, now(), site.attestations(&attester))?);
                json!(attester)
            }
            _ => self.perform_on_runner(operation, request, given)?,
        })
    }

    /// Performs a request about archives and executions.
    fn perform_on_runner(
        &mut self,
        operation: &str,
        request: &Request,
        given: Vec<u8>,
    ) -> Result<Value> {
        let runner = &mut self.runner;
        Ok(match operation {
            "prepare" => {
                let needed = request.list("nars").map(str::parse).collect::<Result<_, _>>()?;
                json!(runner.archives.prepare(needed))
            }
            "addArchive" => json!(runner.archives.add(given, Some(request.parse("nar")?))?),
            "archive" => send_bytes(runner.archives.get(&request.parse("nar")?)?.bytes()),
            "files" => {
                let archive = runner.archives.get(&request.parse("nar")?)?;
                archives::files(&*archive)
                    .map(|(path, content)| json!({ "path": path, "size": content.len() }))
                    .collect()
            }
            "file" => {
                let archive = runner.archives.get(&request.parse("nar")?)?;
                let found =
                    archive.index().lookup(request.text("path").as_bytes(), archive.bytes());
                let content = found.and_then(|id| archive.index().content(id, archive.bytes()));
                send_bytes(content.ok_or("the file does not exist")?)
            }
            "replace" => {
                let archive = runner.archives.get(&request.parse("nar")?)?;
                let changed = archives::replace(&*archive, request.text("path"), &given)?;
                json!(runner.archives.add(changed, None)?)
            }
            "execute" => {
                let (outputs, transcript) = runner
                    .execute(&Action::from_bytes(&given)?, request.parse("candidate").ok())?;
                let transcript = blake3::Hash::from(*transcript.as_bytes()).to_hex();
                json!({ "outputs": outputs, "transcript": transcript.as_str() })
            }
            "trace" => send_bytes(&runner.trace.as_ref().ok_or("nothing was built")?.to_bytes()),
            "firstDifference" => json!(runner.first_difference(&Trace::from_bytes(&given)?)?),
            "drop" => {
                runner.dropped.push((request.text("name").into(), given));
                Value::Null
            }
            "run" => {
                let args = request.list("args").map(Into::into).collect();
                let (outputs, failure) = runner.run(
                    request.parse("nar")?,
                    request.text("program"),
                    args,
                    request.secret("seed")?,
                )?;
                json!({ "outputs": outputs, "failure": failure })
            }
            other => return Err(format!("unknown request `{other}`").into()),
        })
    }
}
