//! Dates in the format `YYYY-MM-DD`, in UTC.

use std::fmt;

/// A date in the Gregorian calendar, from 1970 to 9999.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Day(u64);

impl Day {
    /// Parses `YYYY-MM-DD`. Returns `None` for any other format, and for a day that does not exist.
    pub fn parse(text: &str) -> Option<Self> {
        let bytes = text.as_bytes();
        let digits = |at: &[usize]| at.iter().all(|n| bytes[*n].is_ascii_digit());
        if bytes.len() != 10
            || bytes[4] != b'-'
            || bytes[7] != b'-'
            || !digits(&[0, 1, 2, 3, 5, 6, 8, 9])
        {
            return None;
        }
        let number = |range: std::ops::Range<usize>| text[range].parse::<u64>().ok();
        let (year, month, day) = (number(0..4)?, number(5..7)?, number(8..10)?);
        let leap = |year: u64| {
            year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400))
        };
        let lengths = [31, 28 + u64::from(leap(year)), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
        let month = usize::try_from(month).ok()?.checked_sub(1)?;
        if year < 1970 || day < 1 || day > *lengths.get(month)? {
            return None;
        }
        let years: u64 = (1970..year).map(|year| 365 + u64::from(leap(year))).sum();
        Some(Self(years + lengths[..month].iter().sum::<u64>() + day - 1))
    }

    /// Returns the day that contains `time`, which is given in seconds since the Unix epoch.
    pub fn from_time(time: u64) -> Self {
        Self(time / 86_400)
    }

    /// Returns the first second after this day, in seconds since the Unix epoch.
    pub fn end(self) -> u64 {
        (self.0 + 1) * 86_400
    }

    /// Returns `true` if the day is over at `now`, which is given in seconds since the Unix epoch.
    pub fn is_over(self, now: u64) -> bool {
        now / 86_400 > self.0
    }
}

impl fmt::Display for Day {
    /// Formats the day as `YYYY-MM-DD`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Count days from 0000-03-01 in 400-year eras, so that a leap day is the last day of
        // its year.
        let days = self.0 + 719_468;
        let (era, day) = (days / 146_097, days % 146_097);
        let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
        let day = day - (365 * year + year / 4 - year / 100);
        let month = (5 * day + 2) / 153;
        let day = day - (153 * month + 2) / 5 + 1;
        let (month, next) = if month < 10 { (month + 3, 0) } else { (month - 9, 1) };
        write!(f, "{:04}-{month:02}-{day:02}", era * 400 + year + next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_dates_are_parsed() {
        for (text, expected) in [
            ("1970-01-01", 0),
            ("1970-12-31", 364),
            ("1972-02-29", 789),
            ("1972-03-01", 790),
            ("2000-02-29", 11_016),
            ("2000-03-01", 11_017),
            ("2026-11-22", 20_779),
            ("2100-03-01", 47_541),
            ("9999-12-31", 2_932_896),
        ] {
            assert_eq!(Day::parse(text), Some(Day(expected)), "{text}");
        }
        for bad in [
            "",
            "2026-1-1",
            "2026-11-31",
            "2025-02-29",
            "2100-02-29",
            "1969-12-31",
            "2026-13-01",
            "2026-00-01",
            "2026-01-00",
            "2026/01/01",
            "2026-01/01",
            "+026-01-01",
            "2026-+1-01",
            "2026-01-+1",
            "2026-01-011",
        ] {
            assert_eq!(Day::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn day_lasts_until_midnight() {
        let day = Day::parse("1970-01-02").unwrap();
        assert!(!day.is_over(0) && !day.is_over(86_400) && !day.is_over(2 * 86_400 - 1));
        assert!(day.is_over(2 * 86_400));
    }

    #[test]
    fn formatted_day_is_parsed_again() {
        for n in 0..60_000 {
            let day = Day(n);
            assert_eq!(Day::parse(&day.to_string()), Some(day));
            assert_eq!(
                (Day::from_time(day.end() - 1), Day::from_time(day.end())),
                (day, Day(n + 1))
            );
        }
    }
}
