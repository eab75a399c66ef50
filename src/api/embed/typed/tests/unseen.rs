//! A type that the tests of whole clusters share with the unit tests.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// No outline reaches into this, because its error names no field.
#[derive(Clone, Debug, Serialize)]
#[serde(transparent)]
pub struct Unseen<T>(T);

impl<'de, T: DeserializeOwned> Deserialize<'de> for Unseen<T> {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let value = serde_json::Value::deserialize(from)?;
        serde_json::from_value(value).map(Unseen).map_err(|_| serde::de::Error::custom("it is invalid"))
    }
}
