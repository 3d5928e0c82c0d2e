//! The three forms of a key file.
//!
//! Two of them are OpenSSH formats, so `ssh-add` and `ssh-keygen` can read them.

use protocol::key::{AttesterKey, SecretError, SigningKey, Verifier, parse_secret, secret_text};
use ssh_key::{
    Cipher, Kdf, LineEnding, PrivateKey, PublicKey,
    private::{Ed25519Keypair, Ed25519PrivateKey},
    public::{Ed25519PublicKey, KeyData},
};

use super::{KeyFileError, random_bytes};

/// Number of bcrypt rounds for a passphrase. This matches the `ssh-keygen` default.
const KDF_ROUNDS: u32 = 24;

/// The contents of a key file.
#[derive(Debug, Clone)]
pub enum KeyFile {
    /// The secret key, in the clear.
    Plain(Box<SigningKey>),
    /// The secret key, encrypted with a passphrase.
    Encrypted { attester: AttesterKey, secret: Box<PrivateKey> },
    /// The public key. Only ssh-agent has the secret key.
    Public(AttesterKey),
}

/// An error returned when parsing a key file.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    Ssh(#[from] ssh_key::Error),
    #[error("expected a valid key of the type `ssh-ed25519`")]
    Algorithm,
}

impl KeyFile {
    /// Creates a random key.
    pub fn generate() -> Result<Self, KeyFileError> {
        Ok(SigningKey::from_bytes(&random_bytes()?).into())
    }

    pub fn parse(text: &str) -> Result<Self, FormatError> {
        let text = text.trim_start_matches('\u{feff}').trim();
        if text.starts_with("-----") {
            let secret = Box::new(PrivateKey::from_openssh(rewrap(text))?);
            let attester = attester(secret.public_key())?;
            if secret.is_encrypted() {
                return Ok(Self::Encrypted { attester, secret });
            }
            signing_key(&secret).map(Self::from).ok_or(FormatError::Algorithm)
        } else if text
            .split_once(' ')
            .is_some_and(|(first, _)| first.contains('-') && !first.contains(':'))
        {
            Ok(Self::Public(attester(&PublicKey::from_openssh(text)?)?))
        } else {
            Ok(parse_secret(&protocol::text::pasted(text))?.into())
        }
    }

    pub fn to_text(&self) -> String {
        let text = match self {
            Self::Plain(key) => Ok(secret_text(key)),
            Self::Encrypted { secret, .. } => {
                secret.to_openssh(LineEnding::LF).map(|text| text.trim_end().to_owned())
            }
            Self::Public(attester) => ssh_public_key(attester).to_openssh(),
        };
        text.expect("every Ed25519 key can be encoded") + "\n"
    }

    /// Returns the public key. No passphrase is required.
    pub fn attester(&self) -> AttesterKey {
        match self {
            Self::Plain(key) => AttesterKey::from_signing_key(key),
            Self::Encrypted { attester, .. } | Self::Public(attester) => *attester,
        }
    }

    /// Encrypts a plaintext key. Returns other keys unchanged.
    pub fn encrypt(self, passphrase: &[u8]) -> Result<Self, KeyFileError> {
        let Self::Plain(key) = &self else { return Ok(self) };
        if passphrase.is_empty() {
            return Err(KeyFileError::EmptyPassphrase);
        }
        let attester = self.attester();
        let plain = ssh_private_key(key);
        let kdf = Kdf::Bcrypt { salt: random_bytes::<16>()?.into(), rounds: KDF_ROUNDS };
        let check = u32::from_le_bytes(random_bytes()?);
        let secret = plain.encrypt_with(Cipher::Aes256Ctr, kdf, check, passphrase);
        Ok(Self::Encrypted {
            attester,
            secret: Box::new(secret.expect("the parameters are valid")),
        })
    }

    /// Decrypts an encrypted key. Returns other keys unchanged.
    pub fn decrypt(self, passphrase: &[u8]) -> Result<Self, KeyFileError> {
        let Self::Encrypted { attester, secret } = self else { return Ok(self) };
        let key = secret.decrypt(passphrase).ok().and_then(|plain| signing_key(&plain));
        key.map(Self::from).ok_or(KeyFileError::WrongPassphrase { attester })
    }
}

impl From<SigningKey> for KeyFile {
    fn from(key: SigningKey) -> Self {
        Self::Plain(Box::new(key))
    }
}

pub(super) fn ssh_public_key(attester: &AttesterKey) -> PublicKey {
    KeyData::Ed25519(Ed25519PublicKey(*attester.as_bytes())).into()
}

fn attester(key: &PublicKey) -> Result<AttesterKey, FormatError> {
    let attester = key.key_data().ed25519().map(|key| AttesterKey::from_bytes(key.0));
    attester.filter(|key| Verifier::new(*key).is_ok()).ok_or(FormatError::Algorithm)
}

/// Returns `None` unless the secret key matches the public key. The check is needed because the
/// cipher does not detect tampering.
fn signing_key(plain: &PrivateKey) -> Option<SigningKey> {
    let key = SigningKey::from_bytes(plain.key_data().ed25519()?.private.as_ref());
    (AttesterKey::from_signing_key(&key) == attester(plain.public_key()).ok()?).then_some(key)
}

fn ssh_private_key(key: &SigningKey) -> PrivateKey {
    let mut plain = PrivateKey::from(Ed25519Keypair {
        public: Ed25519PublicKey(*AttesterKey::from_signing_key(key).as_bytes()),
        private: Ed25519PrivateKey::from_bytes(key.as_bytes()),
    });
    plain.set_comment("assize");
    plain
}

/// Returns a key as an OpenSSH file without a passphrase.
pub(super) fn openssh_text(key: &SigningKey) -> String {
    ssh_private_key(key)
        .to_openssh(LineEnding::LF)
        .expect("every Ed25519 key can be encoded")
        .to_string()
}

/// Restores the lines of an OpenSSH key, which a mail or a form field may have changed.
fn rewrap(text: &str) -> String {
    let ["", begin, body, end, ""] = Vec::from_iter(text.split("-----"))[..] else {
        return text.into();
    };
    let body = protocol::text::pasted(body);
    let lines = Vec::from_iter(body.as_bytes().chunks(70).map(String::from_utf8_lossy));
    format!("-----{begin}-----\n{}\n-----{end}-----\n", lines.join("\n"))
}
