//! Finds the rules of a time zone for a program's `TZ`.

use std::{env, fs::File, io::Read as _};

use tz::{LocalTimeType, TimeZone, TimeZoneSettings};

/// Maximum size of a zone's file. Real ones have a few kilobytes.
const FILE_BYTES_MAX: u64 = 1 << 20;

pub(super) struct Zones {
    /// `true` if the program may know the zone of this machine.
    knows_local: bool,
    /// The zone that the program has asked for last.
    last: Option<Zone>,
}

struct Zone {
    /// The value of `TZ`.
    setting: Option<String>,
    rules: TimeZone,
}

impl Zones {
    pub(super) fn new(knows_local: bool) -> Self {
        Self { knows_local, last: None }
    }

    /// Returns the offset and the name of a zone at a time. An unknown zone is UTC, as in every C
    /// library.
    pub(super) fn at(&mut self, setting: Option<String>, time: i64) -> LocalTimeType {
        let last = self.last.take().filter(|zone| zone.setting == setting).unwrap_or_else(|| {
            let rules = self.load(setting.as_deref()).unwrap_or_else(TimeZone::utc);
            Zone { setting, rules }
        });
        let found = self.last.insert(last).rules.find_local_time_type(time).ok().copied();
        let utc = || LocalTimeType::new(0, false, Some(b"UTC")).expect("a valid name");
        found.filter(|local| !local.time_zone_designation().is_empty()).unwrap_or_else(utc)
    }

    fn load(&self, setting: Option<&str>) -> Option<TimeZone> {
        let zones = TimeZoneSettings::new(TimeZoneSettings::DEFAULT_DIRECTORIES, |path| {
            let mut bytes = Vec::new();
            File::open(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
            Ok(bytes)
        });
        let local = platform::posix::process::local_zone();
        let name = setting.unwrap_or(&local).trim_start_matches(':');
        // Only the user may choose a file.
        let is_file = setting.is_none()
            || name.starts_with('/')
            || name.contains("..")
            || name.contains("localtime");
        let is_from_user =
            self.knows_local && (setting.is_none() || env::var("TZ").ok().as_deref() == setting);
        if is_file && !is_from_user {
            return None;
        }
        // Without dates, C libraries take those of the United States.
        let forms = [name.into(), format!("{name},M3.2.0,M11.1.0")];
        forms.iter().find_map(|form| zones.parse_posix_tz(form).ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn program_can_name_zones_but_not_files() {
        let offset =
            |zone: &str| Zones::new(true).at(Some(zone.into()), 1_690_000_000).ut_offset() / 3600;
        assert_eq!(["JST-9", ":Asia/Tokyo", "CET-1CEST"].map(offset), [9, 9, 2]);
        assert_eq!(
            ["/usr/share/zoneinfo/Asia/Tokyo", "../zoneinfo/Asia/Tokyo", "", "?"].map(offset),
            [0; 4]
        );
    }
}
