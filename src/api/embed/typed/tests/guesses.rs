//! No replica ends because of a guess (invariant 33), and real differences are still found.

use super::*;
use paxos_core::replica::service::CommandRules;

macro_rules! types {
    ($($item:item)*) => {$(
        #[derive(Clone, Debug, Serialize, Deserialize)]
        $item
    )*};
}

types! {
    #[serde(from = "String")] struct Amount(String);
    struct Old { price: Amount }
    struct New { price: Amount, #[serde(default = "zero")] fee: Amount, #[serde(skip_serializing_if = "Option::is_none")] note: Option<u8> }
    #[serde(untagged)] enum Untagged<T> { Only(T) }
    #[serde(tag = "op")] enum Internal<T> { Clear, Place { order: T } }
    #[serde(tag = "op", content = "with")] enum Adjacent<T> { Clear, Place(T) }
    struct Flat<T> { id: u8, #[serde(flatten)] rest: T }
    enum Chain<T> { Link(Box<Chain<T>>), End(u8, Option<T>) }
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
fn beside<Own: Data, Active: Data>() -> (Typed<Holder<Own, 2>>, Box<dyn CommandRules>) {
    let mut machine = Typed::new(Holder { value: None, restores: 0 });
    let rules = adopt(&mut machine, Some(holder::<Active>(None).command_shape().unwrap().text().as_bytes()));
    (machine, rules.unwrap().unwrap())
}

fn admit(rules: &dyn CommandRules, command: &str) -> Result<String, String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    rules.admit(command.as_bytes()).map(|bytes| text(&bytes)).map_err(|reply| text(&reply).replace('\\', ""))
}

fn digest_of(value: impl Data) -> u64 {
    let machine = holder(Some(value));
    digest::of_shape(&*machine, &machine.command_shape().unwrap().schema).unwrap()
}

#[test]
fn a_canary_omits_a_hidden_default_and_refuses_other_values() {
    type Nest<T> = Internal<Vec<BTreeMap<String, Chain<T>>>>;
    let table = [
        (beside::<Internal<New>, Internal<Old>>().1, r#"{"op":"Place","order":{@}}"#, ".order"),
        (beside::<Adjacent<New>, Adjacent<Old>>().1, r#"{"op":"Place","with":{@}}"#, ".with"),
        (beside::<Flat<New>, Flat<Old>>().1, r#"{"id":1,@}"#, ""),
        (
            beside::<Flat<Nest<New>>, Flat<Nest<Old>>>().1,
            r#"{"id":1,"op":"Place","order":[{"a":{"End":[1,{@}]}}]}"#,
            ".order[0].a.End[1]",
        ),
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
fn an_older_release_drops_only_what_the_writer_has_flagged() {
    let (_, rules) = beside::<Untagged<New>, Untagged<Old>>();
    let old = holder::<Untagged<Old>>(None).command_shape().unwrap();
    let [free, costly] = [0, 5].map(|fee| format!(r#"{{"price":"0","fee":"{fee}"}}"#));
    let flagged = admit(&*rules, &free).unwrap();
    assert_eq!(flagged, "{\"price\":\"0\",\"fee\"\t:\"0\"}");
    assert_eq!(old.validate(flagged.as_bytes()), Ok(()));
    assert_eq!(rules.identify(flagged.as_bytes()), rules.identify(free.as_bytes()));
    let loss = old.validate(admit(&*rules, &costly).unwrap().as_bytes()).unwrap_err();
    assert!(loss.contains(r#"`command.fee` is "5""#), "{loss}");

    let mut equal = holder::<Untagged<New>>(None);
    let shape = equal.command_shape().unwrap();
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

        pub fn serialize<S: serde::Serializer>(map: &HashMap<u8, u8>, to: S) -> Result<S::Ok, S::Error> {
            Vec::from_iter(map).serialize(to)
        }

        pub fn deserialize<'de, D: serde::Deserializer<'de>>(from: D) -> Result<HashMap<u8, u8>, D::Error> {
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

        let recorded = holder(Some(states[0].clone())).command_shape().unwrap();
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
