//! Takes apart the names that the compiler gives to types.

/// The name of a type without its module and its parameters.
pub fn base_name(name: &str) -> &str {
    name.split('<').next().and_then(|path| path.rsplit(':').next()).unwrap_or(name)
}

/// The name of a type without the wrappers and the spellings that accept the same values.
pub fn bare(name: &str) -> &str {
    match ["Box", "Arc", "Rc"].iter().find_map(|pointer| unwrap(name, pointer)) {
        Some(inner) => bare(inner),
        None if name == "usize" => "u64",
        None if name == "isize" => "i64",
        None if name == "str" || name == std::any::type_name::<String>() => "String",
        None => name,
    }
}

pub fn unwrap<'a>(name: &'a str, wrapper: &str) -> Option<&'a str> {
    name.split_once('<').filter(|_| base_name(name) == wrapper)?.1.strip_suffix('>')
}

/// Whether serde has added a field of this type to name a variant.
pub fn is_tag(name: &str) -> bool {
    name == "str" || name.ends_with("AdjacentlyTaggedEnumVariant")
}
