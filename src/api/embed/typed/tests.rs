mod guesses;
mod hidden;
mod releases;
mod unknown;
mod unseen;

use super::*;
use crate::embed::{DigestScope, StateMachine, TypedMachine};
use paxos_replica::service::{CommandRules, Standalone};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ffi::CString;
use std::fmt::Debug;
use std::net::IpAddr;
use std::num::NonZero;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU32, Ordering};

/// Adopts a shape of the release's highest version.
fn adopt(
    machine: &mut dyn TypedMachine,
    shape: Option<&[u8]>,
) -> Result<Option<Box<dyn CommandRules>>, String> {
    super::adopt(machine, shape, u32::MAX)
}

trait Data: Serialize + DeserializeOwned + Clone + Debug + Send + 'static {}
impl<T: Serialize + DeserializeOwned + Clone + Debug + Send + 'static> Data for T {}

/// Its state and its commands have the same type.
#[derive(Clone, Serialize, Deserialize)]
struct Holder<T, const VERSION: u32 = 1> {
    value: Option<T>,
    #[serde(skip)]
    restores: u32,
}

impl<T: Data, const VERSION: u32> Service for Holder<T, VERSION> {
    type Command = T;
    type Reply = ();
    const VERSIONS: RangeInclusive<u32> = 1..=VERSION;
    const RETIRED: &'static [&'static str] = &["Plain.retired"];

    fn apply(&mut self, value: T, _: &mut Context<'_, Self>) {
        self.value = Some(value);
    }

    fn on_restore(&mut self, previous: Self) {
        self.restores = previous.restores + 1;
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Plain {
    #[serde(default, alias = "former")]
    count: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "status")]
enum Tagged {
    Open { counts: BTreeMap<u32, f32>, host: Option<IpAddr> },
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Tree {
    Leaf,
    Pair(u128, i128),
    Fork { name: String, children: Vec<Tree> },
}

fn holder<T: Data>(value: Option<T>) -> Typed<Holder<T>> {
    Typed::new(Holder { value, restores: 0 })
}

fn save(value: impl Data) -> Result<String, String> {
    let mut bytes = Vec::new();
    holder(Some(value)).snapshot().unwrap()(&mut bytes).map_err(|error| error.to_string())?;
    Ok(String::from_utf8(bytes).unwrap())
}

fn load<T: Data>(snapshot: &str) -> Result<T, String> {
    let mut machine = holder::<T>(None);
    machine.restore(&mut snapshot.as_bytes()).map_err(|error| error.to_string())?;
    assert_eq!(machine.restores, 1);
    Ok(machine.value.clone().unwrap())
}

fn comes_back<T: Data>(value: T) {
    assert_eq!(format!("{:?}", load::<T>(&save(value.clone()).unwrap()).unwrap()), format!("{value:?}"));
}

#[test]
fn a_snapshot_holds_what_json_cannot() {
    let tree =
        Tree::Fork { name: "\"]:,\\".into(), children: vec![Tree::Leaf, Tree::Pair(u128::MAX, i128::MIN)] };
    let floats = (f64::NAN, f64::NEG_INFINITY, -0.0_f64, f32::INFINITY, 0.1_f32);
    let options = [None, Some(None), Some(Some(None)), Some(Some(Some(())))];
    comes_back((BTreeMap::from([(Some(tree), floats), (None, floats)]), options, CString::from(c"bytes")));
    comes_back(Tagged::Open { counts: [(7, 0.1)].into(), host: Some([127, 0, 0, 1].into()) });
}

#[test]
fn the_formats_of_snapshots_and_hashes_stay() {
    assert_eq!(save(Plain { count: 3 }).unwrap(), r#"{"value":{"count":3}}"#);
    let odd = BTreeMap::from([((1_u8, Some(())), f32::INFINITY)]);
    assert_eq!(save(odd).unwrap(), "extended\n{\"value\":{[1,?null]:F2139095040}}");
    let [first, second, third] =
        [r#"{"a":[1,2],"b":3}"#, r#"{ "\u0062": 3, "a": [1, 2] }"#, r#"{"a":[2,1],"b":3}"#]
            .map(|text| json::hash_unordered(text.as_bytes()));
    assert!(first == second && first != third);
}

#[test]
fn a_save_fails_unless_it_restores_the_same_state() {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Lossy {
        #[serde(default, rename(serialize = "other"))]
        count: u32,
        #[serde(skip_serializing_if = "String::is_empty")]
        name: String,
    }
    assert!(save(Lossy { count: 0, name: "a".into() }).is_ok());
    assert!(save(Lossy { count: 1, name: "a".into() }).unwrap_err().contains("restores another state"));
    assert!(save(Lossy { count: 0, name: String::new() }).unwrap_err().contains("missing field `name`"));
}

#[test]
fn a_field_that_is_only_written_stops_neither_a_save_nor_a_start() {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Cached {
        #[serde(alias = "former")]
        count: u32,
        #[serde(default, skip_serializing_if = "String::is_empty")]
        name: String,
        #[serde(skip_deserializing)]
        cache: Option<Plain>,
    }
    let snapshot = save(Cached { count: 2, name: String::new(), cache: Some(Plain { count: 4 }) }).unwrap();
    assert!(matches!(load(&snapshot), Ok(Cached { count: 2, cache: None, .. })));
}

#[test]
fn loading_drops_only_what_is_empty_or_retired() {
    assert_eq!(load::<Plain>(r#"{"value":{"former":3,"retired":{"a":1},"empty":[]}}"#).unwrap().count, 3);
    assert!(load::<Plain>(r#"{"value":{"total":{"z":3}}}"#).unwrap_err().contains("`Plain.total`"));
    let renamed = r#"{"value":{"status":"Open","counts":{},"address":"::1"}}"#;
    assert!(load::<Tagged>(renamed).unwrap_err().contains("`address`"));
}

#[test]
fn a_digest_ignores_the_order_of_sets_and_maps_and_nothing_else() {
    fn of(value: impl Data) -> u64 {
        let machine = holder(Some(value));
        digest::of_shape(&*machine, &machine.shape().unwrap().schema).unwrap()
    }
    let hashed: HashMap<u8, HashSet<u8>> = (0..9).map(|key| (key, (0..9).collect())).collect();
    let sorted: BTreeMap<u8, BTreeSet<u8>> = (0..9).map(|key| (key, (0..9).collect())).collect();
    assert_eq!(of(hashed), of(sorted));
    let lists = [vec![], vec![None], vec![Some(0)], vec![None, Some(0)], vec![Some(0), None]];
    assert_eq!(BTreeSet::from(lists.map(of)).len(), 5);
}

#[test]
fn a_tagged_command_gains_an_argument_like_any_other() {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    #[serde(tag = "op")]
    enum Narrow {
        Pay { host: IpAddr, tree: Tree },
    }
    #[derive(Clone, Debug, Serialize, Deserialize)]
    #[serde(tag = "op")]
    enum Wide {
        Pay { host: IpAddr, tree: Tree, tip: Option<u8> },
    }
    let (mut narrow, mut wide) = (holder::<Narrow>(None), holder::<Wide>(None));
    let rules = adopt(&mut wide, Some(narrow.shape().unwrap().text().as_bytes())).unwrap().unwrap();
    let [former, free, costly] = ["", r#","tip":null"#, r#","tip":9"#]
        .map(|tip| format!(r#"{{"op":"Pay","host":"::1","tree":"Leaf"{tip}}}"#).into_bytes());
    assert_eq!((rules.admit(&free), rules.conform(&costly)), (Ok((&former).into()), Ok((&former).into())));
    assert!(String::from_utf8(rules.admit(&costly).unwrap_err()).unwrap().contains("`tip` is new"));
    let is_retry = |command: Vec<u8>| rules.former_identities(&command).contains(&rules.identify(&former));
    assert_eq!([free, costly].map(is_retry), [true, false]);
    let refusal = adopt(&mut narrow, Some(wide.shape().unwrap().text().as_bytes())).err().unwrap();
    assert!(refusal.contains("`command.op.Pay.tip` is removed"), "{refusal}");
}

#[test]
fn commands_take_the_recorded_form_behind_validating_and_recursive_types() {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Route<Leg> {
        host: IpAddr,
        legs: BTreeMap<NonZero<u8>, (Tree, Vec<Leg>)>,
        next: Option<Box<Route<Leg>>>,
    }
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Wider {
        #[serde(default, alias = "former")]
        count: u32,
        #[serde(default)]
        toll: f32,
    }
    let old = holder::<Route<Plain>>(None).shape().unwrap();
    assert!(!old.is_exact() && holder::<Tree>(None).shape().unwrap().is_exact());
    let rules = adopt(&mut holder::<Route<Wider>>(None), Some(old.text().as_bytes())).unwrap().unwrap();
    let route = |leg: &str| {
        format!(r#"{{"host":"::1","legs":{{}},"next":{{"host":"::1","legs":{{"2":["Leaf",[{leg}]]}}}}}}"#)
            .into_bytes()
    };
    let [former, free, costly] =
        [r#"{"count":1}"#, r#"{"count":1,"toll":0.0}"#, r#"{"count":1,"toll":2}"#].map(route);
    assert_eq!((rules.admit(&free), rules.conform(&costly)), (Ok((&former).into()), Ok((&former).into())));
    assert!(String::from_utf8(rules.admit(&costly).unwrap_err()).unwrap().contains("`toll` is new"));

    let deep = [r#"{"host":"::1","legs":{},"x":"#, &"[".repeat(50_000), &"]".repeat(50_000), "}"].concat();
    assert!(old.validate(deep.as_bytes()).is_err() && rules.conform(deep.as_bytes()).is_ok());
    for garbage in (0..costly.len()).map(|length| &costly[..length]) {
        assert_eq!(rules.conform(garbage), Ok(garbage.into()));
        assert_ne!(rules.identify(garbage), rules.identify(&costly));
    }
}

/// A service in Python with this shape.
struct Foreign(String);

impl Foreign {
    fn taking(commands: &str, types: &str) -> Foreign {
        Foreign(format!(r#"{{"language":"python","commands":{commands},"state":"any","types":[{types}]}}"#))
    }
}

impl StateMachine for Foreign {
    fn apply(&mut self, _: &crate::Value<'_>, _: &mut Vec<u8>) {}
}

impl TypedMachine for Foreign {
    fn shape(&self) -> Option<std::sync::Arc<Shape>> {
        Shape::parse(&self.0, |_| Judgement::default()).ok()
    }

    fn set_recorded_shape(&mut self, _: Recorded<'_>) -> Result<DigestScope, String> {
        Ok(DigestScope::default())
    }
}

#[test]
fn python_fits_what_release_0_5_has_recorded_for_the_same_code_and_refuses_what_that_did() {
    let release = |note: &str, data: &str, class: &str| {
        let fields = format!(
            r#""note":{{"type":{note},"optional":true}},"order":{{"type":{{"ref":0}},"optional":true}},
            "data":{{"type":{data},"optional":true,"default":"null"}}"#
        );
        Foreign::taking(&format!(r#"{{"record":{{"fields":{{{fields}}}}}}}"#), class)
    };
    let former = release(r#"{"scalar":"str"}"#, r#"{"option":"any"}"#, r#""any""#);
    let mut own =
        release(r#"{"option":{"scalar":"str"}},"default":"null""#, r#""any""#, r#"{"record":{"fields":{}}}"#);
    let rules = adopt(&mut own, Some(former.0.as_bytes())).unwrap().unwrap();
    assert_eq!(rules.admit(br#"{"note":null}"#), Ok(b"{}".into()));
    assert!(rules.conform(br#"{"note":"a","data":null}"#).is_ok());
    assert!(rules.conform(br#"{"note":null}"#).is_err() && rules.conform(br#"{"order":{}}"#).is_err());
}

#[test]
fn a_binary_command_becomes_json_for_release_0_4_and_for_other_languages() {
    let (binary, json) = (Codec::MessagePack.encode(&Plain { count: 3 }).unwrap(), br#"{"count":3}"#);
    let service =
        paxos_replica::Service::new(crate::embed::Hosted::with_type(holder::<Plain>(None))).unwrap();
    let unrecorded = service.contract().unwrap();
    assert_eq!(unrecorded.admit(&binary), Ok(json.into()));
    let rules = adopt(&mut Foreign::taking(r#""any""#, ""), Some(&unrecorded.own)).unwrap().unwrap();
    assert_eq!(rules.conform(&binary), Ok(json.into()));
}

/// A number from 1 to `MOST`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "u32")]
struct Count<const MOST: u32>(u32);

impl<const MOST: u32> TryFrom<u32> for Count<MOST> {
    type Error = &'static str;

    fn try_from(count: u32) -> Result<Self, Self::Error> {
        (1..=MOST).contains(&count).then_some(Count(count)).ok_or("out of range")
    }
}

#[test]
fn a_wider_limit_counts_only_once_its_shape_is_the_active_one() {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    enum Shop<const MOST: u32> {
        Buy { counts: Vec<Count<MOST>> },
        Return(Option<Count<MOST>>),
        Name(Label<MOST>),
    }
    #[derive(Clone, Debug, Serialize, Deserialize)]
    #[serde(try_from = "AnyLabel")]
    struct Label<const MOST: u32> {
        text: String,
    }
    #[derive(Deserialize)]
    struct AnyLabel {
        text: String,
    }
    impl<const MOST: u32> TryFrom<AnyLabel> for Label<MOST> {
        type Error = &'static str;

        fn try_from(AnyLabel { text }: AnyLabel) -> Result<Self, Self::Error> {
            (text.len() <= MOST as usize).then_some(Label { text }).ok_or("too long")
        }
    }
    let [old, new] = [holder::<Shop<10>>(None).shape(), holder::<Shop<100>>(None).shape()];
    let [during, after] = [old, new].map(|active| {
        adopt(&mut holder::<Shop<100>>(None), Some(active.unwrap().text().as_bytes())).unwrap().unwrap()
    });
    for (count, is_old) in [(10, true), (11, false)] {
        for command in [
            format!(r#"{{"Buy":{{"counts":[1,{count}]}}}}"#),
            format!(r#"{{"Return":{count}}}"#),
            format!(r#"{{"Name":{{"text":"{}"}}}}"#, "x".repeat(count)),
        ] {
            let bytes = command.as_bytes();
            assert_eq!(during.admit(bytes).is_ok(), is_old, "{command}");
            assert!(during.conform(bytes).is_ok() && after.admit(bytes).is_ok(), "{command}");
        }
    }
}

#[test]
fn the_door_refuses_its_own_undecodable_commands_and_lets_those_of_others_pass() {
    let shape = holder::<Count<10>>(None).shape().unwrap();
    assert!(
        matches!(shape.judge(b"50").ruling, Ruling::Refused(reply) if reply.starts_with(reply::MALFORMED))
    );
    assert_eq!(shape.judge(b"5"), Judgement { is_validated: true, ..Judgement::default() });
    for foreign in [&br#"["locks",50]"#[..], b"a line"] {
        assert_eq!(shape.judge(foreign), Judgement::default());
    }
}

#[test]
fn the_door_draws_a_default_for_all_replicas_and_a_retry_is_still_a_retry() {
    fn draw() -> u32 {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        NEXT.fetch_add(1, Ordering::Relaxed)
    }
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Order {
        #[serde(default = "draw")]
        id: u32,
        #[serde(default)]
        size: u8,
    }
    let shape = holder::<Vec<Order>>(None).shape().unwrap();
    let (sent, id) = (br#"[{"id":7}, {}]"#, Some(crate::RequestId::from_key(b"order")));
    let [first, retry] = [(); 2].map(|()| shape.judge(sent));
    assert!(!shape.is_exact() && first != retry);
    let mut replica = Standalone::new(crate::embed::Hosted::with_type(holder::<Vec<Order>>(None))).unwrap();
    for judgement in [&first, &retry] {
        assert_eq!(replica.call(judgement.command(id, sent)).unwrap(), br#"{"ok":null}"#);
    }
    let drawn = replica.service.machine.inner.value.as_ref().unwrap()[1].id;
    assert_eq!(first.ruling, Ruling::Normalized(format!(r#"[{{"id":7}},{{"id":{drawn}}}]"#).into()));

    // A door that refuses the retry does not hide the first reply.
    let refusal = Judgement::refusal("too late");
    assert_eq!(replica.call(refusal.command(id, sent)).unwrap(), br#"{"ok":null}"#);
    assert_eq!(replica.call(refusal.command(None, sent)).unwrap(), br#"{"malformed":"too late"}"#);
}

#[test]
fn a_replay_compares_each_part_of_the_initial_state_with_its_first_record() {
    let rules = |recorded: u8, own: u8| {
        let shape = holder(Some(recorded)).shape().unwrap();
        adopt(&mut holder(Some(own)), Some(shape.text().as_bytes())).unwrap().unwrap()
    };
    assert!(rules(1, 2).find_other_start(&mut BTreeSet::new()).unwrap().contains("`state.value`"));
    let mut compared = BTreeSet::new();
    assert_eq!([rules(1, 1), rules(2, 1)].map(|rules| rules.find_other_start(&mut compared)), [None, None]);
}
