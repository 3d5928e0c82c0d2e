//! `assize key`: manages the key that signs this machine's builds.

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
};

use node::{
    attest::{self, AttestError},
    document,
    key::{self, Doubt, KeyFile},
    machine::{Reach, is_generated_config},
    net::peers::PeersFile,
    shell::quote_path,
};
use protocol::{
    evidence::{self, Evidence, KeyProofs, Revocation},
    id::StatementId,
    key::{AttesterKey, Context as Signed, Signer as _},
    statement::{Body, succession},
};
use report::{
    Context,
    exit::{CliError, Code},
    file,
    output::{self, Style},
};
use store::Store;

use crate::{
    evidence_file::{export_feeds, import_file},
    passphrase::passphrase,
};

/// File name of the secret key in a backup.
const SECRET_FILE: &str = "attester.secret";

/// File name of the feed in a backup.
const FEED_FILE: &str = "feed.evidence";

/// Maximum size of any other file in a backup, in bytes.
const SETTINGS_BYTES_MAX: u64 = 64 << 20;

/// Manage the key that signs your builds: show, encrypt, back up, restore, rotate, revoke
///
/// The key is created on first use. It is kept in the store directory, where only you can read
/// it.
#[derive(clap::Subcommand, Debug)]
#[command(after_help = examples!("assize key show", "assize key show --json"))]
pub(crate) enum KeyCommand {
    /// Print the public key, which others need in order to trust your builds
    #[command(after_help = examples!("assize key show", "assize key show --json"))]
    Show,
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
    /// The settings are the roster, the peers, the configuration and the node's key. Only you
    /// can read the directory. An encrypted key stays encrypted.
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
    /// The old key names its successor, so both count as one voter for everyone who trusts the old
    /// key.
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
            Self::Show => show(context)?,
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
    let attester = context.machine.key()?.attester();
    if context.json {
        let file = context.machine.keys().path();
        return Ok(output::json("key", &serde_json::json!({ "key": attester, "file": file }))?);
    }
    Ok(output::say(&attester.to_string())?)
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

/// Returns the files that a restored node needs to find its peers and reach the same verdicts. Each
/// entry pairs a name in the backup with a local path.
fn settings(context: &Context) -> [(&'static str, PathBuf); 5] {
    let config = Some(context.machine.config_file().to_owned()).filter(|path| path.exists());
    [
        ("trust.json", context.machine.roster().path().into()),
        ("group.json", context.machine.group_file().path().into()),
        ("peers.json", PeersFile::new(context.machine.home()).path().into()),
        ("config.jsonnet", config.unwrap_or_else(|| context.machine.home().join("config.jsonnet"))),
        ("node.secret", context.machine.keys().node_path()),
    ]
}

fn write_private(path: &Path, content: &[u8]) -> Result<(), CliError> {
    let dir = path.parent().unwrap_or(Path::new("."));
    let created = platform::files::private_directory().recursive(true).create(dir);
    created
        .and_then(|()| document::write(path, content))
        .map_err(|e| CliError::new(Code::Failed, format!("cannot write `{}`: {e}", path.display())))
}

fn guard_key(store: &Store) -> Result<(), CliError> {
    node::compat::guard_key(store).map_err(|e| CliError::from_error(Code::Failed, &e))
}

pub(super) fn read_key(path: &Path) -> Result<KeyFile, CliError> {
    let bytes = file::read(path, key::FILE_BYTES_MAX)?;
    KeyFile::parse(&protocol::text::decode_lossy(&bytes)).map_err(|e| {
        CliError::new(Code::Key, format!("`{}` does not contain a valid key: {e}", path.display()))
    })
}

fn backup(context: &Context, dir: &Path) -> Result<(), CliError> {
    let attester = existing_key(context)?.attester();
    let store = context.machine.store()?;
    platform::files::private_directory().create(dir).map_err(|e| {
        CliError::new(Code::Failed, format!("cannot create `{}`: {e}", dir.display()))
            .hint("choose a directory that does not exist yet")
    })?;
    let mut feed = Vec::new();
    let count = export_feeds(&store, &[attester], 0, &mut feed)?;
    write_private(&dir.join(FEED_FILE), &feed)?;
    // The key comes last, so that an incomplete backup cannot be restored.
    let files = settings(context).into_iter().filter(|(_, path)| path.exists());
    for (name, path) in files.chain([(SECRET_FILE, context.machine.keys().path())]) {
        let mut content = file::read(&path, SETTINGS_BYTES_MAX)?;
        if let Some(user) = context.machine.covered_config().filter(|_| is_generated_config(&path))
        {
            let [user, own] = [user, &path].map(|it| file::read_text(it, SETTINGS_BYTES_MAX));
            content = format!("(\n{}\n) +\n{}", user?, own?).into();
        }
        write_private(&dir.join(name), &content)?;
    }
    platform::files::sync_directory(&dir.join(".."))?;
    if context.json {
        let data = serde_json::json!({ "key": attester, "dir": dir, "items": count });
        return Ok(output::json("backup", &data)?);
    }
    context.tell(&format!("saved the key, its feed and the settings in `{}`", dir.display()));
    Ok(())
}

fn restore(context: &Context, dir: &Path) -> Result<(), CliError> {
    let key = read_key(&dir.join(SECRET_FILE))
        .map_err(|e| e.hint("choose a directory that `assize key backup` created"))?;
    context.machine.keys().check_absent()?;
    let store = context.machine.store()?;
    // The key comes last, so that an interrupted restore can be retried.
    import_file(context, &store, &dir.join(FEED_FILE))?;
    let saved = settings(context).into_iter().filter(|(name, _)| dir.join(name).exists());
    let (kept, new): (Vec<_>, Vec<_>) = saved.partition(|(_, path)| path.exists());
    kept.iter()
        .for_each(|(_, path)| context.tell(&format!("kept the existing `{}`", path.display())));
    for (name, path) in &new {
        write_private(path, &file::read(&dir.join(name), SETTINGS_BYTES_MAX)?)?;
    }
    // Only a new machine finds a restored configuration.
    if !kept.is_empty()
        && !new.is_empty()
        && let Err(error) =
            crate::context::create(Some(context.machine.home().into()), context.json, true)?
                .machine
                .default_call()
                .compiled_policy()
    {
        new.iter().try_for_each(|(_, path)| fs::remove_file(path))?;
        return Err(CliError::from(error).hint("the backup does not fit the existing files; move those away, or choose another `--home`"));
    }
    context.machine.keys().create(&key, Some(Doubt::Restored))?;
    guard_key(&store)?;
    let attester = key.attester();
    let len = store.head(&attester)?.len();
    if context.json {
        return Ok(output::json(
            "restore",
            &serde_json::json!({ "key": attester, "statements": len }),
        )?);
    }
    context.tell(&format!("restored {attester} with {}", output::count(len, "statement")));
    context.tell("run `assize attest publish` to get newer statements from your peers; the key signs nothing until one has answered");
    Ok(())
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
    // If a rotation was interrupted after the succession, only the key files need to be updated.
    let successor = match keys.successor()? {
        Some(next) if store.head(&from)?.has_ended() => next,
        _ => name_successor(context, &store, old, chosen)?,
    }
    .attester();
    keys.succeed()?;
    if context.json {
        return Ok(output::json("rotate", &serde_json::json!({ "from": from, "to": successor }))?);
    }
    output::say(&successor.to_string())?;
    context.tell(match attest::key_status(&store, &from)?.successor() == Some(successor) {
        true => "people who trust the old key count the new one as the same voter, once they have the old key's feed",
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
    let new = match new {
        KeyFile::Plain(_) if !is_plain => {
            new.encrypt(&node::machine::passphrase_line(&passphrase(true)?))?
        }
        _ => new,
    };
    context.machine.keys().prepare_successor(&new)?;
    if counts {
        attester.append(store, Body::Succeed { successor, consent })?;
        report::internal::tell_if_not_sent(context);
    }
    Ok(new)
}

fn revoke(context: &Context, since: u64, output: Option<&Path>, now: bool) -> Result<(), CliError> {
    if output.is_none() && !now {
        return Err(CliError::new(
            Code::Usage,
            "either `--output FILE` or `--now` is required",
        )
        .hint("use `--output FILE` to write a certificate for later, or `--now` to revoke the key, which cannot be undone"));
    }
    let key = existing_key(context)?;
    let attester = key.attester();
    let anchor =
        since.checked_sub(1).map(|seq| find_anchor(context, &attester, seq)).transpose()?.flatten();
    let certificate =
        Evidence::Revocation(Revocation::try_sign(&context.machine.unlock(key)?, since, anchor)?);
    if let Some(path) = output {
        let mut bytes = [evidence::MAGIC, &certificate.to_bytes()].concat();
        if since > 0 {
            // Recipients need the anchor and the entries that lead to it.
            let mut feed = Vec::new();
            export_feeds(&*context.machine.store()?, &[attester], 0, &mut feed)?;
            bytes.extend(&feed[evidence::MAGIC.len()..]);
        }
        file::write_private(path, &bytes)?;
        context.tell(&format!(
            "wrote `{}`; keep it safe, because {attester} no longer counts for anyone who imports it",
            path.display()
        ));
    }
    if now {
        context.machine.store()?.ingest([certificate])?;
        context
            .tell(&format!("{} {attester}; run `assize attest export -o FILE` and share the file, or start a node to tell others", Style::Busy.paint("revoked")));
        context.tell("run `assize key rotate` to create a new key");
    }
    if context.json {
        let data =
            serde_json::json!({ "key": attester, "since": since, "file": output, "now": now });
        output::json("revocation", &data)?;
    }
    Ok(())
}

/// Returns the id of the last entry that a revocation keeps. Returns `None` if this feed already
/// contains a different anchor, because a second anchor would revoke everything.
fn find_anchor(
    context: &Context,
    own: &AttesterKey,
    seq: u64,
) -> Result<Option<StatementId>, CliError> {
    let store = context.machine.store()?;
    let Some(entry) = store.statements(own, seq).next().transpose()? else {
        return Err(CliError::new(
            Code::Usage,
            format!("cannot keep entry {seq}, because it does not exist"),
        )
        .hint("run `assize attest list self` to list the entries"));
    };
    let status = attest::key_status(&store, own)?;
    if let Some(revived) = (0..=seq).find(|entry| status.retraction(*entry) > Some(seq)) {
        context.tell(&format!("entry {revived} will count again, because its retraction is revoked; if the retraction was yours, run `assize key revoke --now --since {revived}`"));
    }
    let known = KeyProofs::from_iter(&store.key_evidence(own)?).anchor;
    let is_protected =
        known.is_some_and(|(_, id)| id != entry.id()) && status.key_invalidation().is_none();
    Ok((!is_protected).then(|| entry.id()))
}
