//! The services that a node offers only when asked, and the record of the last ones in `duties.json`.
//!
//! A restart must not end a service in silence. It does not repeat the last options either, because
//! a script that leaves one out means that.

use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use local::records::Records;
use serde::{Deserialize, Serialize};

const RECORD: &str = "last";

/// The settings below `node`, each of which has an option of the same name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Duties {
    pub http: Option<SocketAddr>,
    pub site: Option<PathBuf>,
    pub watch: bool,
    pub metrics: Option<SocketAddr>,
    pub dashboard: Option<SocketAddr>,
}

#[non_exhaustive]
pub struct Duty {
    /// The name of the option and of the setting.
    pub name: &'static str,
    pub value: Option<String>,
}

fn file(home: &Path) -> Records {
    Records(home.join("duties.json"))
}

impl Duties {
    /// Returns the duties of the store's last node that these lack.
    pub fn ended(&self, home: &Path) -> io::Result<Vec<Duty>> {
        let last: Self = file(home).read_or_discard()?.remove(RECORD).unwrap_or_default();
        let own = self.list();

        let mut ended = last.list();
        ended.retain(|old| own.iter().all(|new| new.name != old.name));
        Ok(ended)
    }

    pub fn remember(&self, home: &Path) -> io::Result<()> {
        if *self == Self::default() {
            return local::cache::remove(&file(home).0);
        }
        file(home).change(|records| _ = records.insert(RECORD.into(), self.clone()))
    }

    fn list(&self) -> Vec<Duty> {
        let text = |address: Option<SocketAddr>| address.map(|address| address.to_string());
        let values = [
            ("http", text(self.http)),
            ("site", self.site.as_ref().map(|site| site.display().to_string())),
            ("metrics", text(self.metrics)),
            ("dashboard", text(self.dashboard)),
        ];

        let given = values.into_iter().filter(|(_, value)| value.is_some());
        let given = given.chain(self.watch.then_some(("watch", None)));
        given.map(|(name, value)| Duty { name, value }).collect()
    }
}
