//! Chooses the version of a crate, and checks that its programs can be planned.

use cargo_plan::published::needs_newer_rust;
use eval::Mode;
use fetch::{
    FetchError,
    crate_versions::{Listing, Registry},
};
use local::tree::{self, Tree};
use platform::paths::Real as _;
use serde::{Deserialize, de::DeserializeOwned};

use crate::{
    crates::{self, About, CrateName, Pin, RUST_VERSION, Table, Version},
    machine::{Call, PackageOrigin, Result, error::crates::CrateError, notice::Notice},
    release,
};

/// Maximum number of versions that are downloaded in the search for one that supports our Rust.
const CANDIDATES_MAX: usize = 32;

/// Chooses versions for the compiler of one set.
pub(crate) struct Chooser<'c> {
    call: &'c Call,
    set: &'c Tree,
    rust: String,
}

/// The field `facts` of `rust.published`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Facts {
    has_lock: bool,
    has_programs: bool,
    rust_version: Option<String>,
    #[serde(flatten)]
    about: About,
}

/// The field `planned` of `rust.published`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Planned {
    programs: Vec<String>,
    /// The `rust-version` of each compiled package that declares one.
    rust_versions: Vec<String>,
}

/// The result for a version that has no other fault than its need for a newer Rust.
enum Checked {
    Fit(Pin),
    TooNew(CrateError),
}

impl<'c> Chooser<'c> {
    /// Returns `None` if the set is too old, or has no Rust.
    pub(crate) fn new(call: &'c Call, set: &'c Tree) -> Result<Option<Self>> {
        let mut chooser = Self { call, set, rust: String::new() };
        let rust: Option<String> = chooser.evaluate(&Table::default(), RUST_VERSION)?;

        // The text becomes part of a manifest for cargo.
        let Some(rust) = rust.filter(|text| text.parse::<Version>().is_ok()) else {
            return Ok(None);
        };
        chooser.rust = rust;
        Ok(Some(chooser))
    }

    /// Returns the named version, or else the newest that supports our Rust. The `known` pin saves
    /// the checks, if it has that version.
    pub(crate) fn choose(&self, name: &CrateName, known: Option<&Pin>) -> Result<Pin> {
        if let Some(version) = &name.version {
            return match known {
                Some(pin) => Ok(pin.clone()),
                None => match self.check(name, &version.to_string())? {
                    Checked::Fit(pin) => Ok(pin),
                    Checked::TooNew(error) => Err(error.into()),
                },
            };
        }

        let text = name.name.clone();
        let newest = match self.ask(move |registry| registry.newest(&text))? {
            Some(newest) if newest.name == name.name => newest,
            found => {
                let similar = found.and_then(|found| format!("crate:{}", found.name).parse().ok());
                let similar = similar.map(|other: CrateName| other.with_target(name.target));
                return Err(CrateError::Unknown { name: name.clone(), similar }.into());
            }
        };
        let pin = match known.filter(|pin| is_release(&pin.version, &newest.suitable)) {
            Some(pin) => pin.clone(),
            None => self.first_fit(name, &newest.suitable)?,
        };

        let newer =
            Some(newest.version.as_str()).filter(|newest| !is_release(&pin.version, newest));
        let version = pin.version.to_string();
        self.call.machine.tell(Notice::ChoseCrate {
            name,
            version: &version,
            newer,
            rust: &self.rust,
        });
        Ok(pin)
    }

    /// Returns the first version from `first` downwards that supports our Rust.
    fn first_fit(&self, name: &CrateName, first: &str) -> Result<Pin> {
        let error = match self.check(name, first)? {
            Checked::Fit(pin) => return Ok(pin),
            Checked::TooNew(error) => error,
        };

        let mut version = first.to_owned();
        for _ in 1..CANDIDATES_MAX {
            let text = name.name.clone();
            let older = self.ask(move |registry| registry.before(&text, &version))?;
            let Some(older) = older else { break };
            if let Checked::Fit(pin) = self.check(name, &older)? {
                return Ok(pin);
            }
            version = older;
        }
        Err(error.into())
    }

    /// Fails for a version that no builder could build.
    fn check(&self, package: &CrateName, version: &str) -> Result<Checked> {
        let pin = self.look_up(package, version)?;
        let (name, version) = (package.name.clone(), pin.version.to_string());
        let too_new = |needs: &[String]| {
            let needed = needs.iter().find(|needed| needs_newer_rust(needed, &self.rust))?.clone();
            let (name, version, compiler) = (name.clone(), version.clone(), self.rust.clone());
            Some(Checked::TooNew(CrateError::NeedsRust { name, version, needed, compiler }))
        };

        let facts: Facts = self.field(package, &pin, "facts")?;
        if !facts.has_programs {
            return Err(CrateError::Library { name, version }.into());
        }
        if let Some(checked) = too_new(facts.rust_version.as_slice()) {
            return Ok(checked);
        }
        if !facts.has_lock {
            return Err(CrateError::NoLock { name, version }.into());
        }

        // This downloads the dependencies, so it comes last.
        let planned: Planned = self.field(package, &pin, "planned")?;
        if planned.programs.is_empty() {
            return Err(CrateError::Library { name, version }.into());
        }
        Ok(too_new(&planned.rust_versions)
            .unwrap_or(Checked::Fit(Pin { about: facts.about, ..pin })))
    }

    fn look_up(&self, package: &CrateName, wanted: &str) -> Result<Pin> {
        let (name, version) = (package.name.clone(), wanted.to_owned());
        let listing = {
            let (name, version) = (name.clone(), version.clone());
            self.ask(move |registry| registry.look_up(&name, &version))?
        };
        let (version, hash) = match listing {
            Listing::Available { version: found, hash } if let Ok(found) = found.parse() => {
                (found, hash)
            }
            Listing::Yanked => return Err(CrateError::Yanked { name, version }.into()),
            Listing::Ambiguous => return Err(CrateError::Ambiguous { name, version }.into()),
            _ => return Err(CrateError::NoVersion { name, version }.into()),
        };

        let (hash, target) = (hash.to_string(), package.triple());
        Ok(Pin { name, version, hash, target, about: About::default() })
    }

    fn ask<T: Send + 'static>(
        &self,
        question: impl FnOnce(Registry<'_>) -> Result<T, FetchError> + Send + 'static,
    ) -> Result<T> {
        let rust = self.rust.clone();
        let asked = self
            .call
            .fetching(move |config, scratch| question(Registry { rust: &rust, config, scratch }));
        asked.map(|(answer, _)| answer)
    }

    fn field<T: DeserializeOwned>(&self, name: &CrateName, pin: &Pin, field: &str) -> Result<T> {
        let mut table = Table::default();
        table.insert(name, pin.clone());
        self.evaluate(&table, &format!("\"{name}\".{field}"))
    }

    fn evaluate<T: DeserializeOwned>(&self, table: &Table, attribute: &str) -> Result<T> {
        let scratch = tree::scratch(self.call.machine.cache())?;
        table.write(scratch.path())?;
        let mut request = release::request(self.set, attribute, Mode::Json)?;
        crates::redirect_to(&mut request, &scratch.path().real()?);

        let origin = PackageOrigin::Undelivered(self.set.path.clone());
        let json = self.call.run_evaluation(&origin, &mut request)?.json.unwrap_or_default();
        Ok(serde_json::from_str(&json).map_err(std::io::Error::from)?)
    }
}

/// Returns `true` if two versions differ at most in the part after `+`, which cargo may omit.
fn is_release(version: &Version, other: &str) -> bool {
    other.parse().is_ok_and(|other| version.cmp_precedence(&other).is_eq())
}
