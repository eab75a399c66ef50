//! The integer types of Rust, by the names that a shape gives them. A new version may widen one.

/// Whether the second type is another one, which has all values of the first.
pub fn is_wider([narrow, wide]: [&str; 2]) -> bool {
    let ranges = range(narrow).zip(range(wide));
    narrow != wide && ranges.is_some_and(|((least, most), (lower, higher))| lower <= least && most <= higher)
}

/// Whether this JSON is an integer that the narrow type lacks. The key of a map has quotes around it.
pub fn needs_wider(json: &[u8], types @ [narrow, _]: [&str; 2]) -> bool {
    let Some((least, most)) = range(narrow).filter(|_| is_wider(types)) else { return false };
    let digits = str::from_utf8(json).unwrap_or_default().trim_matches('"');
    digits.parse().is_ok_and(|number: u128| number > most)
        || digits.parse().is_ok_and(|number: i128| number < least)
}

fn range(name: &str) -> Option<(i128, u128)> {
    let (sign, bits) = name.split_at_checked(1)?;
    let unused = u128::BITS - bits.parse().ok().filter(|bits| [8, 16, 32, 64, 128].contains(bits))?;
    match sign {
        "u" => Some((0, u128::MAX >> unused)),
        "i" => Some((i128::MIN >> unused, u128::MAX >> (unused + 1))),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wider_type_has_every_value_and_only_its_new_ones_need_it() {
        assert!([["u32", "u64"], ["u32", "i64"], ["i8", "i128"]].into_iter().all(is_wider));
        let others =
            [["u32", "i32"], ["i8", "u64"], ["u64", "u32"], ["f32", "f64"], ["u8", "u8"], ["int", "u8"]];
        assert!(!others.into_iter().any(is_wider));
        let needs = |json: &str| needs_wider(json.as_bytes(), ["i8", "i16"]);
        assert_eq!(
            ["127", "128", "-128", "-129", "\"200\"", "null"].map(needs),
            [false, true, false, true, true, false]
        );
    }
}
