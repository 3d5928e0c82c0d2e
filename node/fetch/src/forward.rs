//! Sends plain HTTP requests through HTTP proxies.
//!
//! ureq always asks a proxy for a tunnel (`CONNECT`). Many proxies refuse tunnels for `http` URLs,
//! because they expect a request with the whole URL in its first line (RFC 9112 §3.2.2). The
//! request is therefore created as if the proxy were the origin server, and its first line is
//! completed just before it is sent.

use ureq::{
    Error,
    unversioned::transport::{Buffers, ConnectionDetails, Connector, NextTimeout, Transport},
};

/// Adds the origin of the URL, such as `http://a.example:81`, to the first line of a request.
#[derive(Debug)]
pub(super) struct Forward {
    pub(super) origin: String,
}

/// A connection to a proxy.
#[derive(Debug)]
pub(super) struct Forwarded<T> {
    inner: T,
    /// The origin to insert. `None` once the first line has been sent.
    origin: Option<String>,
}

impl<In: Transport> Connector<In> for Forward {
    type Out = Forwarded<In>;

    fn connect(
        &self,
        _: &ConnectionDetails,
        chained: Option<In>,
    ) -> Result<Option<Self::Out>, Error> {
        Ok(chained.map(|inner| Forwarded { inner, origin: Some(self.origin.clone()) }))
    }
}

impl<T: Transport> Transport for Forwarded<T> {
    fn buffers(&mut self) -> &mut dyn Buffers {
        self.inner.buffers()
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), Error> {
        let amount = match self.origin.take() {
            Some(origin) => insert_origin(self.inner.buffers().output(), amount, &origin)?,
            None => amount,
        };
        self.inner.transmit_output(amount, timeout)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        self.inner.await_input(timeout)
    }

    fn is_open(&mut self) -> bool {
        self.inner.is_open()
    }

    fn is_tls(&self) -> bool {
        self.inner.is_tls()
    }
}

/// Inserts `origin` between `GET ` and the request path. The request occupies the first `length`
/// bytes of `buffer`. Returns the new length.
fn insert_origin(buffer: &mut [u8], length: usize, origin: &str) -> Result<usize, Error> {
    const METHOD: usize = "GET ".len();
    let new_length = length + origin.len();
    if !buffer[..length].starts_with(b"GET /") || new_length > buffer.len() {
        return Err(Error::Other("the request cannot be sent through a proxy".into()));
    }
    buffer.copy_within(METHOD..length, METHOD + origin.len());
    buffer[METHOD..METHOD + origin.len()].copy_from_slice(origin.as_bytes());
    Ok(new_length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_line_gets_origin() {
        let mut buffer = *b"GET /b HTTP/1.1\r\n\r\n----------";
        let length = insert_origin(&mut buffer, 19, "http://a").unwrap();
        assert_eq!(&buffer[..length], b"GET http://a/b HTTP/1.1\r\n\r\n");
        assert!(insert_origin(&mut buffer, 27, "http://a").is_err());
        assert!(insert_origin(&mut { *b"HEAD / HTTP/1.1        " }, 10, "http://a").is_err());
    }
}
