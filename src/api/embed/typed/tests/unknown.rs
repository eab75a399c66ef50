//! The door refuses an argument that a command's type would skip, and no argument that it takes.

use super::guesses::{Adjacent, Cancel, Either, Flat, Internal, types};
use super::*;

types! {
    enum Till { Pay { #[serde(alias = "amount")] euros: u64, #[serde(default)] tip: Option<Tip> }, Close }
    struct Tip { #[serde(default)] cents: u8 }
    struct Skipping {
        #[serde(default, skip_serializing_if = "Vec::is_empty")] notes: Vec<String>,
        #[serde(default, skip_serializing)] _trace: serde_json::Value,
        #[serde(skip_deserializing)] total: u8,
        #[serde(skip)] _cache: u8,
        #[serde(default, rename(serialize = "out", deserialize = "in"))] turned: u8,
    }
    struct Wrapper<T> { #[serde(alias = "former")] inner: T }
}

/// Returns the reason of a refusal. A replica asks an exact shape only about the members, and must get the same.
#[track_caller]
fn refusal(shape: &Shape, command: &[u8]) -> Option<String> {
    let reason = |judgement: Judgement| match judgement.ruling {
        Ruling::Refused(reply) => Some(String::from_utf8(reply).unwrap()),
        _ => None,
    };
    let whole = reason(shape.judge(command));
    if shape.is_exact() {
        assert_eq!(reason(shape.judge_members(command)), whole);
    }
    whole
}

/// Each command passes as it is, and is refused with an unknown member in place of any `@`.
#[track_caller]
fn check<T: Data>(patterns: &[&str]) {
    let shape = holder::<T>(None).shape().unwrap();
    for pattern in patterns {
        assert_eq!(refusal(&shape, pattern.replace('@', "").as_bytes()), None, "{pattern}");
        for (at, _) in pattern.match_indices('@') {
            for value in ["50", "0", "false", "null", r#"{"a":[]}"#] {
                let command = format!(r#"{}, "if_free" : {value} {}"#, &pattern[..at], &pattern[at..]);
                assert_eq!(
                    refusal(&shape, command.replace('@', "").as_bytes()).as_deref(),
                    Some(r#"{"malformed":"the command has no argument or field `if_free`"}"#),
                    "{command}"
                );
            }
        }
    }
}

/// Checks a type where the shape describes it, and wherever serde hides it.
#[track_caller]
fn check_anywhere<T: Data>(pattern: &str) {
    check::<T>(&[pattern]);
    check::<Wrapper<T>>(&[&format!(r#"{{"former":{pattern}@}}"#)]);
    check::<BTreeMap<String, Vec<Option<T>>>>(&[&format!(r#"{{"a":[null,{pattern},{pattern}]}}"#)]);
    check::<Internal<Wrapper<T>>>(&[&format!(r#"{{"order":{{"former":{pattern}@}},"op":"Place"@}}"#)]);
    check::<Adjacent<T>>(&[&format!(r#"{{"op":"Place","with":{pattern}@}}"#)]);
    check::<Flat<Wrapper<T>>>(&[&format!(r#"{{"id":1,"inner":{pattern}@}}"#)]);
    check::<Either<Cancel, T>>(&[pattern]);
}

#[test]
fn aliases_defaults_and_escaped_names_are_known() {
    check_anywhere::<Till>(r#"{"Pay":{"euros":3@}}"#);
    check_anywhere::<Till>(r#"{ "Pay": { "amount": 3, "tip": {"c\u0065nts": 5@} @} }"#);
    check_anywhere::<Till>(r#"{"Pay":{"euros":3,"tip":[5]@}}"#);
    check_anywhere::<Till>(r#""Close""#);
}

#[test]
fn fields_that_only_one_direction_has_are_known() {
    check_anywhere::<Skipping>(r#"{"notes":[],"_trace":{"id":1},"total":7,"in":1@}"#);
    let shape = holder::<Skipping>(None).shape().unwrap();
    assert!(refusal(&shape, br#"{"_cache":1}"#).unwrap().contains("`_cache`"));
}

#[test]
fn maps_and_json_values_take_any_member() {
    check::<Flat<BTreeMap<String, u8>>>(&[r#"{"z":1,"id":1,"a":2,"a":3}"#]);
    check::<Flat<HashMap<String, Tip>>>(&[r#"{"z":{"cents":1@},"y":{},"x":{},"id":1}"#]);
    check::<Internal<serde_json::Value>>(&[r#"{"order":{"b":[{"c":null}],"a":0},"op":"Place"@}"#]);
    check::<Internal<BTreeMap<IpAddr, u8>>>(&[r#"{"op":"Place","order":{"0::0:1":1}@}"#]);
}

#[test]
fn variants_without_fields_and_aliases_of_flattened_variants_are_known() {
    types! { enum Kind { #[serde(alias = "Void")] Cancel(Cancel) } }
    check::<Flat<Kind>>(&[r#"{"id":1,"Void":{"order":1@}@}"#]);
    check::<Flat<Option<Kind>>>(&[r#"{"id":1,"Void":{"order":1@}@}"#, r#"{"id":1@}"#]);
    check::<Internal<u8>>(&[r#"{"op":"Clear"@}"#]);
    check::<Flat<Adjacent<u8>>>(&[r#"{"id":1,"op":"Clear","with":null@}"#]);
}

#[test]
fn a_drawn_default_hides_no_unknown_member() {
    fn draw() -> u32 {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        NEXT.fetch_add(1, Ordering::Relaxed)
    }
    types! { struct Order { #[serde(default = "draw")] key: u32, size: u8 } }
    check::<Order>(&[r#"{"size":1@}"#]);
    check::<Internal<Order>>(&[r#"{"op":"Place","order":{"size":1@}@}"#]);
}

#[test]
fn an_argument_in_the_wrong_object_is_unknown() {
    let shape = holder::<Internal<Tip>>(None).shape().unwrap();
    assert!(refusal(&shape, br#"{"op":"Place","order":{},"cents":5}"#).unwrap().contains("`cents`"));
}

#[test]
fn a_named_service_checks_its_own_commands_in_both_codecs() {
    types! { struct Named; }
    impl Service for Named {
        type Command = Tip;
        type Reply = ();
        const NAME: Option<&'static str> = Some("tips");

        fn apply(&mut self, _: Tip, _: &mut Context<'_, Self>) {}
    }
    let shape = Typed::new(Named).shape().unwrap();
    for codec in [Codec::Json, Codec::MessagePack] {
        let is_refused = |service: &str, name: &str| {
            refusal(&shape, &codec.encode(&(service, BTreeMap::from([(name, 5)]))).unwrap()).is_some()
        };
        assert!(is_refused("tips", "cent") && !is_refused("tips", "cents") && !is_refused("other", "cent"));
    }
}
