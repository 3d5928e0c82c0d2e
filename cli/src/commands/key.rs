//! `assize key`: manages the key that signs this machine's builds.

mod backup;
mod revoke;

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
};

use node::admin::rotation;
use node::{
    attest::{self, AttestError, public_key},
    key::{self, Doubt, KeyFile},
    machine::Reach,
    shell::quote_path,
};
use protocol::{
    key::{AttesterKey, Context as Signed, Signer as _},
    statement::{Body, succession},
};
use report::{
    exit::{CliError, Code},
    file, output,
};
use store::Store;

use self::{
    backup::{backup, restore},
    revoke::revoke,
};
use crate::{context::Context, passphrase::passphrase};

/// Manage the key that signs your builds: show, encrypt, back up, restore, rotate, revoke
///
/// The key is created on first use. It is kept in the store directory, where only you can read
/// it.
#[derive(clap::Subcommand, Debug)]
#[command(after_help = examples!("assize key show", "assize key show --json"))]
pub(crate) enum KeyCommand {
    /// Print the public key, which others need in order to trust your builds
    #[command(after_help = examples!("assize key show", "assize key show --pem"))]
    Show {
        /// Builder: a name from `assize trust list`, `self`, or a key [default: self]
        #[arg(value_name = "NAME|key:…")]
        builder: Option<String>,
        /// Print the key as PEM, for cosign, slsa-verifier and OpenSSL
        #[arg(long)]
        pem: bool,
    },
    /// Encrypt the secret key with a passphrase
    ///
    /// Signing will then prompt for the passphrase, unless ssh-agent holds the key or
    /// ASSIZE_PASSPHRASE_FILE points to a file containing the passphrase.
    #[command(after_help = examples!("assize key encrypt"))]
    Encrypt,
    /// Remove the passphrase from the secret key
    #[command(after_help = examples!("assize key decrypt"))]
    Decrypt,
    /// Back up the key, its feed and the settings to a new directory
    ///
    /// The settings are the roster, the peers, the configuration, the keys of the node and the admin,
    /// your group, and your unencrypted logins for mirrors. Only you can read the directory.
    /// An encrypted key stays encrypted.
    #[command(after_help = examples!("assize key backup key-backup"))]
    Backup {
        /// Directory to create
        dir: PathBuf,
    },
    /// Restore the key, its feed and the settings from a backup
    ///
    /// Existing files are kept. Signing resumes once a peer has sent the entries missing from the
    /// backup, or has confirmed that there are none.
    #[command(after_help = examples!("assize key restore key-backup"))]
    Restore {
        /// Directory created by `assize key backup`
        dir: PathBuf,
    },
    /// Replace the key with a new one
    ///
    /// The old key names its successor, so both count as one builder for everyone who trusts the old
    /// key. If it is your group's only admin, both keys sign a version that passes the role on.
    #[command(after_help = examples!("assize key rotate"))]
    Rotate {
        /// Use the Ed25519 key in ssh-agent that has this public key, instead of a new key
        #[arg(long, value_name = "FILE.pub")]
        ssh_key: Option<PathBuf>,
    },
    /// Write a revocation certificate, or revoke the key immediately
    ///
    /// You can create a certificate in advance and keep it in a safe place. The key no longer
    /// counts for anyone who imports the certificate with `assize attest import`.
    ///
    /// If the key is stolen, run `assize attest list self` to find SEQ, the first entry you did not
    /// sign. If you signed them all, SEQ is the number of entries. Revoke the key with
    /// `--now --since SEQ`, so that earlier entries still count. Then run `assize key rotate` and
    /// `assize attest publish`.
    #[command(after_help = examples!("assize key revoke -o revocation.evidence", "assize key revoke --since 1 -o later.evidence"))]
    Revoke {
        /// First entry that no longer counts [default: 0, the whole feed]
        #[arg(long, value_name = "SEQ", default_value_t = 0, hide_default_value = true)]
        since: u64,
        /// File for the certificate
        #[arg(short, long, value_name = "FILE")]
        output: Option<PathBuf>,
        /// Revoke the key immediately, which cannot be undone
        #[arg(long)]
        now: bool,
    },
}

impl KeyCommand {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        match self {
            Self::Show { builder, pem } => show_key(context, builder.as_deref(), pem)?,
            Self::Backup { dir } => backup(context, &dir)?,
            Self::Restore { dir } => restore(context, &dir)?,
            Self::Encrypt => encrypt(context, true)?,
            Self::Decrypt => encrypt(context, false)?,
            Self::Rotate { ssh_key } => rotate(context, ssh_key.as_deref())?,
            Self::Revoke { since, output, now } => revoke(context, since, output.as_deref(), now)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn show(context: &Context) -> Result<(), CliError> {
    show_key(context, None, false)
}

fn show_key(context: &Context, builder: Option<&str>, as_pem: bool) -> Result<(), CliError> {
    let key = match builder {
        Some(builder) => current_key(context, builder)?,
        None => context.machine.key()?.attester(),
    };
    if !context.json {
        let text = if as_pem { public_key::pem(&key) } else { key.to_string() };
        return Ok(text.lines().try_for_each(output::say)?);
    }
    let mut data = serde_json::json!({ "key": key });
    if context.machine.keys().attester()? == Some(key) {
        data["file"] = serde_json::json!(context.machine.keys().path());
    }
    if as_pem {
        data["pem"] = (public_key::pem(&key) + "\n").into();
    }
    Ok(output::json("key", &data)?)
}

/// A name stands for the last successor of the key in the roster. A key stands for itself.
fn current_key(context: &Context, builder: &str) -> Result<AttesterKey, CliError> {
    let call = context.call();
    let listed = call.find_attester(builder)?;
    let roster = call.attesters()?;
    let Some(name) = roster.name_of(&listed).filter(|name| name.as_str() == builder) else {
        return Ok(listed);
    };
    let trust = call.judgement(&context.machine.store()?, None)?;
    let current = trust.voters().keys_of(name).pop();
    if current.is_none() {
        context
            .tell(&format!("warning: the votes of {name} do not count; see `assize trust list`"));
    }
    Ok(current.unwrap_or(listed))
}

/// Returns the existing key. Does not create one.
fn existing_key(context: &Context) -> Result<KeyFile, CliError> {
    context.machine.keys().load()?.ok_or_else(|| {
        CliError::new(Code::NotFound, "this machine has no key yet")
            .hint("run `assize key show` to create one")
    })
}

fn encrypt(context: &Context, is_encrypted: bool) -> Result<(), CliError> {
    let keys = context.machine.keys();
    let key = context.machine.key()?;
    let path = keys.path();
    match (&key, is_encrypted) {
        (KeyFile::Plain(_), true) => {
            keys.encrypt(&node::machine::passphrase_line(&passphrase(true)?))?
        }
        (KeyFile::Encrypted { .. }, false) => {
            let passphrase = passphrase(false)?;
            keys.convert(|key| node::machine::decrypt_key(key, &passphrase))?;
            guard_key(&*context.machine.store()?)?;
        }
        (KeyFile::Plain(_), false) => {}
        (KeyFile::Encrypted { .. }, true) => {
            return Err(CliError::new(Code::Key, "the key is already encrypted")
                .hint("to change the passphrase, run `assize key decrypt` first"));
        }
        (KeyFile::Public(_), _) => {
            return Err(CliError::new(
                Code::Key,
                "the secret key is in ssh-agent, not in the store",
            )
            .hint("change the passphrase of its file with `ssh-keygen -p`"));
        }
    }
    if context.json {
        return show(context);
    }
    context.tell(&match is_encrypted {
        true => format!("encrypted the key, but not its backups; run `ssh-add {}` to sign without typing the passphrase", quote_path(&path)),
        false => "the key has no passphrase now".into(),
    });
    Ok(())
}

fn guard_key(store: &Store) -> Result<(), CliError> {
    node::compat::guard_key(store).map_err(|error| CliError::from_error(Code::Failed, &error))
}

pub(super) fn read_key(path: &Path) -> Result<KeyFile, CliError> {
    let bytes = file::read(path, key::FILE_BYTES_MAX)?;
    KeyFile::parse(&protocol::text::decode_lossy(&bytes)).map_err(|error| {
        CliError::new(
            Code::Key,
            format!("`{}` does not contain a valid key: {error}", path.display()),
        )
    })
}

fn rotate(context: &Context, ssh_key: Option<&Path>) -> Result<(), CliError> {
    let keys = context.machine.keys();
    let store = context.machine.store()?;
    let chosen = ssh_key.map(read_key).transpose()?.map(|key| KeyFile::Public(key.attester()));
    let chosen = chosen.map(|key| context.machine.unlock(key)).transpose()?;
    if let (Some(chosen), None) = (&chosen, keys.load()?) {
        keys.create(chosen, Some(Doubt::Restored))?;
        context.tell("if this key has never signed a build, run `assize attest publish --force`");
        return show(context);
    }
    existing_key(context)?;
    let _lock = keys.lock_rotation()?;
    let old = existing_key(context)?;
    let from = old.attester();
    let is_admin = rotation::must_pass_role(&context.call(), from)?;

    // An interrupted rotation goes on with the key that it has already named.
    let admins =
        context.machine.group()?.map(|group| group.terms().admins.clone()).unwrap_or_default();
    let new = match keys.successor()? {
        Some(next) if store.head(&from)?.has_ended() || admins.contains(&next.attester()) => next,
        _ => name_successor(context, &store, old.clone(), chosen)?,
    };
    let successor = new.attester();
    if is_admin {
        let version = rotation::pass_role(&context.call(), old, new)?;
        context.tell(&format!(
            "version {} of the group makes the new key its admin",
            version.terms().number
        ));
        super::join::tell_how_to_publish(context, &version);
    }
    keys.succeed()?;

    if context.json {
        return Ok(output::json("rotate", &serde_json::json!({ "from": from, "to": successor }))?);
    }
    output::say(&successor.to_string())?;
    context.tell(match attest::key_status(&store, &from)?.successor() == Some(successor) {
        true => "people who trust the old key count the new one as the same builder, once they have the old key's feed",
        false => "the old key no longer counts and cannot name a successor; share the new key with the people who trust you",
    });
    context.tell("make a new backup, and restart any node or command that rebuilds packages");
    Ok(())
}

/// Stores the next key, and signs the succession if the old key still counts.
fn name_successor(
    context: &Context,
    store: &Arc<Store>,
    old: KeyFile,
    chosen: Option<KeyFile>,
) -> Result<KeyFile, CliError> {
    let from = old.attester();
    let is_plain = matches!(old, KeyFile::Plain(_));
    let new = chosen.map_or_else(KeyFile::generate, Ok)?;
    let successor = new.attester();
    if successor == from || !store.head(&successor)?.is_empty() {
        return Err(CliError::new(Code::Key, format!("{successor} has already been used"))
            .hint("create a new key with `ssh-keygen -t ed25519`"));
    }
    let mut attester = context.call().attester(old, Reach::Peers);
    let counts = match attester.check(store) {
        Err(AttestError::Void { .. }) => false,
        result => result.map(|()| true)?,
    };
    if counts {
        attester.key = context.machine.unlock(attester.key)?;
    }
    let consent = new.try_sign(Signed::Succession, &succession(&from, &successor))?;
    // If the old key was protected, protect the new key too.
    let stored = match &new {
        KeyFile::Plain(_) if !is_plain => {
            new.clone().encrypt(&node::machine::passphrase_line(&passphrase(true)?))?
        }
        _ => new.clone(),
    };
    context.machine.keys().prepare_successor(&stored)?;
    if counts {
        attester.append(store, Body::Succeed { successor, consent })?;
        context.tell_if_not_sent();
    }
    Ok(new)
}
