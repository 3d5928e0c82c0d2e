//! Signs with a key file, or through ssh-agent if the file has no unencrypted secret key.

use std::{
    io::{self, Read as _, Write as _},
    time::Duration,
};

use protocol::key::{AttesterKey, Context, Signature, Signer, SignerError, Verifier};

use super::file::{KeyFile, ssh_public_key};

// Message types in the SSH agent protocol.
const REQUEST_IDENTITIES: u8 = 11;
const SIGN_REQUEST: u8 = 13;
const SIGN_RESPONSE: u8 = 14;

/// Maximum length of a response, as in OpenSSH.
const RESPONSE_BYTES_MAX: u32 = 256 << 10;

/// Timeout for a response. The agent may ask its user to confirm a signature.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

impl KeyFile {
    /// Returns `true` if the key can sign without a passphrase.
    pub fn is_available(&self) -> bool {
        let attester = self.attester();
        let lists_key = |keys: Vec<u8>| keys.windows(32).any(|bytes| bytes == attester.as_bytes());
        matches!(self, Self::Plain(_)) || request(&[REQUEST_IDENTITIES]).is_ok_and(lists_key)
    }
}

impl Signer for KeyFile {
    fn attester(&self) -> AttesterKey {
        self.attester()
    }

    fn try_sign(&self, context: Context, bytes: &[u8]) -> Result<Signature, SignerError> {
        self.sign_message(&context.message(bytes))
    }
}

impl KeyFile {
    /// Like [`Signature::sign_message`].
    pub fn sign_message(&self, message: &[u8]) -> Result<Signature, SignerError> {
        match self {
            Self::Plain(key) => Ok(Signature::sign_message(key, message)),
            Self::Encrypted { attester, .. } | Self::Public(attester) => sign(attester, message)
                .map_err(|error| {
                    SignerError(format!("cannot sign with ssh-agent: {error}").into())
                }),
        }
    }
}

fn sign(attester: &AttesterKey, bytes: &[u8]) -> io::Result<Signature> {
    let key = ssh_public_key(attester).to_bytes().map_err(io::Error::other)?;
    let flags = vec![0; 4];
    let message = [vec![SIGN_REQUEST], with_len(&key)?, with_len(bytes)?, flags];
    let response = request(&message.concat())?;
    // The response ends with the signature. Verifying the signature makes other checks unnecessary.
    let (Some(&SIGN_RESPONSE), Some(signature)) = (response.first(), response.last_chunk()) else {
        return Err(io::Error::other(format!("the agent refuses, or does not have {attester}")));
    };
    let signature = Signature::from_bytes(*signature);
    let verified = Verifier::new(*attester).and_then(|key| key.verify_message(bytes, &signature));
    verified.map(|()| signature).map_err(io::Error::other)
}

fn request(message: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = platform::ipc::agent(RESPONSE_TIMEOUT)?;
    stream.write_all(&with_len(message)?)?;
    let mut len = [0; 4];
    stream.read_exact(&mut len)?;
    let len = u32::from_be_bytes(len);
    if len > RESPONSE_BYTES_MAX {
        return Err(io::Error::other(format!("a response of {len} bytes is too long")));
    }
    let mut response = vec![0; len as usize];
    stream.read_exact(&mut response)?;
    Ok(response)
}

fn with_len(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let len = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    Ok([&len.to_be_bytes(), bytes].concat())
}
