//! Releases with other hidden fields read each other's logs and snapshots, or refuse them.

use super::guesses::{Adjacent, Flat, Internal, Untagged, admit, beside, types};
use super::*;
use serde_json::{Value, json};

types! {
    struct Bare { item: u8 }
    struct Rated<const DEFAULT: u8> { item: u8, #[serde(default = "number::<DEFAULT>")] rate: u8 }
    struct Open { item: u8, #[serde(flatten)] rest: BTreeMap<String, u8> }
    struct RatedOpen<const DEFAULT: u8> {
        item: u8,
        #[serde(default = "number::<DEFAULT>")] rate: u8,
        #[serde(flatten)] rest: BTreeMap<String, u8>,
    }
    // The tracer takes the variant whose name sorts first for its sample.
    #[serde(tag = "op", content = "with")] enum ContentFirst { Add(u8), Clear, Undo }
    #[serde(tag = "op", content = "with")] enum UnitFirst { Abort, Add(u8), Clear, Undo }
}

const CLEAR: &[u8] = br#"{"op":"Clear"}"#;

fn number<const VALUE: u8>() -> u8 {
    VALUE
}

fn state(value: &str) -> String {
    format!(r#"{{"value":{value}}}"#)
}

fn save_again(mut machine: impl StateMachine, snapshot: &str) -> String {
    let mut bytes = Vec::new();
    machine.restore(&mut snapshot.as_bytes()).unwrap();
    machine.snapshot().unwrap()(&mut bytes).unwrap();
    String::from_utf8(bytes).unwrap()
}

fn record_of<T: Data>() -> Value {
    serde_json::from_str(holder::<T>(None).shape().unwrap().text()).unwrap()
}

/// The active version has written the value. `lost` is the path of the zero that the release must not drop.
#[track_caller]
fn reads<Own: Data, Active: Data>(value: &str, lost: Option<&str>) {
    let (mut machine, rules) = beside::<Own, Active>();
    let restored = machine.restore(&mut state(value).as_bytes()).map_err(|error| error.to_string());
    for (root, refusal) in [("command", rules.find_loss(value.as_bytes())), ("state.value", restored.err())] {
        let start = refusal.as_ref().and_then(|refusal| Some(refusal.split_once(" is 0")?.0.to_string()));
        assert_eq!(start.or(refusal), lost.map(|path| format!("`{root}{path}`")));
    }
}

#[test]
fn a_release_drops_a_zero_only_if_that_is_the_default_of_the_active_version() {
    types! {
        struct Required { item: u8, rate: u8 }
        struct Optional { item: u8, #[serde(skip_serializing_if = "Option::is_none")] rate: Option<u8> }
    }
    let order = r#"{"op":"Place","order":{"item":1,"rate":0}}"#;
    reads::<Internal<Bare>, Internal<Rated<7>>>(order, Some(".order.rate"));
    reads::<Internal<Bare>, Internal<Required>>(order, Some(".order.rate"));
    reads::<Internal<Bare>, Internal<Optional>>(order, Some(".order.rate"));
    reads::<Internal<Bare>, Internal<Optional>>(&order.replace('0', "null"), None);
    reads::<Internal<Bare>, Internal<Rated<0>>>(order, None);
    reads::<Adjacent<Bare>, Adjacent<Rated<7>>>(&order.replace("order", "with"), Some(".with.rate"));
    reads::<Flat<Bare>, Flat<Rated<7>>>(r#"{"id":1,"item":1,"rate":0}"#, Some(".rate"));

    type Pair<A, B> = (Untagged<A>, Untagged<B>);
    let pair = r#"[{"item":1,"rate":0},{"item":1,"rate":0}]"#;
    reads::<Pair<Rated<0>, Bare>, Pair<Rated<0>, Rated<7>>>(pair, Some("[1].rate"));
    reads::<Pair<Bare, Rated<7>>, Pair<Rated<0>, Rated<7>>>(pair, None);
}

#[test]
fn a_zero_is_not_lost_if_the_release_reads_it_or_has_retired_it() {
    fn is_zero(rate: &u8) -> bool {
        *rate == 0
    }
    types! {
        struct Terse { item: u8, #[serde(default, skip_serializing_if = "is_zero")] rate: u8 }
        struct Aliased { item: u8, #[serde(alias = "rate")] tax: u8 }
        struct Plain { item: u8, retired: u8 }
    }
    let order = r#"{"id":1,"item":1,"rate":0}"#;
    reads::<Flat<Terse>, Flat<Rated<7>>>(order, None);
    reads::<Flat<Aliased>, Flat<Rated<7>>>(order, None);
    reads::<Flat<Open>, Flat<Rated<7>>>(order, None);
    reads::<Flat<Bare>, Flat<Plain>>(&order.replace("rate", "retired"), None);
}

#[test]
fn retiring_a_field_does_not_drop_its_hidden_namesake() {
    types! {
        struct Plain { #[serde(default)] retired: u8 }
    }
    let both = state(r#"[{"retired":1},{"id":1,"item":1,"retired":5}]"#);
    assert!(load::<(Plain, Flat<Bare>)>(&both).unwrap_err().contains("`state.value[1].retired` is 5"));
    assert!(load::<(Plain, Flat<Plain>)>(&both.replace(r#""item":1,"#, "")).is_ok());
    assert!(load::<(Untagged<Plain>, Flat<Bare>)>(&both).unwrap_err().contains("[1].retired` is 5"));
}

/// The release after a `Holder`. It lists nothing as retired.
#[derive(Clone, Serialize, Deserialize)]
struct Successor<T> {
    value: Option<T>,
}

impl<T: Data> Service for Successor<T> {
    type Command = T;
    type Reply = ();

    fn apply(&mut self, _: T, _: &mut Context<'_, Self>) {}
}

#[test]
fn the_next_release_may_delete_a_retired_hidden_field_and_no_other() {
    /// Returns what is left of the value, which is the same in a command and in a state.
    #[track_caller]
    fn read<Own: Data, Active: Data>(value: &str) -> Result<String, String> {
        let mut machine = Typed::new(Successor::<Own> { value: None });
        let rules = adopt(&mut machine, Some(record_of::<Active>().to_string().as_bytes())).unwrap().unwrap();
        let (command, loaded) =
            (rules.conform(value.as_bytes()).unwrap(), machine.restore(&mut state(value).as_bytes()));
        assert_eq!(rules.find_loss(&command).is_some(), loaded.is_err());
        loaded.map_err(|error| error.to_string())?;
        let rest = serde_json::to_string(&machine.value).unwrap();
        assert_eq!(rest.as_bytes(), &*command);
        Ok(rest)
    }
    types! {
        struct Plain { item: u8, #[serde(default = "number::<7>")] retired: u8 }
        struct Namesake { item: u8, #[serde(default = "number::<7>")] retired: u8 }
        #[serde(deny_unknown_fields)] struct Strict { item: u8 }
        #[serde(tag = "op")] enum Kind<A, B> { Plain(A), Other(B) }
        #[serde(untagged)] enum Variant { Plain { item: u8, #[serde(default)] retired: u8 } }
    }
    type Pair<A, B> = (Untagged<A>, Untagged<B>);
    for number in [0, 5] {
        let old = format!(r#"{{"item":1,"retired":{number}}}"#);
        assert_eq!(read::<Untagged<Bare>, Untagged<Plain>>(&old).unwrap(), r#"{"item":1}"#);
        assert_eq!(read::<Untagged<Strict>, Untagged<Plain>>(&old).unwrap(), r#"{"item":1}"#);
        assert_eq!(read::<Untagged<Open>, Untagged<Plain>>(&old).unwrap(), r#"{"item":1}"#);
        let flat = old.replace('{', r#"{"id":1,"#);
        assert_eq!(read::<Flat<Bare>, Flat<Plain>>(&flat).unwrap(), r#"{"id":1,"item":1}"#);

        let pair = format!("[{old},{old}]");
        let rest = read::<Pair<Bare, Namesake>, Pair<Plain, Namesake>>(&pair);
        assert_eq!(rest.unwrap(), format!(r#"[{{"item":1}},{old}]"#));
        let refusal = read::<Pair<Bare, Bare>, Pair<Plain, Namesake>>(&pair).unwrap_err();
        assert!(refusal.contains(&format!("`state.value[1].retired` is {number}")), "{refusal}");

        assert!(read::<Untagged<Bare>, Variant>(&old).is_ok());
        type Beside<A, B> = (Flat<A>, Untagged<B>);
        let refusal = read::<Beside<Bare, Bare>, Beside<Plain, Namesake>>(&format!("[{flat},{old}]"));
        assert!(refusal.unwrap_err().contains("`state.value[1].retired`"));

        let tagged = ["Plain", "Other"].map(|tag| old.replace('{', &format!(r#"{{"op":"{tag}","#)));
        let loads = tagged
            .map(|one| read::<Untagged<Kind<Bare, Bare>>, Untagged<Kind<Namesake, Namesake>>>(&one).is_ok());
        assert_eq!(loads, [true, false]);
    }
}

#[test]
fn a_hidden_field_counts_in_digests_from_its_upgrade_until_its_retirement() {
    /// Whether another `rate`, and another `item`, change the digest.
    fn counts<Own: Data, Active: Data>(value: &str) -> [bool; 2] {
        let digest = |value: &str| {
            let (mut machine, _) = beside::<Own, Active>();
            machine.restore(&mut state(value).as_bytes()).unwrap();
            machine.digest_job().unwrap()().unwrap()
        };
        ['3', '2'].map(|digit| digest(value) != digest(&value.replace(digit, "9")))
    }
    let (flat, tagged) = (r#"{"id":1,"item":2,"rate":3}"#, r#"{"op":"Place","order":{"item":2,"rate":3}}"#);
    assert_eq!(counts::<Flat<Rated<7>>, Flat<Bare>>(flat), [false, true]);
    assert_eq!(counts::<Internal<Rated<7>>, Internal<Bare>>(tagged), [false, true]);
    assert_eq!(counts::<Flat<Rated<7>>, Flat<Rated<7>>>(flat), [true, true]);
    assert_eq!(counts::<Internal<Rated<7>>, Internal<Rated<7>>>(tagged), [true, true]);

    types! { struct Plain { item: u8, #[serde(default)] retired: u8 } }
    assert_eq!(counts::<Flat<Plain>, Flat<Plain>>(&flat.replace("rate", "retired")), [false, true]);
    assert_eq!(counts::<Internal<Plain>, Internal<Plain>>(&tagged.replace("rate", "retired")), [false, true]);
}

#[test]
fn a_zero_is_no_data_under_a_record_of_release_0_6() {
    let (mut record, mut machine) = (record_of::<Untagged<Rated<7>>>(), holder::<Untagged<Bare>>(None));
    record["hidden"].take();
    let rules = adopt(&mut machine, Some(record.to_string().as_bytes())).unwrap().unwrap();
    let order = r#"{"item":1,"rate":0}"#;
    assert_eq!(rules.find_loss(order.as_bytes()), None);
    machine.restore(&mut state(order).as_bytes()).unwrap();
}

#[test]
fn the_writer_marks_a_zero_while_no_record_tells_its_defaults() {
    let (mut writer, order) = (holder::<Untagged<Rated<7>>>(None), r#"{"item":1,"rate":0}"#);
    let command = admit(&*adopt(&mut writer, Some(b"")).unwrap().unwrap(), order).unwrap();
    assert!(holder::<Untagged<Bare>>(None).shape().unwrap().validate(command.as_bytes()).is_err());
    assert!(load::<Untagged<Bare>>(&save_again(writer, &state(order))).is_err());
}

#[test]
fn the_order_of_adjacent_variants_does_not_matter() {
    types! { #[serde(tag = "op", content = "with")] enum Units { Clear } }
    assert_eq!(beside::<UnitFirst, ContentFirst>().1.conform(CLEAR).as_deref(), Ok(CLEAR));
    assert_eq!(beside::<ContentFirst, Units>().1.conform(CLEAR).as_deref(), Ok(CLEAR));
}

#[test]
fn a_variant_without_content_has_the_outcome_that_the_recorded_release_gave_it() {
    for (is_of_0_6, has_retired) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut record = record_of::<ContentFirst>();
        record["types"][1]["choice"]["Undo"]["retired"] = has_retired.into();
        if is_of_0_6 {
            record["hidden"].take();
            record["types"][0]["record"]["fields"]["with"] = json!({"type": "any"});
        }
        let record = record.to_string().into_bytes();
        let same = adopt(&mut holder::<ContentFirst>(None), Some(&record));
        for rules in [same, adopt(&mut holder::<UnitFirst>(None), Some(&record))] {
            assert_eq!(rules.unwrap().unwrap().conform(CLEAR).is_err(), is_of_0_6 && has_retired);
        }
    }
}

/// Release 0.6 refuses a command that lacks a required field, and a record whose optional field has no default.
#[test]
fn the_record_lets_release_0_6_apply_a_variant_without_content() {
    let content = &record_of::<ContentFirst>()["types"][0]["record"]["fields"]["with"];
    assert_eq!(*content, json!({"type": "any", "optional": true, "default": "null"}));
    assert!(matches!(serde_json::from_str(r#"{"op":"Clear","with":null}"#), Ok(ContentFirst::Clear)));
}

#[test]
fn a_canary_saves_no_default_that_the_active_version_lacks() {
    #[track_caller]
    fn check<Own: Data, Active: Data>(snapshot: &str) {
        assert_eq!(save_again(beside::<Own, Active>().0, snapshot).replace(['\t', ' '], ""), snapshot);
        load::<Active>(snapshot).unwrap();
    }
    types! {
        #[serde(deny_unknown_fields)] struct Strict { item: u8 }
        #[serde(deny_unknown_fields)] struct Wider { a: Option<u8>, b: Option<u8>, item: u8, #[serde(default)] c: Vec<u8> }
        struct Noted { item: u8, note: Option<String>, #[serde(flatten)] rest: BTreeMap<String, u8> }
    }
    let orders = state(r#"[{"item":1,"a":0},{"item":2,"rate":3},{"item":3}]"#);
    check::<Vec<RatedOpen<0>>, Vec<Open>>(&orders);
    check::<Vec<RatedOpen<7>>, Vec<Open>>(&orders);
    check::<Vec<Noted>, Vec<Open>>(&orders);
    check::<Internal<Wider>, Internal<Strict>>(&state(r#"{"op":"Place","order":{"item":1}}"#));
    check::<BTreeMap<u8, Noted>, BTreeMap<u8, Open>>(&state(r#"{"5":{"item":1}}"#));
    check::<(RatedOpen<7>, Open), (Open, Open)>(&state(r#"[{"item":1},{"item":1,"rate":7}]"#));
    check::<(Noted, f32), (Open, f32)>("extended\n{\"value\":[{\"item\":1},F2139095040]}");
}

#[test]
fn a_command_carries_no_default_into_a_flattened_map() {
    let rules = beside::<Vec<RatedOpen<7>>, Vec<Open>>().1;
    let admitted = admit(&*rules, r#"[{"item":1,"rate":7},{"item":2,"rate":3}]"#);
    assert_eq!(admitted.unwrap(), r#"[{"item":1},{"item":2,"rate":3}]"#);
}

#[test]
fn the_refusal_of_a_first_flattened_field_names_the_remedy() {
    let refusal = adopt(&mut holder::<Open>(None), Some(record_of::<Bare>().to_string().as_bytes()));
    assert!(refusal.err().unwrap().contains("without `#[serde(flatten)]`"));
}

#[test]
fn a_recursive_enum_has_a_whole_outline() {
    macro_rules! filter {
        ($($variant:ident $name:ident)*) => {types! {
            #[serde(untagged)]
            enum Filter<T> {
                Number(i64),
                Text(String),
                List(Vec<Filter<T>>),
                $($variant { $name: Box<Filter<T>>, left: Box<Filter<T>>, right: Vec<Filter<T>> },)*
                Leaf(T),
            }
        }};
    }
    filter!(A a B b C c D d E e F f G g H h U u);
    reads::<Filter<Bare>, Filter<Rated<7>>>(
        r#"{"u":1,"left":{"item":1,"rate":0},"right":[]}"#,
        Some(".left.rate"),
    );
}

#[test]
fn only_a_new_version_may_widen_an_integer_and_it_takes_the_wider_values_after_the_upgrade() {
    let narrow = record_of::<BTreeMap<u8, u32>>().to_string();
    let same_version =
        super::super::adopt(&mut holder::<BTreeMap<u16, u64>>(None), Some(narrow.as_bytes()), 1);
    assert!(same_version.err().unwrap().contains("needs a new version"));
    let mut next = Typed::new(Holder::<BTreeMap<u16, u64>, 2> { value: None, restores: 0 });
    let rules = super::super::adopt(&mut next, Some(narrow.as_bytes()), 1).unwrap().unwrap();
    for (command, fits) in
        [(r#"{"255":4294967295}"#, true), (r#"{"256":0}"#, false), (r#"{"0":4294967296}"#, false)]
    {
        let results = [rules.admit(command.as_bytes()), rules.conform(command.as_bytes())];
        assert_eq!(results.map(|result| result.is_ok()), [fits; 2], "{command}");
    }
    let narrowed =
        super::super::adopt(&mut next, Some(record_of::<BTreeMap<u16, u128>>().to_string().as_bytes()), 1);
    assert!(narrowed.is_err());
}
