//! The table of types. Each row gives a default, and a value that is awkward for its type.

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use serde_with::{As, DisplayFromStr, DurationSeconds, Same, Seq};
use std::collections::{HashMap, HashSet};
use std::fmt::Debug;
use std::str::FromStr;
use std::time::Duration;

macro_rules! table {
    ($($(#[$attribute:meta])* $name:ident: $type:ty = $default:expr, $value:expr;)*) => {
        /// Both releases require all of these.
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        pub struct Required {
            $($(#[$attribute])* pub $name: $type,)*
        }

        /// The second release adds these.
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        #[serde(default)]
        pub struct Added {
            $($(#[$attribute])* $name: $type,)*
        }

        impl Required {
            pub fn new() -> Required {
                Required { $($name: $value,)* }
            }
        }

        impl Default for Added {
            fn default() -> Added {
                Added { $($name: $default,)* }
            }
        }

        impl Added {
            /// For each field, its name and a value in which only that field lacks its default.
            pub fn uses() -> Vec<(&'static str, Added)> {
                vec![$((stringify!($name), Added { $name: $value, ..Added::default() }),)*]
            }
        }
    };
}

table! {
    decimal: Decimal = Decimal::ZERO, parse("-1.50");
    uuid: uuid::Uuid = uuid::Uuid::nil(), uuid::Uuid::max();
    chrono_utc: chrono::DateTime<chrono::Utc> = Default::default(), parse("2016-12-31T23:59:60.5Z");
    chrono_offset: chrono::DateTime<chrono::FixedOffset> = Default::default(), parse("2030-01-01T00:00:00+05:45");
    chrono_date: chrono::NaiveDate = Default::default(), chrono::NaiveDate::MAX;
    chrono_delta: chrono::TimeDelta = Default::default(), chrono::TimeDelta::milliseconds(-1);
    jiff_timestamp: jiff::Timestamp = Default::default(), jiff::Timestamp::MIN;
    jiff_zoned: jiff::ZonedDateTime = parse("1970-01-01T00:00:00+01:00[+01:00]"), parse("2030-01-01T00:00:00+02:00[+02:00]");
    jiff_date: jiff::civil::Date = Default::default(), parse("2028-02-29");
    jiff_duration: jiff::SignedDuration = Default::default(), jiff::SignedDuration::from_millis(-1500);
    time_moment: time::OffsetDateTime = time::OffsetDateTime::UNIX_EPOCH, time::Date::MAX.midnight().assume_utc();
    time_date: time::Date = time::Date::MIN, time::Date::MAX;
    time_duration: time::Duration = Default::default(), time::Duration::milliseconds(-1);
    url: url::Url = parse("about:blank"), parse("HTTPS://Example.org:443/a b?q=\"");
    bytes: bytes::Bytes = Default::default(), vec![0, 255, b'"'].into();
    index_map: indexmap::IndexMap<String, u32> = Default::default(), pairs().rev().collect();
    index_set: indexmap::IndexSet<u32> = [1].into(), (0..9).rev().collect();
    imbl_vector: imbl::Vector<u32> = (0..9).collect(), (0..9).rev().collect();
    imbl_map: imbl::HashMap<String, u32> = Default::default(), pairs().collect();
    imbl_set: imbl::HashSet<i32> = (0..5).collect(), (0..9).collect();
    imbl_sorted: imbl::OrdMap<String, u32> = Default::default(), pairs().collect();
    #[serde(with = "As::<Seq<(Same, Same)>>")]
    with_pairs: HashMap<String, u32> = pairs().take(5).collect(), pairs().collect();
    #[serde(with = "As::<HashSet<DisplayFromStr>>")]
    with_set: HashSet<u32> = (0..5).collect(), (0..9).collect();
    #[serde(with = "As::<DisplayFromStr>")]
    with_text: u128 = 0, u128::MAX;
    #[serde(with = "As::<DurationSeconds<String>>")]
    with_seconds: Duration = Duration::ZERO, Duration::from_secs(90);
}

fn parse<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().unwrap()
}

fn pairs() -> impl DoubleEndedIterator<Item = (String, u32)> {
    (0..9).map(|number| (format!("key {number}"), number))
}
