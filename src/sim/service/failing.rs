//! Commands and timers of the built-in typed service that fail, and the checks of invariant 41.
//!
//! Releases differ in which callbacks fail. So states differ for a while in the steps that had no effect on them,
//! their [`Omissions`]. The model compares only states with the same omissions, and the [`Ledger`] judges those.

use paxos_replica::Note;
use paxos_replica::service::{Step, ValueId};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// The reply to a void command. A release that rejects the command gives the same one.
pub const REFUSED: &[u8] = b"refused";

/// The payload of a panic that the run has asked for.
pub struct IntendedPanic;

/// Which releases fail at a value. Most flaws show after the change of the state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Flaw {
    #[default]
    None,
    /// The command fails in every release without a fix.
    Bad,
    /// Like a bad one, but the command fails before it changes anything.
    Harmless,
    /// Every release rejects the command after its change, once the service undoes rejections.
    Late,
    /// The command fails only in a release with a typo.
    Delicate,
    /// The timers that the value fires fail in every release without a fix.
    BadTimers,
}

/// How a release treats flawed values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Conduct {
    Unfixed,
    /// Like the unfixed release, and delicate commands fail too.
    Typo,
    /// It applies everything.
    #[default]
    Tolerant,
    /// It rejects bad commands, and applies everything else.
    Rejecting,
}

/// The steps that a state has skipped or rejected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Omissions(Rc<BTreeSet<Step>>);

/// The verdicts in the order, and the states on which callers rely.
#[derive(Default)]
pub struct Ledger {
    /// By service and step.
    verdicts: BTreeMap<(usize, Step), FirstVerdict>,
    replies: Vec<Reply>,
}

#[derive(Clone, Copy)]
struct FirstVerdict {
    is_void: bool,
    /// How many values a state has after the failed one, and after the verdict.
    failed_at: usize,
    decided_at: usize,
}

struct Reply {
    service: usize,
    count: usize,
    /// The omissions of the states that give this reply.
    sources: Vec<Omissions>,
}

impl Flaw {
    pub fn is_bad(self) -> bool {
        matches!(self, Flaw::Bad | Flaw::Harmless)
    }
}

impl Conduct {
    pub fn fails_at(self, flaw: Flaw) -> bool {
        match flaw {
            Flaw::None | Flaw::Late => false,
            Flaw::Bad | Flaw::Harmless | Flaw::BadTimers => matches!(self, Conduct::Unfixed | Conduct::Typo),
            Flaw::Delicate => self == Conduct::Typo,
        }
    }
}

impl Omissions {
    pub fn add(&mut self, step: Step) {
        Rc::make_mut(&mut self.0).insert(step);
    }

    pub fn to_text(&self) -> String {
        let numbers =
            |Step { value, number }: &Step| [value.client.into(), value.session, value.sequence, *number];
        self.0.iter().flat_map(numbers).map(|number| format!("{number},")).collect()
    }

    pub fn from_text(text: &str) -> Omissions {
        let number = |word: &str| word.parse().expect("the store passes on no damage");
        let numbers: Vec<u64> = text.split_terminator(',').map(number).collect();
        let step = |&[client, session, sequence, number]: &[u64; 4]| Step {
            value: ValueId { client: client as u16, session, sequence },
            number,
        };
        Omissions(Rc::new(numbers.as_chunks().0.iter().map(step).collect()))
    }
}

impl Ledger {
    /// Takes the note that ends this many values. `count_with` finds a value in the order.
    pub fn read(
        &mut self,
        service: usize,
        count: usize,
        note: Note<'_>,
        count_with: impl Fn(ValueId) -> usize,
    ) {
        let (step, is_void) = match note {
            Note::Void { step, .. } => (step, true),
            Note::Passed(step) => (step, false),
            _ => return,
        };
        if self.verdicts.get(&(service, step)).is_none_or(|first| first.decided_at > count) {
            let verdict = FirstVerdict { is_void, failed_at: count_with(step.value), decided_at: count };
            self.verdicts.insert((service, step), verdict);
            self.replies.iter().for_each(|reply| self.check_reply(reply));
        }
    }

    /// A caller has got the reply to the last of this many values, from a state with one of these omissions.
    pub fn replied(&mut self, service: usize, count: usize, sources: Vec<Omissions>) {
        let reply = Reply { service, count, sources };
        self.check_reply(&reply);
        self.replies.push(reply);
    }

    /// No answered effect is lost.
    fn check_reply(&self, Reply { service, count, sources }: &Reply) {
        for (step, _) in self.voids(*service).filter(|(_, verdict)| verdict.failed_at <= *count) {
            let is_omitted = sources.iter().any(|omissions| omissions.0.contains(&step));
            assert!(is_omitted, "{step:?} is void, and the reply to value {count} has relied on its effect");
        }
    }

    /// No state keeps the effect of a void step once it has passed the verdict.
    pub fn check_effects(&self, service: usize, count: usize, omissions: &Omissions) {
        for (step, _) in self.voids(service).filter(|(_, verdict)| verdict.decided_at <= count) {
            assert!(omissions.0.contains(&step), "a state of {count} values holds the void {step:?}");
        }
    }

    /// A state omits only steps whose verdict is among the first `count` values, or which its release rejects.
    pub fn check_omissions(
        &self,
        service: usize,
        count: usize,
        omissions: &Omissions,
        is_rejected: impl Fn(Step) -> bool,
    ) {
        for step in omissions.0.iter() {
            let verdict = self.verdicts.get(&(service, *step));
            let is_void = verdict.is_some_and(|verdict| verdict.is_void && verdict.decided_at <= count);
            assert!(
                is_void || is_rejected(*step),
                "a state omits {step:?}, which {count} values do not make void"
            );
        }
    }

    /// The void steps of this value.
    pub fn void_steps(&self, service: usize, value: ValueId) -> impl Iterator<Item = Step> {
        self.voids(service).map(|(step, _)| step).filter(move |step| step.value == value)
    }

    pub fn count_voids(&self) -> usize {
        self.verdicts.values().filter(|verdict| verdict.is_void).count()
    }

    /// A recovery or a restore keeps this many values.
    pub fn fork(&mut self, kept: usize) {
        self.verdicts.retain(|_, verdict| verdict.decided_at <= kept);
        self.replies.retain(|reply| reply.count <= kept);
    }

    fn voids(&self, service: usize) -> impl Iterator<Item = (Step, FirstVerdict)> {
        let voids =
            self.verdicts.iter().filter(move |((own, _), verdict)| *own == service && verdict.is_void);
        voids.map(|((_, step), verdict)| (*step, *verdict))
    }
}
