//! No replica ends because of a guess (invariant 33), and real differences are still found.

use super::unseen::Unseen;
use super::*;

macro_rules! types {
    ($($item:item)*) => {$(
        #[derive(Clone, Debug, Serialize, Deserialize)]
        $item
    )*};
}

pub(super) use types;

types! {
    #[serde(from = "String")] pub struct Amount(String);
    pub struct Old { price: Amount }
    pub struct New { price: Amount, #[serde(default = "zero")] fee: Amount, #[serde(skip_serializing_if = "Option::is_none")] note: Option<u8> }
    #[serde(untagged)] pub enum Untagged<T> { Only(T) }
    #[serde(tag = "op")] pub enum Internal<T> { Clear, Place { order: T } }
    #[serde(tag = "op", content = "with")] pub enum Adjacent<T> { Clear, Place(T) }
    pub struct Flat<T> { id: u8, #[serde(flatten)] rest: T }
    pub enum Chain<T> { Link(Box<Chain<T>>), End(u8, Option<T>) }
    #[serde(untagged)] pub enum Id { Text(String), Number(u8) }
    #[serde(untagged)] pub enum Many<T> { Name(String), Cancel { id: Id }, One(T), All(Vec<T>), Any { any: Vec<Many<T>> } }
    #[serde(untagged)] pub enum Either<A, B> { First(A), Second(B) }
    #[serde(tag = "op")] pub enum Formula<T> { Sum { left: Box<Formula<T>>, right: Box<Formula<T>> }, Leaf { of: T } }
    pub struct Cancel { order: u8 }
}

/// Reading drops the sign of a zero, as with a decimal.
impl From<String> for Amount {
    fn from(text: String) -> Amount {
        Amount(text.replace("-0.00", "0.00"))
    }
}

fn zero() -> Amount {
    Amount("0".into())
}

/// A release, and its rules under the shape of another.
pub(super) fn beside<Own: Data, Active: Data>() -> (Typed<Holder<Own, 2>>, Box<dyn CommandRules>) {
    let mut machine = Typed::new(Holder { value: None, restores: 0 });
    let rules = adopt(&mut machine, Some(holder::<Active>(None).shape().unwrap().text().as_bytes()));
    (machine, rules.unwrap().unwrap())
}

pub(super) fn admit(rules: &dyn CommandRules, command: &str) -> Result<String, String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    rules.admit(command.as_bytes()).map(|bytes| text(&bytes)).map_err(|reply| text(&reply).replace('\\', ""))
}

fn digest_of(value: impl Data) -> u64 {
    let machine = holder(Some(value));
    digest::of_shape(&*machine, &machine.shape().unwrap().schema).unwrap()
}

#[test]
fn a_canary_omits_a_hidden_default_and_refuses_other_values() {
    type Nest<T> = Internal<Vec<BTreeMap<String, Chain<T>>>>;
    let formula = (0..3).fold(r#"{"op":"Leaf","of":{@}}"#.to_string(), |left, _| {
        format!(r#"{{"op":"Sum","left":{left},"right":{{"op":"Leaf","of":{{"price":"1"}}}}}}"#)
    });
    let table = [
        (beside::<Internal<New>, Internal<Old>>().1, r#"{"op":"Place","order":{@}}"#, ".order"),
        (beside::<Adjacent<New>, Adjacent<Old>>().1, r#"{"op":"Place","with":{@}}"#, ".with"),
        (beside::<Flat<New>, Flat<Old>>().1, r#"{"id":1,@}"#, ""),
        (
            beside::<Flat<Nest<New>>, Flat<Nest<Old>>>().1,
            r#"{"id":1,"op":"Place","order":[{"a":{"End":[1,{@}]}}]}"#,
            ".order[0].a.End[1]",
        ),
        (beside::<Untagged<New>, Untagged<Old>>().1, "{@}", ""),
        (beside::<Many<New>, Many<Old>>().1, "[{@}]", "[0]"),
        (
            beside::<(Id, Many<New>), (Id, Many<Old>)>().1,
            r#"[1,{"any":[{"any":[{"any":[{@}]}]}]}]"#,
            "[1].any[0].any[0].any[0]",
        ),
        (beside::<Flat<Either<Cancel, New>>, Flat<Either<Old, Cancel>>>().1, r#"{"id":1,@}"#, ""),
        (
            beside::<Flat<Internal<Chain<New>>>, Flat<Internal<Chain<Old>>>>().1,
            r#"{"id":1,"op":"Place","order":{"Link":{"Link":{"Link":{"End":[1,{@}]}}}}}"#,
            ".order.Link.Link.Link.End[1]",
        ),
        (beside::<Formula<New>, Formula<Old>>().1, &formula, ".left.left.left.of"),
    ];
    for (rules, pattern, path) in table {
        let with = |more: &str| pattern.replace('@', &format!(r#""price":"3"{more}"#));
        assert_eq!(admit(&*rules, &with(r#","fee":"0""#)), Ok(with("")));
        let refusal = admit(&*rules, &with(r#","fee":"5""#)).unwrap_err();
        assert!(
            refusal.contains(&format!(r#"`command{path}.fee` is "5", and its default is "0""#)),
            "{refusal}"
        );
        // Serde does not tell which fields of a flattened struct it skips.
        assert!(
            path.is_empty() || admit(&*rules, &with(r#","note":1"#)).unwrap_err().contains("`note` is new")
        );
    }
}

#[test]
fn a_canary_refuses_only_what_no_untagged_variant_of_the_active_version_takes() {
    types! {
        struct Refund { order: u8, fee: u8 }
        struct Wrapper<T> { value: T }
        struct Noted<T> { value: T, note: Option<u8> }
    }
    let rules = beside::<Either<Refund, Cancel>, Untagged<Cancel>>().1;
    assert!(admit(&*rules, r#"{"order":1,"fee":0}"#).unwrap_err().contains("`fee` is new"));
    let rules = beside::<Either<Old, Cancel>, Untagged<Cancel>>().1;
    assert!(admit(&*rules, r#"{"price":"1"}"#).unwrap_err().contains("is new"));

    type Wrapped<T> = Untagged<Wrapper<T>>;
    for (rules, command) in [
        (rules, r#"{"order":1}"#),
        (beside::<Either<New, Refund>, Either<Refund, Old>>().1, r#"{"order":1,"fee":5}"#),
        (beside::<Either<Refund, Cancel>, Either<Refund, Cancel>>().1, r#"{"order":1,"fee":5}"#),
        (beside::<Many<New>, Many<Old>>().1, r#"{"any":["a",{"id":1},{"id":"b"},[]]}"#),
        (beside::<Either<Old, Cancel>, Either<Cancel, BTreeMap<String, String>>>().1, r#"{"price":"1"}"#),
        (beside::<Wrapped<Noted<Old>>, Wrapped<Wrapper<Old>>>().1, r#"{"value":{"value":{"price":"1"}}}"#),
    ] {
        assert_eq!(admit(&*rules, command), Ok(command.into()));
    }
}

#[test]
fn an_empty_value_is_data_if_its_writer_has_another_default() {
    let (mut canary, rules) = beside::<Unseen<New>, Unseen<Old>>();
    let command = admit(&*rules, r#"{"price":"1","fee":""}"#).unwrap();
    let old = holder::<Unseen<Old>>(None).shape().unwrap();
    assert!(old.validate(command.as_bytes()).unwrap_err().contains(r#"`command.fee` is """#));
    assert_eq!(canary.shape().unwrap().validate(command.as_bytes()), Ok(()));

    let (unmarked, mut marked) = (r#"{"value":{"price":"1","fee":""}}"#, Vec::new());
    canary.restore(&mut unmarked.as_bytes()).unwrap();
    canary.snapshot().unwrap()(&mut marked).unwrap();
    canary.restore(&mut &marked[..]).unwrap();
    let loads = [unmarked, str::from_utf8(&marked).unwrap()].map(|text| load::<Unseen<Old>>(text).is_ok());
    assert_eq!(loads, [true, false]);
}

#[test]
fn a_hidden_time_may_change_its_spelling_and_must_keep_its_offset() {
    types! { #[serde(from = "String")] struct Utc(String); }
    impl From<String> for Utc {
        fn from(_: String) -> Utc {
            Utc("2030-01-01T00:00:00Z".into())
        }
    }
    let (mut canary, _) = beside::<Internal<Utc>, Internal<String>>();
    let mut load = |time: &str| {
        canary.restore(&mut save(Internal::Place { order: format!("2030-01-01T{time}") }).unwrap().as_bytes())
    };
    assert!(["00:00:00Z", "00:00:00.000Z", "00:00:00+00:00"].iter().all(|time| load(time).is_ok()));
    let refusal = load("05:45:00+05:45").unwrap_err().to_string();
    assert!(refusal.contains(r#"`state.value.order` is "2030-01-01T05:45:00+05:45""#), "{refusal}");
}

#[test]
fn a_hash_set_that_writes_its_elements_itself_is_sorted_in_a_command() {
    struct GenericHashSet([u8; 3]);
    impl Serialize for GenericHashSet {
        fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            use serde::ser::SerializeSeq;
            let mut elements = to.serialize_seq(None)?;
            self.0.iter().try_for_each(|element| elements.serialize_element(element))?;
            elements.end()
        }
    }
    let set = || GenericHashSet([2, 200, 10]);
    for codec in [Codec::Json, Codec::MessagePack] {
        let command = codec.encode(&(set(), Some(Box::new(set())), Ok::<_, ()>(set()), [2, 1])).unwrap();
        assert_eq!(Codec::of(&command), codec);
        assert_eq!(&*Codec::json_of(&command), br#"[[10,2,200],[10,2,200],{"Ok":[10,2,200]},[2,1]]"#);
    }
}

#[test]
fn an_older_release_drops_only_what_the_writer_has_flagged() {
    let (_, rules) = beside::<Unseen<New>, Unseen<Old>>();
    let old = holder::<Unseen<Old>>(None).shape().unwrap();
    let [free, costly] = [0, 5].map(|fee| format!(r#"{{"price":"0","fee":"{fee}"}}"#));
    let flagged = admit(&*rules, &free).unwrap();
    assert_eq!(flagged, "{\"price\":\"0\",\"fee\"\t:\"0\"}");
    assert_eq!(old.validate(flagged.as_bytes()), Ok(()));
    assert_eq!(rules.identify(flagged.as_bytes()), rules.identify(free.as_bytes()));
    let loss = old.validate(admit(&*rules, &costly).unwrap().as_bytes()).unwrap_err();
    assert!(loss.contains(r#"`command.fee` is "5""#), "{loss}");

    let mut equal = holder::<Unseen<New>>(None);
    let shape = equal.shape().unwrap();
    assert_eq!(admit(&*adopt(&mut equal, Some(shape.text().as_bytes())).unwrap().unwrap(), &free), Ok(free));
}

#[test]
fn a_rollback_drops_hidden_defaults_and_no_data() {
    type State<T> = (Vec<Untagged<T>>, f32);
    let roll_back = |fees: [&str; 2], float| {
        let orders =
            fees.map(|fee| Untagged::Only(New { price: zero(), fee: Amount(fee.into()), note: None }));
        let ((mut canary, _), mut bytes) = (beside::<State<New>, State<Old>>(), Vec::new());
        canary.restore(&mut save((orders.to_vec(), float)).unwrap().as_bytes()).unwrap();
        canary.snapshot().unwrap()(&mut bytes).unwrap();
        canary.restore(&mut &bytes[..]).unwrap();
        load::<State<Old>>(str::from_utf8(&bytes).unwrap())
    };
    // Infinity needs the extended form.
    for float in [1.0, f32::INFINITY] {
        assert_eq!(roll_back(["0", "0"], float).unwrap().0.len(), 2);
        for fees in [["0", "5"], ["5", "0"], ["5", "5"]] {
            let at = usize::from(fees[0] == "0");
            let refusal = roll_back(fees, float).unwrap_err();
            assert!(refusal.contains(&format!(r#"`state.value[0][{at}].fee` is "5""#)), "{refusal}");
        }
    }
}

#[test]
fn a_struct_may_lose_all_its_fields_if_they_are_defaults() {
    types! { struct Empty {} }
    let snapshot = |flag| format!(r#"{{"value":{{"op":"Place","order":{{"fee"{flag}:"0"}}}}}}"#);
    assert_eq!(["\t", ""].map(|flag| load::<Internal<Empty>>(&snapshot(flag)).is_ok()), [true, false]);
}

#[test]
fn a_hidden_list_must_not_lose_elements() {
    let (mut canary, _) = beside::<Internal<BTreeSet<u8>>, Internal<Vec<u8>>>();
    let mut load = |order: Vec<u8>| canary.restore(&mut save(Internal::Place { order }).unwrap().as_bytes());
    assert!(load(vec![1, 3]).is_ok() && load(Vec::new()).is_ok());
    let refusal = load(vec![3, 1, 3]).unwrap_err().to_string();
    assert!(
        refusal.contains("`state.value.order` is [3,1,3]") && refusal.contains("only [1,3]"),
        "{refusal}"
    );
}

#[test]
fn a_canary_with_a_drawn_default_does_not_advise_the_upgrade() {
    fn draw() -> u32 {
        static NEXT: AtomicU32 = AtomicU32::new(1);
        NEXT.fetch_add(1, Ordering::Relaxed)
    }
    types! { struct Drawn { price: Amount, #[serde(default = "draw")] id: u32 } }
    assert!(admit(&*beside::<Drawn, Old>().1, r#"{"price":"1","id":0}"#).unwrap_err().contains("roll back"));

    let shape = holder::<Drawn>(None).shape().unwrap();
    let paths = [r#"{"value":{"price":"1"}}"#, r#"{"value":{"price":"1","id":1}}"#].map(|text| {
        let state: Holder<Drawn> = serde_json::from_str(text).unwrap();
        snapshot::find_drawn(&state, text.as_bytes(), &shape.schema).map(|drawn| drawn.path)
    });
    assert_eq!(paths, [Some(".value.id".into()), None]);
}

#[test]
fn a_negated_zero_is_a_zero() {
    let [negated, zero, debt, credit] = ["-0.00", "0.00", "-0.01", "0.01"].map(|text| Amount(text.into()));
    assert!(save(negated.clone()).is_ok());
    assert_eq!(digest_of(negated), digest_of(zero));
    assert_ne!(digest_of(debt), digest_of(credit));
    let refusal = save(vec![Amount("1".into()), Amount("-0.001".into())]).unwrap_err();
    assert!(refusal.contains(r#"`state.value[1]` is "-0.001", and comes back as "0.001""#), "{refusal}");
}

#[test]
fn order_counts_only_where_it_is_known() {
    mod pairs {
        use super::*;

        pub(super) fn serialize<S: serde::Serializer>(
            map: &HashMap<u8, u8>,
            to: S,
        ) -> Result<S::Ok, S::Error> {
            Vec::from_iter(map).serialize(to)
        }

        pub(super) fn deserialize<'de, D: serde::Deserializer<'de>>(
            from: D,
        ) -> Result<HashMap<u8, u8>, D::Error> {
            Vec::<(u8, u8)>::deserialize(from).map(HashMap::from_iter)
        }
    }
    types! {
        struct Newtype(#[serde(with = "pairs")] HashMap<u8, u8>);
        struct Queue(Vec<u8>);
        struct State { #[serde(with = "pairs")] map: HashMap<u8, u8>, newtype: Newtype, queue: Queue }
    }
    fn check<T: Data>(wrap: fn(State) -> T) {
        let state = |pair: (u8, u8), queue: [u8; 2]| {
            let map = || (0..20).map(|key| (key, 0)).chain([pair]).collect();
            wrap(State { map: map(), newtype: Newtype(map()), queue: Queue(queue.into()) })
        };
        let states = [
            state((30, 31), [1, 2]),
            state((30, 31), [1, 2]),
            state((31, 30), [1, 2]),
            state((30, 31), [2, 1]),
        ];
        let [first, equal, swapped, reordered] = states.clone().map(digest_of);
        assert!(first == equal && first != swapped && first != reordered);

        let recorded = holder(Some(states[0].clone())).shape().unwrap();
        let rules =
            |state| adopt(&mut holder(Some(state)), Some(recorded.text().as_bytes())).unwrap().unwrap();
        let [first, equal, ..] = states.map(rules);
        assert!(equal.has_recorded_types() && equal.digest_scheme() == first.digest_scheme());
        assert_eq!(equal.find_other_start(&mut BTreeSet::new()), None);
        let refusal = rules(state((30, 32), [1, 2])).find_other_start(&mut BTreeSet::new()).unwrap();
        assert!(refusal.contains("from 31 to 32"), "{refusal}");
    }
    check(|state| state);
    check(Untagged::Only);
}

#[test]
fn releases_with_other_hidden_fields_compare_no_digests_even_within_a_version() {
    assert_ne!(holder::<Flat<Old>>(None).digest_scheme(), holder::<Flat<New>>(None).digest_scheme());
}
