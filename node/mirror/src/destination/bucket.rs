//! A mirror in an S3 bucket. The credentials come only from the environment.

use std::{
    io,
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Duration,
};

use fetch::{FetchError, Reply, Web};
use protocol::{limits::EVIDENCE_BYTES_MAX, name::Name};
use rusty_s3::{Credentials, S3Action as _, UrlStyle};
use url::Url;

use super::{PushError, Storage, Tagged};
use crate::caching::{self, Audience};

/// Time for which a signed request is valid.
const SIGNATURE_LIFE: Duration = Duration::from_mins(15);

/// Maximum size of the explanation of a refusal, in bytes.
const REFUSAL_BYTES_MAX: u64 = 64 << 10;

/// The object on which conditional writes are tried.
const PROBE: &str = ".assize-probe";

pub(super) struct Bucket {
    bucket: rusty_s3::Bucket,
    prefix: String,
    credentials: Credentials,
    web: Web,
    audience: Audience,
    /// `true` once a key relies on conditions. Until then, a service without them is good enough.
    needs_conditions: AtomicBool,
}

impl Bucket {
    /// `path` is `BUCKET` or `BUCKET/PREFIX`.
    pub(super) fn new(
        path: &str,
        audience: Audience,
        config: &fetch::Config,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, PushError> {
        let optional = |name| {
            variable(name).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
        };
        let required = |name| optional(name).ok_or(PushError::Variable(name));
        let mut parts = path.split('/').filter(|part| !part.is_empty());
        let is_name = |name: &&str| {
            name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
        };
        let name = parts.next().filter(is_name).ok_or(PushError::Destination)?;
        let key = required("AWS_ACCESS_KEY_ID")?;
        let secret = required("AWS_SECRET_ACCESS_KEY")?;
        let credentials = match optional("AWS_SESSION_TOKEN") {
            Some(token) => Credentials::new_with_token(key, secret, token),
            None => Credentials::new(key, secret),
        };
        let region =
            optional("AWS_REGION").or(optional("AWS_DEFAULT_REGION")).unwrap_or("us-east-1".into());
        let endpoint = optional("AWS_ENDPOINT_URL_S3").or(optional("AWS_ENDPOINT_URL"));
        let endpoint = endpoint.unwrap_or_else(|| format!("https://s3.{region}.amazonaws.com"));
        let open = |url| rusty_s3::Bucket::new(url, UrlStyle::Path, name.to_owned(), region).ok();
        let bucket = Url::parse(&endpoint)
            .ok()
            .and_then(open)
            .ok_or(PushError::Variable("AWS_ENDPOINT_URL"))?;
        let web = Web::new(config, [bucket.base_url()]);
        Ok(Self {
            bucket,
            prefix: parts.flat_map(|part| [part, "/"]).collect(),
            credentials,
            web,
            audience,
            needs_conditions: false.into(),
        })
    }

    fn object(&self, path: &str) -> String {
        format!("{}{path}", self.prefix)
    }

    fn put(
        &self,
        path: &str,
        condition: Option<(&'static str, &str)>,
        content: &[u8],
    ) -> io::Result<Reply> {
        let mut headers = Vec::from_iter(condition);
        headers.push(("cache-control", caching::control(path, self.audience)));
        headers.extend(path.ends_with(".html").then_some(("content-type", "text/html")));
        let object = self.object(path);
        let mut request = self.bucket.put_object(Some(&self.credentials), &object);
        for (name, value) in &headers {
            request.headers_mut().insert(*name, *value);
        }
        let headers = headers.iter().map(|(name, value)| (*name, (*value).into())).collect();
        self.web
            .ask(&request.sign(SIGNATURE_LIFE), headers, Some(content))
            .map_err(io::Error::other)
    }
}

/// Returns `None` for one of these statuses. Any other refusal becomes an error with S3's code.
fn success_unless(statuses: &[u16], reply: Reply) -> io::Result<Option<Reply>> {
    let status = match reply.status() {
        200..300 => return Ok(Some(reply)),
        status if statuses.contains(&status) => return Ok(None),
        status => status,
    };
    let region = reply.header("x-amz-bucket-region").filter(|_| status <= 400).map(str::to_owned);
    let body = crate::read_limited(reply, REFUSAL_BYTES_MAX).unwrap_or_default();
    let body = String::from_utf8_lossy(&body);
    // The rest of the body can repeat the request with its token.
    let field = |tag| {
        let (_, rest) = body.split_once(tag)?;
        let (value, _) = rest.split_once('<')?;
        Some(value)
    };
    let word = |text: Option<&str>| Name::new(text?).ok();
    let mut text = format!("the bucket answers with status {status}");
    text.extend(word(field("<Code>")).map(|code| format!(", {code}")));
    text.extend(
        word(region.as_deref().or(field("<Region>")))
            .map(|region| format!("; it needs AWS_REGION={region}")),
    );
    if ["TimeTooSkewed", "has expired", "not valid yet"].iter().any(|phrase| body.contains(phrase))
    {
        text += "; the credentials are too old, or your clock is wrong";
    }
    Err(io::Error::other(text))
}

impl Storage for Bucket {
    fn exists(&self, path: &str) -> io::Result<bool> {
        let url = self
            .bucket
            .head_object(Some(&self.credentials), &self.object(path))
            .sign(SIGNATURE_LIFE);
        match self.web.head(&url) {
            Err(FetchError::Status { status: 404, .. }) => Ok(false),
            // Only the answer to a `GET` names the cause.
            Err(FetchError::Status { status: ..=403, .. }) => Ok(self.read(path)?.is_some()),
            reply => reply.map(|_| true).map_err(io::Error::other),
        }
    }

    fn read(&self, path: &str) -> io::Result<Option<Tagged>> {
        let url = self
            .bucket
            .get_object(Some(&self.credentials), &self.object(path))
            .sign(SIGNATURE_LIFE);
        let reply = self
            .web
            .ask(&url, vec![("cache-control", "no-cache".into())], None)
            .map_err(io::Error::other)?;
        let Some(reply) = success_unless(&[404], reply)? else { return Ok(None) };
        let tag = reply.tag().ok_or_else(|| io::Error::other("the response has no `ETag`"))?.into();
        Ok(Some(Tagged { content: crate::read_limited(reply, EVIDENCE_BYTES_MAX)?, tag }))
    }

    fn replace(&self, path: &str, old: Option<&str>, content: &[u8]) -> io::Result<bool> {
        let put = |condition| self.put(path, condition, content);
        let reply = put(Some(old.map_or(("if-none-match", "*"), |tag| ("if-match", tag))))?;
        let written = match (reply.status(), old) {
            // Ceph accepts a tag only without its quotes, which other services may call malformed.
            (412, Some(tag)) => {
                success_unless(&[400, 409, 412], put(Some(("if-match", tag.trim_matches('"'))))?)
            }
            (501, _) if !self.needs_conditions.load(SeqCst) => success_unless(&[], put(None)?),
            _ => success_unless(&[409, 412], reply),
        };
        Ok(written?.is_some())
    }

    fn is_conditional(&self) -> io::Result<bool> {
        self.replace(PROBE, None, b"probe")?;
        if self.replace(PROBE, Some(&format!("\"{:032}\"", 0)), b"probe")? {
            return Ok(false);
        }
        self.needs_conditions.store(true, SeqCst);
        // Another job may be writing the same object.
        for _ in 0..3 {
            if self.replace(PROBE, self.read(PROBE)?.map(|probe| probe.tag).as_deref(), b"probe")? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_endpoint_follows_the_region() {
        let variable = |name: &str| (!name.contains("ENDPOINT")).then(|| "eu-west-1\r\n".into());
        let storage =
            Bucket::new("club//a/", Audience::Public, &fetch::Config::default(), variable).unwrap();
        let url = storage.bucket.object_url(&storage.object("heads"));
        assert_eq!(url.as_str(), "https://s3.eu-west-1.amazonaws.com/club/a/heads");
    }
}
