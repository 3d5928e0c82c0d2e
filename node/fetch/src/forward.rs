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
    origin: String,
    /// `true` from the first line of a request until its response.
    is_sending: bool,
}

impl<In: Transport> Connector<In> for Forward {
    type Out = Forwarded<In>;

    fn connect(
        &self,
        _: &ConnectionDetails,
        chained: Option<In>,
    ) -> Result<Option<Self::Out>, Error> {
        Ok(chained.map(|inner| Forwarded { inner, origin: self.origin.clone(), is_sending: false }))
    }
}

impl<T: Transport> Transport for Forwarded<T> {
    fn buffers(&mut self) -> &mut dyn Buffers {
        self.inner.buffers()
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), Error> {
        let amount = match std::mem::replace(&mut self.is_sending, true) {
            false => insert_origin(self.inner.buffers().output(), amount, &self.origin)?,
            true => amount,
        };
        self.inner.transmit_output(amount, timeout)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        self.is_sending = false;
        self.inner.await_input(timeout)
    }

    fn is_open(&mut self) -> bool {
        self.inner.is_open()
    }

    fn is_tls(&self) -> bool {
        self.inner.is_tls()
    }
}

/// Inserts `origin` between the method and the path. The request occupies the first `length`
/// bytes of `buffer`. Returns the new length.
fn insert_origin(buffer: &mut [u8], length: usize, origin: &str) -> Result<usize, Error> {
    let path = buffer[..length].iter().position(|byte| *byte == b'/');
    let new_length = length + origin.len();
    let Some(path) = path.filter(|_| new_length <= buffer.len()) else {
        return Err(Error::Other("the request cannot be sent through a proxy".into()));
    };
    buffer.copy_within(path..length, path + origin.len());
    buffer[path..path + origin.len()].copy_from_slice(origin.as_bytes());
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
        let mut buffer = *b"HEAD / --------";
        insert_origin(&mut buffer, 7, "http://a").unwrap();
        assert_eq!(&buffer, b"HEAD http://a/ ");
    }
}
