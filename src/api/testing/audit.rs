//! Applies the order of a finished run again, and judges what replicas cannot tell by comparing each other.

use super::deploy;
use crate::embed::{Codec, Hosted, StateMachine, Typed, typed};
use paxos_core::protocol::safety::value_list::ValueOrigin;
use paxos_replica::Service;
use paxos_replica::envelope::{Change, Context, Envelope};
use paxos_replica::events::EventTail;
use paxos_replica::service::Contract;
use paxos_sim::service::{DIFFERENCE, Subject};
use std::any::Any;
use std::rc::Rc;
use wire::ServiceName;

/// A snapshot is restored after every so many values.
pub const STRIDE: usize = 31;
/// How many commands an order without time has, and from how many places in the run one begins.
const TIMELESS: usize = 16;

pub type Order = [(ValueOrigin, Vec<u8>)];
/// Makes a replica in its initial state.
pub type Factory = Rc<dyn Fn() -> Specimen>;
/// Gets the state machines before and after a value, its command unless it is a tick, and its reply.
pub type Check = Box<dyn Fn(&dyn Any, &dyn Any, Option<&[u8]>, &[u8]) -> bool>;

pub struct Audit {
    pub current: Factory,
    /// The release that the current one replaces.
    pub previous: Option<Factory>,
    pub invariants: Vec<(String, Check)>,
}

/// The replicated state of a replica, whatever the type of its state machine.
pub struct Specimen(Service<Hosted>);

pub struct Image {
    bookkeeping: Vec<u8>,
    state: Vec<u8>,
}

pub fn factory<M: StateMachine>(machine: impl Fn() -> M + 'static) -> Factory {
    Rc::new(move || Specimen::new(Hosted::new(machine())))
}

/// Finds the user's type in a state machine, which may wrap it.
pub fn downcast<M: 'static>(machine: &dyn Any) -> Option<&M> {
    machine.downcast_ref().or_else(|| machine.downcast_ref::<Typed<M>>().map(|typed| &**typed))
}

impl Audit {
    /// Panics with the first finding, as the state machine itself may.
    pub fn run(&self, order: &Order) {
        self.check_restores(order, &self.check_invariants(order, ""));
        let (name, highest) = (self.current)().identity();
        if highest > 1 {
            let upgraded = with_upgrade(order, order.len() / 2, name, highest);
            self.check_restores(&upgraded, &self.check_invariants(&upgraded, ""));
        }
        for from in (0..order.len()).step_by(order.len().div_ceil(TIMELESS).max(1)) {
            self.check_invariants(
                &timeless(&order[from..], name, highest),
                " in a new cluster whose time is still zero,",
            );
        }
        if let Some(previous) = &self.previous {
            deploy::rehearse(&without_upgrades(order, previous().identity().1), previous, &self.current);
        }
    }

    /// Returns the replies.
    fn check_invariants(&self, order: &Order, when: &str) -> Vec<Vec<u8>> {
        let (mut before, mut after) = ((self.current)(), (self.current)());
        let step = |(at, (origin, value)): (usize, &(ValueOrigin, Vec<u8>))| {
            let reply = after.apply(origin, value);
            for (name, holds) in &self.invariants {
                if !holds(before.machine(), after.machine(), command(origin, value), &reply) {
                    report(order, at, &format!("{when} the invariant \"{name}\" is broken"));
                }
            }
            before.apply(origin, value);
            reply
        };
        order.iter().enumerate().map(step).collect()
    }

    /// The simulator judges a restored state by its digest, which may omit the very field that is lost.
    fn check_restores(&self, order: &Order, replies: &[Vec<u8>]) {
        let [first, second] = [(); 2].map(|()| images(order, &mut (self.current)()));
        // A snapshot may hold something of its own process, such as the time at which it was taken.
        let is_stable = first.iter().zip(&second).all(|((_, first), (_, second))| first.is_like(second));
        for (at, image) in &first {
            let mut restored = restore(order, *at, ("a new state machine", &self.current), image);
            if is_stable && !restored.image().is_like(image) {
                report(
                    order,
                    *at,
                    " `restore` loses something that the snapshot holds, and the digest omits it",
                );
            }
            for (at, (origin, value)) in order.iter().enumerate().skip(at + 1).take(4 * STRIDE) {
                let who = "a state machine that has restored an earlier snapshot";
                compare_replies(order, at, who, &restored.apply(origin, value), &replies[at]);
            }
        }
    }
}

impl Image {
    /// Ignores the order of the bytes, because a hash map writes its entries in any order.
    fn is_like(&self, other: &Image) -> bool {
        let histogram = |image: &Image| {
            let mut counts = [0_usize; 256];
            image.state.iter().for_each(|byte| counts[usize::from(*byte)] += 1);
            counts
        };
        histogram(self) == histogram(other)
    }
}

fn images(order: &Order, replica: &mut Specimen) -> Vec<(usize, Image)> {
    let step = |(at, (origin, value)): (usize, &(ValueOrigin, Vec<u8>))| {
        replica.apply(origin, value);
        (at % STRIDE == 0).then(|| (at, replica.image()))
    };
    order.iter().enumerate().filter_map(step).collect()
}

pub fn restore(order: &Order, at: usize, (who, factory): (&str, &Factory), image: &Image) -> Specimen {
    let mut replica = factory();
    if let Err(error) = replica.restore(image) {
        report(order, at, &format!(" {who} refuses the snapshot: {error}"));
    }
    replica
}

/// The first commands as a plain client submits them, before any replica has read the clocks.
fn timeless(order: &Order, service: ServiceName, version: u32) -> Vec<(ValueOrigin, Vec<u8>)> {
    let plain = |(origin, value): &(ValueOrigin, Vec<u8>)| Some((*origin, command(origin, value)?.to_vec()));
    let commands: Vec<_> = order.iter().filter_map(plain).take(TIMELESS).collect();
    if version > 1 { with_upgrade(&commands, 0, service, version) } else { commands }
}

/// Switches the service to this version before the value at this index.
pub fn with_upgrade(
    order: &Order,
    at: usize,
    service: ServiceName,
    version: u32,
) -> Vec<(ValueOrigin, Vec<u8>)> {
    let mut order = order.to_vec();
    if let Some(&(origin, _)) = order.get(at) {
        let context =
            Some(Context { change: Some(Change::Upgrade { service, version }), ..Context::default() });
        let tick = Envelope { tick: Some(0), context, ..Envelope::default() };
        order.insert(at, (origin, tick.seal(origin.session, origin.sequence)));
    }
    order
}

/// Keeps the service from switching past this version.
fn without_upgrades(order: &Order, highest: u32) -> Vec<(ValueOrigin, Vec<u8>)> {
    let mut order = order.to_vec();
    for (origin, value) in &mut order {
        if let Some(mut envelope) = Envelope::open(origin.session, origin.sequence, value)
            && let Some(Context { change, .. }) = &mut envelope.context
            && change
                .take_if(|change| matches!(change, Change::Upgrade { version, .. } if *version > highest))
                .is_some()
        {
            *value = envelope.seal(origin.session, origin.sequence);
        }
    }
    order
}

pub fn command<'a>(origin: &ValueOrigin, value: &'a [u8]) -> Option<&'a [u8]> {
    match Envelope::open(origin.session, origin.sequence, value) {
        Some(envelope) => envelope.tick.is_none().then_some(envelope.command),
        None => Some(value),
    }
}

pub fn compare_replies(order: &Order, at: usize, who: &str, reply: &[u8], expected: &[u8]) {
    // A typed service may change its reasons, and rejects a command that its predecessor cannot decode.
    if reply != expected && ![reply, expected].into_iter().all(typed::is_refusal) {
        let (reply, expected) = (String::from_utf8_lossy(reply), String::from_utf8_lossy(expected));
        report(order, at, &format!(" {who} replies `{reply}` instead of `{expected}`"));
    }
}

pub fn report(order: &Order, at: usize, finding: &str) -> ! {
    let (origin, value) = &order[at];
    let what = command(origin, value).map_or("a tick for its timers".into(), |command| {
        format!("`{}`", String::from_utf8_lossy(&Codec::json_of(command)))
    });
    panic!("{DIFFERENCE} {} of the order, {what},{finding}", at + 1);
}

impl Specimen {
    fn new(machine: Hosted) -> Specimen {
        Specimen(Service::new(machine).expect("the simulator has run such a state machine"))
    }

    pub fn apply(&mut self, origin: &ValueOrigin, value: &[u8]) -> Vec<u8> {
        let mut reply = Vec::new();
        let verdict = self.0.apply(origin, value, &mut reply).unwrap_or_else(|error| panic!("{error}"));
        let _ = verdict; // the simulator has judged it
        self.0.end_batch().unwrap_or_else(|error| panic!("`on_batch_end` fails: {error}"));
        reply
    }

    pub fn image(&mut self) -> Image {
        let mut state = Vec::new();
        let snapshot =
            self.0.machine.inner.snapshot().expect("the state machine must offer a snapshot at any time");
        snapshot(&mut state).unwrap_or_else(|error| panic!("a snapshot cannot be written: {error}"));
        Image { bookkeeping: self.0.bookkeeping(), state }
    }

    pub fn restore(&mut self, image: &Image) -> std::io::Result<()> {
        self.0.restore(&image.bookkeeping, &mut &image.state[..])?;
        self.0.end_batch()
    }

    pub fn digest(&self) -> Option<u64> {
        self.0.machine.digest()
    }

    pub fn contract(&self) -> Option<&Contract> {
        self.0.contract()
    }

    pub fn events(&self) -> &EventTail {
        self.0.events()
    }

    /// The active version.
    pub fn version(&self) -> u32 {
        self.0.version()
    }

    pub fn machine(&self) -> &dyn Any {
        &*self.0.machine.inner
    }

    /// Its name, and the highest version that it can apply.
    pub fn identity(&self) -> (ServiceName, u32) {
        let name = self.0.machine.inner.service_name().and_then(|name| name.parse().ok());
        (name.unwrap_or_default(), *self.0.machine.inner.service_versions().end())
    }
}
