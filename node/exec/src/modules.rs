//! The cache of compiled modules.
//!
//! Compiling clang takes one to two minutes, but mapping its compiled code into memory takes only
//! 15 ms. Compiled modules contain machine code for this machine and are always produced locally.
//!
//! ```text
//! modules/<module>-<engine>.cwasm    machine code, compiled by a worker process and written by us
//! modules/<module>-<engine>.b3       its digest, keyed with the secret
//! modules/key                        the secret; worker processes cannot read it
//! ```
//!
//! A large module is first compiled by the baseline compiler. `optimizer.rs` then produces better
//! code in the background, which is used as soon as it exists.
//!
//! Without the secret, an attacker cannot replace the code without being detected. A file's digest
//! is verified before its first use, and again whenever the file changes.

pub(crate) mod background;

use std::{
    collections::HashMap,
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    process::Stdio,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant, SystemTime},
};

use local::cache::{self, Cache, set_used};
use platform::{
    files::{ChangeStamp, change_stamp},
    locks::{self, Access},
    process,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    process::Command,
};

use super::{
    Refused,
    engine::Tier,
    estimate,
    frames::{self, FrameError},
    job::Frame,
};

/// Minimum size of a module for the baseline compiler. Smaller ones are optimized in a few seconds.
const BASELINE_BYTES_MIN: usize = 2 << 20;

/// Time for which unused baseline code stays. A use is recorded only every ten minutes.
const BASELINE_GRACE: Duration = Duration::from_mins(15);

/// Number of bytes of machine code to write at a time. Linux can then cache the code in huge pages.
const RECEIVE_BYTES: u64 = 2 << 20;

/// Maximum time to wait for another start that compiles the same module. It may be suspended.
const TURN_WAIT_MAX: Duration = Duration::from_mins(2);

/// The error type of [`Modules::compiled`].
#[derive(Debug, thiserror::Error)]
pub enum ModuleError {
    /// The module cannot be run.
    #[error("{0}")]
    Refused(Refused),
    /// The module's machine code is too large.
    #[error("the machine code of the module exceeds the remaining limit of {max} bytes")]
    TooLong { max: u64 },
    /// The compiler process died, either because it ran out of memory or because the engine has a
    /// bug.
    #[error("the compiler process ended without an answer ({0})")]
    Crashed(std::process::ExitStatus),
    /// Communication with the compiler process failed.
    #[error("cannot communicate with the compiler process")]
    Communication(#[source] FrameError),
    /// A file or directory in the cache cannot be used.
    #[error("cannot use `{path}`")]
    Io {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// Wasmtime does not run on this machine.
    #[error("cannot start wasmtime: {0}")]
    Engine(String),
}

/// The cache of compiled modules.
pub struct Modules {
    cache: Cache,
    /// The compiler to try first for a large module.
    first: Tier,
    directory: PathBuf,
    executable: PathBuf,
    /// The verified version of each module in use. The inner lock is held while a module is being
    /// compiled, so that each is compiled only once.
    verified: Mutex<HashMap<blake3::Hash, Arc<tokio::sync::Mutex<Option<ChangeStamp>>>>>,
}

fn version(path: &Path) -> Option<ChangeStamp> {
    change_stamp(path).ok()
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> ModuleError {
    move |source| ModuleError::Io { path: path.to_owned(), source }
}

impl Modules {
    /// Creates a cache that uses only optimized code. `executable` is the path to this program,
    /// which also serves as the compiler process.
    pub fn new(cache: &Cache, executable: &Path) -> Self {
        Self {
            cache: cache.clone(),
            first: Tier::Optimized,
            directory: cache.modules(),
            executable: executable.into(),
            verified: Mutex::default(),
        }
    }

    /// Lets large modules start with baseline code. Winch is complete only for x86-64.
    #[must_use]
    pub fn with_baseline(self, enabled: bool) -> Self {
        let enabled = enabled && cfg!(target_arch = "x86_64");
        Self { first: if enabled { Tier::Baseline } else { Tier::Optimized }, ..self }
    }

    pub fn cache(&self) -> &Cache {
        &self.cache
    }

    /// Returns the path of a module's code, which may not exist.
    pub fn path(&self, hash: &blake3::Hash, tier: Tier) -> Result<PathBuf, ModuleError> {
        Ok(self.directory.join(format!("{hash}{}", tier.suffix().map_err(ModuleError::Engine)?)))
    }

    /// Returns the path to the compiled code for `wasm`. Compiles the module if it is not in the
    /// cache, or if its code has been replaced. `compiling` is then called with 0, and again
    /// whenever the estimated percentage increases.
    ///
    /// The compiler may use up to `memory` bytes of memory and emit up to `code` bytes of code. To
    /// stop the compiler, drop the future.
    ///
    /// [`ModuleError::Refused`] and [`ModuleError::TooLong`] mean that the module is at fault. All
    /// other errors are problems with this machine.
    pub async fn compiled(
        &self,
        wasm: &[u8],
        memory: u64,
        code: u64,
        compiling: impl FnMut(u8),
    ) -> Result<PathBuf, ModuleError> {
        let hash = Self::hash(wasm);
        let _turn = self.wait_for_turn(&hash).await;
        self.best(wasm, hash, Tier::Baseline, memory, code, compiling).await
    }

    /// Lets one of several concurrent starts compile a module. The others then find its code.
    async fn wait_for_turn(&self, hash: &blake3::Hash) -> Option<fs::File> {
        let code = self.path(hash, Tier::Optimized).ok().filter(|code| !code.exists())?;
        fs::create_dir_all(&self.directory).ok()?;
        let file = fs::File::options()
            .append(true)
            .read(true)
            .create(true)
            .open(code.with_extension("b3"))
            .ok()?;
        let begun = Instant::now();
        while let Err(fs::TryLockError::WouldBlock) = locks::try_lock(&file, Access::Exclusive)
            && begun.elapsed() < TURN_WAIT_MAX
        {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Some(file)
    }

    /// Like [`Modules::compiled`], but uses no compiler below `lowest`.
    pub(super) async fn best(
        &self,
        wasm: &[u8],
        hash: blake3::Hash,
        lowest: Tier,
        memory: u64,
        code: u64,
        mut compiling: impl FnMut(u8),
    ) -> Result<PathBuf, ModuleError> {
        let path = self.path(&hash, Tier::Optimized)?;
        let verified = {
            let mut verified = self.verified.lock().unwrap_or_else(PoisonError::into_inner);
            verified.entry(hash).or_default().clone()
        };
        let mut verified = verified.lock().await;
        if self.first == Tier::Baseline
            && wasm.len() >= BASELINE_BYTES_MIN
            && lowest == Tier::Baseline
            && !path.exists()
            && let Ok(path) = self.path(&hash, Tier::Baseline)
        {
            let is_first_use = verified.is_none();
            // Only the optimizing compiler decides that a module is refused.
            if self.refresh(&path, &mut verified, wasm, memory, code, &mut compiling).await.is_ok()
            {
                // This tells waiting optimizers that a program is starting with baseline code.
                let _ = platform::files::open_for_times(&self.key_path())
                    .and_then(|key| key.set_modified(SystemTime::now()));
                if is_first_use {
                    // If this fails, the next command tries again.
                    let _ =
                        background::start(&self.executable, &self.cache, &path, wasm, memory, code);
                }
                return Ok(path);
            }
        }
        self.refresh(&path, &mut verified, wasm, memory, code, compiling).await?;
        self.remove_baseline(&hash);
        Ok(path)
    }

    /// Removes the baseline code of an optimized module, once no command is about to open it.
    fn remove_baseline(&self, hash: &blake3::Hash) {
        let Ok(code) = self.path(hash, Tier::Baseline) else { return };
        if cache::is_unused_for(&code, BASELINE_GRACE) {
            // The next use tries again, and garbage collection takes what is left.
            let _ = cache::remove(&code).and_then(|()| cache::remove(&code.with_extension("b3")));
        }
    }

    /// Makes sure that `path` contains the code of a module. `known` is its last verified version.
    async fn refresh(
        &self,
        path: &Path,
        known: &mut Option<ChangeStamp>,
        wasm: &[u8],
        memory: u64,
        code: u64,
        compiling: impl FnMut(u8),
    ) -> Result<(), ModuleError> {
        self.set_used(path);
        if known.is_none() || *known != version(path) {
            *known = self.obtain(path, wasm, memory, code, compiling).await?;
        }
        // The limit also applies to cached code, because a build's outcome must not depend on the
        // cache.
        match fs::metadata(path).map_err(failed(path))?.len() > code {
            true => Err(ModuleError::TooLong { max: code }),
            false => Ok(()),
        }
    }

    fn set_used(&self, code: &Path) {
        [code, &code.with_extension("b3"), &self.key_path()].into_iter().for_each(set_used);
    }

    /// Returns the hash that identifies a module.
    pub fn hash(wasm: &[u8]) -> blake3::Hash {
        store::hash_bytes(wasm)
    }

    /// Returns the path to the optimized code for the module with this hash, if that code exists and
    /// is intact.
    pub fn cached(&self, hash: &blake3::Hash) -> Option<PathBuf> {
        let path = self.path(hash, Tier::Optimized).ok()?;
        self.set_used(&path);
        let is_intact = self.is_verified(&self.key().ok()?, &path);
        if is_intact {
            self.remove_baseline(hash);
        }
        is_intact.then_some(path)
    }

    fn is_verified(&self, key: &[u8; 32], path: &Path) -> bool {
        local::verified::check(&self.cache, key, path, || is_intact(key, path).then_some(0))
            .is_some()
    }

    /// Evicts the least recently used modules until the rest take up at most `max` bytes.
    pub fn remove_oldest(&self, max: u64) -> io::Result<()> {
        let mut modules = Vec::new();
        fs::create_dir_all(&self.directory)?;
        for entry in fs::read_dir(&self.directory)? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "cwasm")
                && let Ok(metadata) = fs::metadata(&path)
            {
                let used = fs::metadata(path.with_extension("b3")).and_then(|file| file.modified());
                modules.push((used.ok(), metadata.len(), path));
            }
        }
        modules.sort_unstable_by(|one, other| other.cmp(one));
        let mut total = 0_u64;
        for (_, bytes, path) in modules {
            total = total.saturating_add(bytes);
            if total > max {
                match cache::remove(&path) {
                    Err(error) if platform::files::is_busy(&error) => {}
                    removed => removed.and_then(|()| cache::remove(&path.with_extension("b3")))?,
                }
            }
        }
        Ok(())
    }

    /// Verifies or compiles the module at `path`, and returns its version.
    async fn obtain(
        &self,
        path: &Path,
        wasm: &[u8],
        memory: u64,
        code: u64,
        compiling: impl FnMut(u8),
    ) -> Result<Option<ChangeStamp>, ModuleError> {
        fs::create_dir_all(&self.directory).map_err(failed(&self.directory))?;
        let key = self.key()?;
        let digest = path.with_extension("b3");
        let found = version(path);
        if self.is_verified(&key, path) {
            return Ok(found);
        }
        let mut new =
            tempfile::NamedTempFile::new_in(&self.directory).map_err(failed(&self.directory))?;
        self.compile(wasm, Tier::from_path(path), memory, code, &mut new, compiling).await?;
        let hash = keyed_digest(&key, path, new.path()).map_err(failed(new.path()))?;
        // Another process may have compiled the module, too. Its file must stay, because the sandbox
        // of a worker allows one inode, not a path.
        let _turn = platform::locks::hold(&self.directory).map_err(failed(&self.directory))?;
        let found = version(path);
        if is_intact(&key, path) {
            return Ok(found);
        }
        fs::write(&digest, hash.to_hex().as_str()).map_err(failed(&digest))?;
        platform::files::replace(new, path).map_err(failed(path))?;
        Ok(version(path))
    }

    /// Compiles a module in a worker process, and writes the machine code to `to`.
    async fn compile(
        &self,
        wasm: &[u8],
        tier: Tier,
        memory: u64,
        code: u64,
        to: &mut tempfile::NamedTempFile,
        mut compiling: impl FnMut(u8),
    ) -> Result<(), ModuleError> {
        compiling(0);
        let mut command = Command::from(process::worker(&self.executable, "compile"));
        command
            .arg(memory.to_string())
            .args((tier == Tier::Baseline).then_some("--baseline"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true);
        let mut child = process::spawn(command).map_err(failed(&self.executable))?;
        let input = child.stdin.take();
        let output = child.stdout.take();
        let progress = estimate::report(child.id(), wasm, tier, compiling);
        let answer = async {
            if let Some(mut input) = input {
                // If the worker refuses the module early, it closes its stdin, and this write
                // fails. The answer contains the reason.
                let _ = input.write_all(wasm).await;
            }
            let closed = || ModuleError::Communication(FrameError::Closed);
            let mut output = output.ok_or_else(closed)?;
            match frames::next(&mut output).await.map_err(ModuleError::Communication)? {
                Some((Frame::Answer, bytes)) => {
                    serde_json::from_slice::<Result<(), Refused>>(&bytes)
                        .map_err(|error| ModuleError::Communication(error.into()))?
                        .map_err(ModuleError::Refused)?
                }
                _ => return Err(closed()),
            }
            if receive(output.take(code.saturating_add(1)), to).await? > code {
                return Err(ModuleError::TooLong { max: code });
            }
            // The code is complete only if the worker exits successfully.
            match child.wait().await {
                Ok(status) if status.success() => Ok(()),
                _ => Err(closed()),
            }
        };
        let answer = tokio::select! {
            answer = answer => answer,
            never = progress => match never {},
        };
        match answer {
            Err(ModuleError::Communication(FrameError::Closed)) => match child.wait().await {
                Ok(status) => Err(ModuleError::Crashed(status)),
                Err(error) => Err(ModuleError::Communication(error.into())),
            },
            result => result,
        }
    }

    /// Returns the compiled modules whose code is not the output of our compiler. If `remove` is
    /// set, removes them, so that they are compiled again. Skips modules compiled by other versions
    /// of Assize, because this version never executes them.
    pub fn verify(&self, remove: bool) -> Result<Vec<PathBuf>, ModuleError> {
        let entries = match fs::read_dir(&self.directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            other => other.map_err(failed(&self.directory))?,
        };
        let key = self.key()?;
        let mut replaced = Vec::new();
        for entry in entries {
            let path = entry.map_err(failed(&self.directory))?.path();
            let suffix = Tier::from_path(&path).suffix();
            if suffix.is_ok_and(|suffix| path.to_string_lossy().ends_with(&suffix))
                && !is_intact(&key, &path)
            {
                if remove {
                    fs::remove_file(&path).map_err(failed(&path))?;
                }
                replaced.push(path);
            }
        }
        replaced.sort();
        Ok(replaced)
    }

    pub(super) fn key_path(&self) -> PathBuf {
        self.directory.join("key")
    }

    /// Returns the secret, creating it if necessary. A new secret forces all modules to be
    /// recompiled.
    fn key(&self) -> Result<[u8; 32], ModuleError> {
        let path = self.key_path();
        let read = || -> Option<[u8; 32]> { fs::read(&path).ok()?.try_into().ok() };
        if let Some(key) = read() {
            return Ok(key);
        }
        let mut key = [0; 32];
        getrandom::fill(&mut key).map_err(|error| failed(&path)(error.into()))?;
        // Temporary files are readable only by their owner, so the secret stays private.
        let mut new = tempfile::NamedTempFile::new_in(&self.directory).map_err(failed(&path))?;
        new.write_all(&key).map_err(failed(&path))?;
        let Err(refused) = new.persist_noclobber(&path) else { return Ok(key) };
        // Another thread or process has created a secret in the meantime, or the file is corrupted.
        if let Some(key) = read() {
            return Ok(key);
        }
        platform::files::replace(refused.file, &path).map_err(failed(&path))?;
        Ok(key)
    }
}

/// Copies the output of a worker process to a file. Returns the number of bytes copied.
async fn receive(
    mut from: impl tokio::io::AsyncRead + Unpin,
    to: &mut tempfile::NamedTempFile,
) -> Result<u64, ModuleError> {
    let mut buffer = Vec::new();
    let mut received = 0;
    loop {
        buffer.clear();
        let mut piece = (&mut from).take(RECEIVE_BYTES);
        match piece
            .read_to_end(&mut buffer)
            .await
            .map_err(|error| ModuleError::Communication(error.into()))?
        {
            0 => return Ok(received),
            n => {
                to.write_all(&buffer).map_err(failed(to.path()))?;
                received += n as u64;
            }
        }
    }
}

/// Returns `true` if the compiled module at `path` matches its digest.
fn is_intact(key: &[u8; 32], path: &Path) -> bool {
    let expected = fs::read(path.with_extension("b3")).ok();
    let expected = expected.and_then(|hex| blake3::Hash::from_hex(hex).ok());
    expected.is_some_and(|expected| {
        keyed_digest(key, path, path).is_ok_and(|digest| digest == expected)
    })
}

/// Returns the digest of the code in `file` for the module at `path`. The digest covers the
/// module's name, so that one module's code and digest cannot be passed off as another's.
fn keyed_digest(key: &[u8; 32], path: &Path, file: &Path) -> io::Result<blake3::Hash> {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    let mut hasher = blake3::Hasher::new_keyed(key);
    hasher.update(&(name.len() as u64).to_le_bytes()).update(name);
    let is_long = fs::metadata(file)?.len() >= store::PARALLEL_HASH_BYTES_MIN as u64;
    let parallel =
        is_long.then(|| store::cores::on_all(|| hasher.update_mmap_rayon(file).map(drop)));
    parallel.flatten().unwrap_or_else(|| hasher.update_mmap(file).map(drop))?;
    Ok(hasher.finalize())
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use super::*;

    #[test]
    fn oldest_modules_are_removed() {
        let home = tempfile::tempdir().unwrap();
        let modules = Modules::new(&Cache::new(home.path()), Path::new("/"));
        fs::create_dir(&modules.directory).unwrap();
        for (name, age) in [("a", 3), ("b", 1), ("c", 2)] {
            let path = modules.directory.join(name);
            fs::write(path.with_extension("cwasm"), [0; 10]).unwrap();
            let used = fs::File::create(path.with_extension("b3")).unwrap();
            used.set_modified(SystemTime::now() - Duration::from_secs(age)).unwrap();
        }
        fs::write(modules.key_path(), [0; 32]).unwrap();
        let left = |max| {
            modules.remove_oldest(max).unwrap();
            let entries = fs::read_dir(&modules.directory).unwrap();
            let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
            names.sort();
            names
        };
        assert_eq!(left(30).len(), 7);
        assert_eq!(left(29), ["b.b3", "b.cwasm", "c.b3", "c.cwasm", "key"]);
        assert_eq!(left(0), ["key"]);
    }
}
