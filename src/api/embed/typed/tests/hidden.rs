//! A canary refuses the hidden arguments that would stop the former release, and no others.

use super::guesses::{
    Adjacent, Cancel, Either, Flat, Formula, Id, Internal, New, Old, Untagged, admit, beside, types,
};
use super::*;

types! {
    struct Both<A, B> { #[serde(flatten)] first: A, #[serde(flatten)] second: B }
    struct Keyed<K, T> { key: K, item: T }
    struct Item<T> { item: T }
    struct Key<K> { key: K }
    #[serde(deny_unknown_fields)] struct Strict<T> { item: T }
    #[serde(try_from = "String")] struct Pair(String);
    enum Buy { Buy }
    enum Sell { Sell }
}

impl TryFrom<String> for Pair {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Pair, &'static str> {
        (text == "EUR/USD").then_some(Pair(text)).ok_or("it is no pair")
    }
}

/// The former release decodes each command without a loss, so the canary must leave its content alone.
#[track_caller]
fn allows<Own: Data, Active: Data>(commands: &[&str]) {
    let (rules, old) = (beside::<Own, Active>().1, holder::<Active>(None).shape().unwrap());
    for command in commands {
        assert_eq!(old.validate(command.as_bytes()), Ok(()), "{command}");
        assert_eq!(admit(&*rules, command).map(|text| text.replace('\t', "")).as_deref(), Ok(*command));
    }
}

#[track_caller]
fn refuses<Own: Data, Active: Data>(command: &str, words: &str) {
    assert!(holder::<Active>(None).shape().unwrap().validate(command.as_bytes()).is_err());
    let refusal = admit(&*beside::<Own, Active>().1, command).unwrap_err();
    assert!(refusal.contains(words), "{refusal}");
}

/// The fields of `Old` or `New` stand at the `@`.
#[track_caller]
fn check_fee<Own: Data, Active: Data>(pattern: &str) {
    let with = |more: &str| pattern.replace('@', &format!(r#""price":"3"{more}"#));
    allows::<Own, Active>(&[&with("")]);
    refuses::<Own, Active>(&with(r#","fee":"5""#), r#".fee` is "5", and its default is "0""#);
    assert_eq!(admit(&*beside::<Own, Active>().1, &with(r#","fee":"0""#)), Ok(with("")));
}

/// The canary has `New` for `T`, and the former release has `Old`.
macro_rules! guards_fee {
    ($type:ty, $pattern:expr $(, $allowed:expr)*) => {{
        type Command<T> = $type;
        check_fee::<Command<New>, Command<Old>>($pattern);
        allows::<Command<New>, Command<Old>>(&[$($allowed),*]);
    }};
}

#[test]
fn a_flattened_option_gains_a_field() {
    guards_fee!(Flat<Option<T>>, r#"{"id":1,@}"#, r#"{"id":1}"#);
    guards_fee!(Both<Option<T>, Option<Cancel>>, r#"{@,"order":1}"#, r#"{"order":1}"#, "{}");
    guards_fee!(
        Flat<Option<Internal<T>>>,
        r#"{"id":1,"op":"Place","order":{@}}"#,
        r#"{"id":1,"op":"Clear"}"#
    );
    guards_fee!(Both<T, Option<Key<Pair>>>, "{@}", r#"{"price":"1","key":"EUR/USD"}"#);
    guards_fee!(Either<Cancel, Flat<Option<Both<Key<Id>, Option<T>>>>>, r#"{"id":1,"key":1,@}"#);
}

#[test]
fn a_flattened_option_is_added() {
    refuses::<Flat<Option<Old>>, Flat<()>>(r#"{"id":1,"price":"3"}"#, "`price` is new");
    refuses::<Flat<Option<Key<Pair>>>, Flat<()>>(r#"{"id":1,"key":"EUR/USD"}"#, "`key` is new");
    allows::<Flat<Option<Old>>, Flat<()>>(&[r#"{"id":1}"#]);
}

#[test]
fn untagged_enums_are_nested() {
    guards_fee!(Untagged<Untagged<T>>, "{@}");
    guards_fee!(Either<Either<Id, Cancel>, Either<Vec<T>, T>>, "{@}", "1", "[]", r#"{"order":1}"#);
    guards_fee!(Either<Cancel, Keyed<Id, Either<Cancel, T>>>, r#"{"key":1,"item":{@}}"#, r#"{"key":"a","item":{"order":1}}"#);
    guards_fee!(Either<Cancel, Adjacent<Either<Id, T>>>, r#"{"op":"Place","with":{@}}"#);
}

#[test]
fn only_types_tell_variants_apart() {
    guards_fee!(
        Either<Keyed<u8, New>, Keyed<String, T>>,
        r#"{"key":"a","item":{@}}"#,
        r#"{"key":1,"item":{"price":"1","fee":"5"}}"#
    );
    guards_fee!(
        Either<Both<Key<Buy>, T>, Both<Key<Sell>, New>>,
        r#"{"key":"Buy",@}"#,
        r#"{"key":"Sell","price":"1","fee":"5"}"#
    );
    guards_fee!(Either<Item<Cancel>, Item<T>>, r#"{"item":{@}}"#, r#"{"item":{"order":1}}"#);
    guards_fee!(Either<Keyed<u8, u8>, Keyed<String, T>>, r#"{"key":"a","item":{@}}"#);
    guards_fee!(
        Either<Keyed<u8, u8>, Keyed<String, Internal<T>>>,
        r#"{"key":"a","item":{"op":"Place","order":{@}}}"#
    );
    guards_fee!(Either<Vec<Cancel>, Vec<T>>, "[{@},{@}]", r#"[{"order":1}]"#);
}

#[test]
fn variants_share_names() {
    guards_fee!(Either<Keyed<u8, T>, Item<T>>, r#"{"key":1,"item":{@}}"#);
    guards_fee!(Either<Keyed<u8, T>, Item<T>>, r#"{"item":{@}}"#);
    guards_fee!(Either<Flat<T>, New>, r#"{"id":1,@}"#, r#"{"price":"1","fee":"5"}"#);
}

#[test]
fn the_search_passes_awkward_neighbours() {
    guards_fee!(Untagged<Strict<Strict<T>>>, r#"{"item":{"item":{@}}}"#);
    guards_fee!(Untagged<(u8, (u8, Id), T)>, "[1,[2,3],{@}]");
    guards_fee!(Untagged<(Vec<u8>, T)>, "[[],{@}]");
    guards_fee!(Untagged<Keyed<BTreeMap<String, Cancel>, T>>, r#"{"key":{},"item":{@}}"#);
    guards_fee!(Untagged<Keyed<serde_json::Value, T>>, r#"{"key":{"fee":[1]},"item":{@}}"#);
    guards_fee!(Flat<Item<Formula<T>>>, r#"{"id":1,"item":{"op":"Leaf","of":{@}}}"#);
    guards_fee!(Either<Key<Pair>, T>, "{@}", r#"{"key":"EUR/USD"}"#);
}

#[test]
fn fields_may_move_while_the_former_release_takes_them() {
    let both = r#"{"price":"1","order":1}"#;
    allows::<Both<Old, Cancel>, Both<Option<Old>, Option<Cancel>>>(&[both]);
    allows::<Both<Option<Old>, Option<Cancel>>, Both<Old, Cancel>>(&[both]);
    allows::<Both<Old, Cancel>, Both<Old, BTreeMap<String, u8>>>(&[both]);
    allows::<Either<Old, Cancel>, Either<Id, Either<Cancel, Old>>>(&[r#"{"order":1}"#, r#"{"price":"1"}"#]);
    allows::<Either<Keyed<u8, u8>, Strict<u8>>, Either<Strict<u8>, Keyed<u8, u8>>>(&[
        r#"{"key":1,"item":1}"#,
    ]);
}

#[test]
fn a_variant_without_a_sample_is_not_taken_for_its_neighbour() {
    type Command<T> = Either<Keyed<IpAddr, T>, Keyed<Pair, New>>;
    allows::<Command<New>, Command<Old>>(&[r#"{"key":"EUR/USD","item":{"price":"1","fee":"5"}}"#]);
}

#[test]
fn a_canary_applies_an_adjacent_variant_without_content() {
    types! { #[serde(tag = "op", content = "with")] enum Command<T> { Place(T), Clear } }
    let (rules, command) = (beside::<Command<New>, Command<Old>>().1, &br#"{"op":"Clear"}"#[..]);
    assert_eq!(rules.conform(command).as_deref(), Ok(command));
}

#[test]
fn a_call_that_waits_is_not_decoded_again() {
    static DECODINGS: AtomicU32 = AtomicU32::new(0);
    types! { #[serde(from = "u8")] struct Counted(u8); }
    impl From<u8> for Counted {
        fn from(number: u8) -> Counted {
            DECODINGS.fetch_add(1, Ordering::Relaxed);
            Counted(number)
        }
    }
    let rules = beside::<Untagged<Keyed<Counted, New>>, Untagged<Keyed<Counted, Old>>>().1;
    for fee in [5, 0] {
        let command = format!(r#"{{"key":1,"item":{{"price":"1","fee":"{fee}"}}}}"#);
        let [first, second] = [(); 2].map(|()| (admit(&*rules, &command), DECODINGS.load(Ordering::Relaxed)));
        assert_eq!(first, second);
        assert_eq!(first.0.is_ok(), fee == 0);
    }
}
