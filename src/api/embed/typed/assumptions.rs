//! What shapes, digests and snapshots assume of serde and of the compiler, although neither promises it.
//!
//! These guesses reach stored data. If an update of serde or of Rust fails one of these tests, adapt the
//! code that the test names so that it gives the same result as before.

use super::json::{self, Form};
use super::trace::schema_of;
use super::{Codec, Context, Service};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::any::type_name;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap, HashSet, VecDeque};
use std::marker::PhantomData;
use std::sync::Arc;

#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
struct Taking<T>(#[serde(skip)] PhantomData<fn(T)>);

impl<T> Clone for Taking<T> {
    fn clone(&self) -> Self {
        Taking(PhantomData)
    }
}

impl<T: Serialize + DeserializeOwned + 'static> Service for Taking<T> {
    type Command = T;
    type Reply = ();

    fn apply(&mut self, _: T, _: &mut Context<'_, Self>) {}
}

/// The recorded form of a command of this type, and of the first type that it refers to.
fn traced<T: Serialize + DeserializeOwned + 'static>() -> (Value, Value) {
    let shape: Value = serde_json::to_value(&*schema_of::<Taking<T>>()).unwrap();
    (shape["commands"].clone(), shape["types"][0].clone())
}

fn complaint<T: DeserializeOwned>(value: Value) -> String {
    serde_json::from_value::<T>(value).err().unwrap().to_string()
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Strict {
    #[serde(alias = "former")]
    count: u8,
    note: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "op")]
enum Tagged {
    Open { door: u8 },
    Close,
}

/// `Tracer::complaint` finds required fields, strict structs and tags by these sentences.
#[test]
fn errors_begin_with_fixed_words_and_quote_names_in_backticks() {
    assert_eq!(complaint::<Strict>(json!({})), "missing field `count`");
    assert!(complaint::<Strict>(json!({"x": 0})).starts_with("unknown field `x`"));
    assert_eq!(complaint::<Tagged>(json!({})), "missing field `op`");
    assert_eq!(complaint::<Tagged>(json!({"op": "x"})), "unknown variant `x`, expected `Open` or `Close`");
    let record = &traced::<Strict>().1["record"];
    assert_eq!((&record["others"], &record["fields"]["note"]["optional"]), (&json!("refused"), &json!(true)));
    assert_eq!(record["fields"]["count"].get("optional"), None);
}

/// `Prober::member` finds aliases by that name, and by the variant of that enum.
#[test]
fn derived_code_lists_aliases_and_reads_each_name_into_an_enum_called_field() {
    let fields = &traced::<Strict>().1["record"]["fields"];
    assert_eq!(fields["count"]["aliases"], json!(["former"]));
    assert_eq!(fields["note"].get("aliases"), None);
}

/// `Tracer::trace_opaque` and `Tracer::trace_map` tell by these requests that serde buffers a value.
#[test]
fn a_tagged_or_untagged_enum_asks_for_any_value_and_a_flattened_struct_for_identifiers() {
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Number(u8),
    }
    #[derive(Serialize, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        rest: BTreeMap<String, u8>,
    }
    let variants = &traced::<Tagged>().0["record"]["fields"]["op"]["type"]["choice"];
    assert!(
        variants["Open"]["type"]["record"]["fields"]["door"].is_object() && variants["Close"].is_object()
    );
    assert_eq!((traced::<Untagged>().0, traced::<Flat>().1), (json!("any"), json!("any")));
}

/// `Tracer::trace_struct` tells such an enum from a struct by that name.
#[test]
fn an_enum_with_tag_and_content_reads_its_tag_with_a_visitor_of_a_fixed_name() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "op", content = "with")]
    enum Adjacent {
        Open(u8),
    }
    assert_eq!(traced::<Adjacent>().1["record"]["fields"]["with"]["optional"], true);
}

/// `Tracer::trace` calls a part checked if its visitor makes another type than the wanted one.
#[test]
fn a_conversion_shows_in_the_type_of_the_visitor_and_a_pointer_does_not() {
    #[derive(Serialize, Deserialize)]
    #[serde(from = "u8")]
    struct Converted(u8);
    impl From<u8> for Converted {
        fn from(number: u8) -> Converted {
            Converted(number)
        }
    }
    assert_eq!(traced::<Converted>().0, json!({"checked": {"scalar": "u8"}}));
    assert_eq!(traced::<Option<Box<usize>>>().0, json!({"option": {"scalar": "u64"}}));
    assert_eq!(traced::<Box<str>>().0, json!({"scalar": "String"}));
    assert_eq!(super::type_names::base_name(type_name::<Arc<str>>()), "Arc");
}

/// `Tracer::trace_once` takes two parts with the same names for the same type.
#[test]
fn the_name_of_a_visitor_tells_generic_structs_apart_and_ends_a_recursion() {
    #[derive(Serialize, Deserialize)]
    struct Chain<T> {
        value: T,
        next: Option<Box<Chain<T>>>,
    }
    let (pair, first) = traced::<(Chain<u8>, Chain<bool>)>();
    assert_eq!(pair, json!({"tuple": [{"ref": 0}, {"ref": 1}]}));
    assert_eq!(first["record"]["fields"]["next"]["type"], json!({"option": {"ref": 0}}));
}

/// `json::is_hashed` and `json::is_set` know collections only by the names of their types.
#[test]
fn collections_hand_themselves_to_the_serializer_under_their_usual_names() {
    let (map, set): (HashMap<u8, u8>, HashSet<u8>) = (0..10).map(|key| ((key, 0), key)).collect();
    let (sorted_map, sorted_set): (BTreeMap<u8, u8>, BTreeSet<u8>) =
        (0..10).map(|key| ((key, 0), key)).collect();
    let sorted = json::encode(&(sorted_map, sorted_set), Form::Exact).unwrap();
    assert_eq!(json::encode(&(map, set), Form::Exact).unwrap(), sorted);
    assert!(json::maps_hashed::<std::iter::Map<std::collections::hash_set::Iter<'_, u8>, fn(&u8)>>());
    assert_eq!(json::encode(&VecDeque::from([2, 1]), Form::Exact).unwrap(), b"[2,1]");
    for (_, part) in [traced::<HashSet<u8>>(), traced::<BTreeSet<u8>>(), traced::<BinaryHeap<u8>>()] {
        assert_eq!(part, json!({"set": {"scalar": "u8"}}));
    }
    assert_eq!(traced::<VecDeque<u8>>().1, json!({"list": {"scalar": "u8"}}));
}

/// The binary encoder knows bytes by the name of their type, and writes them as `bin 8`.
#[test]
fn a_vector_of_bytes_hands_over_references_to_u8() {
    assert!(Codec::MessagePack.encode(&vec![200_u8, 201]).unwrap().ends_with(&[0xc4, 2, 200, 201]));
}
