//! Finds the command or the query that a request names. The service's code fixes the names, so no caller can
//! add one.

use crate::answers::ReplyEstimate;
use crate::request_metrics::Series;
use serde::de::{self, Deserialize, DeserializeOwned, Deserializer, Visitor};
use std::collections::BTreeMap;

/// The label of all calls whose name the service has not declared.
const UNKNOWN: &str = "(unknown)";

/// The commands of a service, or its queries.
pub struct Methods {
    named: BTreeMap<String, Method>,
    unknown: Method,
}

pub struct Method {
    pub series: Series,
    pub replies: ReplyEstimate,
}

/// A deserializer that only notes the variants of the enum that asks it for a value.
struct VariantProbe<'a>(&'a mut &'static [&'static str]);

impl Methods {
    pub fn new(path: &str, names: &[String]) -> Methods {
        let method = |name: &str| Method {
            series: Series::new(&[("path", path), ("name", name)]),
            replies: ReplyEstimate::default(),
        };
        let named = names.iter().filter(|name| *name != UNKNOWN).map(|name| (name.clone(), method(name)));
        Methods { named: named.collect(), unknown: method(UNKNOWN) }
    }

    /// A call is `"name"` or `{"name": arguments}`. Only its beginning is parsed.
    pub fn find(&self, call: &[u8]) -> &Method {
        let call = call.trim_ascii_start();
        let mut json = serde_json::Deserializer::from_slice(call.strip_prefix(b"{").unwrap_or(call));
        String::deserialize(&mut json).ok().and_then(|name| self.named.get(&name)).unwrap_or(&self.unknown)
    }

    /// Without names there are none, because they would only repeat the metrics of the path.
    pub fn series(&self) -> impl Iterator<Item = &Series> + Clone {
        let unknown = (!self.named.is_empty()).then_some(&self.unknown);
        self.named.values().chain(unknown).map(|method| &method.series)
    }
}

/// The names of an enum's variants in JSON. Other types, and enums with `tag` or `untagged`, have none.
pub fn variant_names<T: DeserializeOwned>() -> Vec<String> {
    let mut names = &[][..];
    let _ = T::deserialize(VariantProbe(&mut names)); // It always fails.
    names.iter().map(|name| String::from(*name)).collect()
}

impl<'de> Deserializer<'de> for VariantProbe<'_> {
    type Error = de::value::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
        Err(de::Error::custom("the probe has no value"))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        *self.0 = variants;
        self.deserialize_any(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        visitor.visit_newtype_struct(self)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct seq
        tuple tuple_struct map struct identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ptr;

    #[derive(serde::Deserialize)]
    #[serde(rename_all = "snake_case")]
    enum Command {
        CheckOut {},
        Count,
    }

    #[test]
    fn only_an_enum_has_names() {
        assert_eq!(variant_names::<Command>(), ["check_out", "count"]);
        assert!(variant_names::<String>().is_empty() && variant_names::<BTreeMap<String, u8>>().is_empty());
    }

    #[test]
    fn a_call_is_found_however_its_json_is_spelled_and_all_others_share_one_method() {
        let methods = Methods::new("/v1/commands", &variant_names::<Command>());
        for call in [r#""count""#, " {\n \"count\" : {}}", r#"{"c\u006funt":null}"#] {
            assert!(ptr::eq(methods.find(call.as_bytes()), &methods.named["count"]), "{call}");
        }
        for call in ["", "{", "7", r#""counts""#, r#"["count"]"#, r#"{"other":"count"}"#, r#""\ud800""#] {
            assert!(ptr::eq(methods.find(call.as_bytes()), &methods.unknown), "{call}");
        }
        assert_eq!(methods.series().count(), 3);
    }
}
