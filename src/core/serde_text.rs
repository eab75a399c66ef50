//! Lets programs store positions and ids with serde.

#[doc(hidden)]
pub use {alloc::string::String, serde_core as serde};

/// Implements serde's traits for a type, with the text that it displays and parses.
#[macro_export]
macro_rules! serde_as_text {
    ($type:ty) => {
        impl $crate::serde_text::serde::Serialize for $type {
            fn serialize<S: $crate::serde_text::serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.collect_str(self)
            }
        }

        impl<'de> $crate::serde_text::serde::Deserialize<'de> for $type {
            fn deserialize<D: $crate::serde_text::serde::Deserializer<'de>>(
                from: D,
            ) -> Result<Self, D::Error> {
                let text =
                    <$crate::serde_text::String as $crate::serde_text::serde::Deserialize>::deserialize(
                        from,
                    )?;
                text.parse().map_err($crate::serde_text::serde::de::Error::custom)
            }
        }
    };
}

serde_as_text!(crate::protocol::safety::value_list::Position);
