//! `assize key backup` and `assize key restore`: copy the key, its feed and the settings.

use std::{
    fs,
    path::{Path, PathBuf},
};

use node::{
    attest::{agreement::Agreement, group_settings::LocalGroupSettings, read_access},
    document,
    key::Doubt,
    machine::is_generated_config,
    net::peers::PeersFile,
};
use report::{
    exit::{CliError, Code},
    file, output,
};

use super::{existing_key, guard_key, read_key};
use crate::{
    context::Context,
    evidence_file::{export_feeds, import_file},
};

/// File name of the secret key in a backup.
const SECRET_FILE: &str = "attester.secret";

/// File name of the feed in a backup.
const FEED_FILE: &str = "feed.evidence";

const CONFIG_FILE: &str = "config.jsonnet";
const GROUP_SETTINGS_FILE: &str = "ties.json";

/// Maximum size of any other file in a backup, in bytes.
const SETTINGS_BYTES_MAX: u64 = 64 << 20;

pub(super) fn backup(context: &Context, dir: &Path) -> Result<(), CliError> {
    let attester = existing_key(context)?.attester();
    let store = context.machine.store()?;
    platform::files::private_directory().create(dir).map_err(|error| {
        CliError::new(Code::Failed, format!("cannot create `{}`: {error}", dir.display()))
            .hint("choose a directory that does not exist yet")
    })?;
    let mut feed = Vec::new();
    let count = export_feeds(&store, &[attester], 0, &mut feed)?;
    write_private(&dir.join(FEED_FILE), &feed)?;
    // The key comes last, so that an incomplete backup cannot be restored.
    let files = settings(context).into_iter().filter(|(_, path)| path.exists());
    for (name, path) in files.chain([(SECRET_FILE, context.machine.keys().path())]) {
        let mut content = file::read(&path, SETTINGS_BYTES_MAX)?;
        if name == CONFIG_FILE && !stands_alone(context, &path, &content) {
            let (_, settings) = context.machine.settings()?;
            content = format!("{:#}\n", serde_json::Value::Object(settings)).into();
        }
        write_private(&dir.join(name), &content)?;
    }
    platform::files::sync_directory(&dir.join(".."))?;
    if context.json {
        let data = serde_json::json!({ "key": attester, "dir": dir, "items": count });
        return Ok(output::json("backup", &data)?);
    }
    context.tell(&format!("saved the key, its feed and the settings in `{}`", dir.display()));
    if read_access::logins(context.machine.home()).0.exists() {
        context.tell("note: the backup also has your logins for mirrors, unencrypted");
    }
    Ok(())
}

/// Returns `false` if the settings also come from other files, so that a backup needs their values.
fn stands_alone(context: &Context, path: &Path, content: &[u8]) -> bool {
    let extends_users_file =
        context.machine.covered_config().is_some() && is_generated_config(path);
    !extends_users_file && !protocol::text::decode_lossy(content).contains("import")
}

pub(super) fn restore(context: &Context, dir: &Path) -> Result<(), CliError> {
    let key = read_key(&dir.join(SECRET_FILE))
        .map_err(|error| error.hint("choose a directory that `assize key backup` created"))?;
    context.machine.keys().check_absent()?;
    let store = context.machine.store()?;
    // The key comes last, so that an interrupted restore can be retried.
    import_file(context, &store, &dir.join(FEED_FILE))?;
    // The store may have joined another group, which must not be pushed to the backup's mirror.
    let has_group = context.machine.group_file().path().exists();
    let saved = settings(context).into_iter().filter(|(name, _)| {
        dir.join(name).exists() && !(has_group && *name == GROUP_SETTINGS_FILE)
    });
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
                .call()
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

/// Returns the files that a restored node needs to find its peers, reach the same verdicts, and keep
/// its group private and whole. Each entry pairs a name in the backup with a local path.
fn settings(context: &Context) -> [(&'static str, PathBuf); 11] {
    let home = context.machine.home();
    let config = Some(context.machine.config_file().to_owned()).filter(|path| path.exists());
    [
        ("trust.json", context.machine.roster().path().into()),
        // The mark of a private group must arrive before the group.
        (GROUP_SETTINGS_FILE, LocalGroupSettings::path(home)),
        ("logins.json", read_access::logins(home).0),
        ("splits.json", context.machine.group_files().splits_file().0),
        ("signed.json", context.machine.group_files().signed_file().0),
        // Without this file, a restored store would adopt a rule that its user has not approved.
        ("agreed.json", Agreement::path(home)),
        ("group.json", context.machine.group_file().path().into()),
        ("peers.json", PeersFile::new(home).path().into()),
        (CONFIG_FILE, config.unwrap_or_else(|| home.join(CONFIG_FILE))),
        ("admin.secret", context.machine.keys().admin_path()),
        ("node.secret", context.machine.keys().node_path()),
    ]
}

fn write_private(path: &Path, content: &[u8]) -> Result<(), CliError> {
    let dir = path.parent().unwrap_or(Path::new("."));
    let created = platform::files::private_directory().recursive(true).create(dir);
    created.and_then(|()| document::write(path, content)).map_err(|error| {
        CliError::new(Code::Failed, format!("cannot write `{}`: {error}", path.display()))
    })
}
