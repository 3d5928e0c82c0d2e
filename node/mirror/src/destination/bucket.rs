//! A mirror in an S3 bucket. The credentials come only from the environment.

use std::{io, time::Duration};

use fetch::{FetchError, Reply, Web};
use protocol::limits::EVIDENCE_BYTES_MAX;
use rusty_s3::{Credentials, S3Action as _, UrlStyle};
use url::Url;

use super::{PushError, Storage};

/// Time for which a signed request is valid.
const SIGNATURE_LIFE: Duration = Duration::from_mins(15);

/// The object on which conditional writes are tried.
const PROBE: &str = ".assize-probe";

pub(super) struct Bucket {
    bucket: rusty_s3::Bucket,
    prefix: String,
    credentials: Credentials,
    web: Web,
}

impl Bucket {
    /// `path` is `BUCKET` or `BUCKET/PREFIX`.
    pub(super) fn new(
        path: &str,
        config: &fetch::Config,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, PushError> {
        let optional =
            |name| variable(name).map(|it| it.trim().to_owned()).filter(|it| !it.is_empty());
        let required = |name| optional(name).ok_or(PushError::Variable(name));
        let mut parts = path.split('/').filter(|part| !part.is_empty());
        let is_name =
            |name: &&str| name.bytes().all(|it| it.is_ascii_alphanumeric() || b"-._".contains(&it));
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
        Ok(Self { bucket, prefix: parts.flat_map(|part| [part, "/"]).collect(), credentials, web })
    }

    fn object(&self, path: &str) -> String {
        format!("{}{path}", self.prefix)
    }
}

/// Returns `None` if the request has failed with one of these statuses.
fn unless(statuses: &[u16], reply: Result<Reply, FetchError>) -> io::Result<Option<Reply>> {
    match reply {
        Err(FetchError::Status { status, .. }) if statuses.contains(&status) => Ok(None),
        reply => reply.map(Some).map_err(io::Error::other),
    }
}

impl Storage for Bucket {
    fn exists(&self, path: &str) -> io::Result<bool> {
        let url = self
            .bucket
            .head_object(Some(&self.credentials), &self.object(path))
            .sign(SIGNATURE_LIFE);
        Ok(unless(&[404], self.web.head(&url))?.is_some())
    }

    fn read(&self, path: &str) -> io::Result<Option<(Vec<u8>, String)>> {
        let url = self
            .bucket
            .get_object(Some(&self.credentials), &self.object(path))
            .sign(SIGNATURE_LIFE);
        let Some(reply) = unless(&[404], self.web.get(&url, 0..u64::MAX))? else { return Ok(None) };
        let tag = reply.tag().ok_or_else(|| io::Error::other("the response has no `ETag`"))?.into();
        Ok(Some((crate::read_limited(reply, EVIDENCE_BYTES_MAX)?, tag)))
    }

    fn replace(&self, path: &str, old: Option<&str>, content: &[u8]) -> io::Result<bool> {
        let is_final = path.starts_with("archives/") || path.starts_with("group/");
        let caching = if is_final { "public, max-age=31536000, immutable" } else { "no-cache" };
        let condition = old.map_or(("if-none-match", "*"), |tag| ("if-match", tag));
        let headers = [("cache-control", caching), condition];
        let object = self.object(path);
        let mut request = self.bucket.put_object(Some(&self.credentials), &object);
        for (name, value) in headers {
            request.headers_mut().insert(name, value);
        }
        let headers = headers.map(|(name, value)| (name, value.into())).into();
        Ok(unless(&[409, 412], self.web.put(&request.sign(SIGNATURE_LIFE), headers, content))?
            .is_some())
    }

    fn is_conditional(&self) -> io::Result<bool> {
        self.replace(PROBE, None, b"probe")?;
        Ok(!self.replace(PROBE, Some(&format!("\"{:032}\"", 0)), b"probe")?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_endpoint_follows_the_region() {
        let variable = |name: &str| (!name.contains("ENDPOINT")).then(|| "eu-west-1\r\n".into());
        let it = Bucket::new("club//a/", &fetch::Config::default(), variable).unwrap();
        let url = it.bucket.object_url(&it.object("heads"));
        assert_eq!(url.as_str(), "https://s3.eu-west-1.amazonaws.com/club/a/heads");
    }
}
