//! Deals faults from decks. A plan depends on the options and on nothing else.
//!
//! Each deck feeds one lane, which has one fault at a time. It is shuffled when it runs out, so every
//! card comes before any comes again.

use super::{Fault, Kind};
use crate::options::{Disks, Options, Workload};
use clap::ValueEnum;
use fastrand::Rng;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

/// What a lane waits for after a repair.
#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub enum Then {
    Nothing,
    /// The acceptors that were hit vote again.
    Members,
    /// That, and the workload advances everywhere.
    Progress,
}

pub struct Step {
    pub at: Duration,
    /// The time between the end of the previous fault and this one.
    pub rest: Duration,
    pub fault: Fault,
    pub wipes_acceptor: bool,
    pub lasts: Duration,
    pub then: Then,
    /// LANE FAULT HOSTS MILLISECONDS, and for a loss its percentage.
    pub text: String,
}

#[derive(Default)]
pub struct Plan {
    pub lanes: Vec<Vec<Step>>,
}

impl Plan {
    /// Fails with the reason if the faults make no sense for the cluster.
    pub fn new(options: &Options) -> Result<Plan, String> {
        if let Some(kind) = options.stay {
            aim(kind, &options.target, options, &mut Rng::with_seed(0))?;
            return Ok(Plan::default());
        }
        let defaults: &[&str] = match options.workload {
            Workload::Numbers => &["restarts"],
            _ if options.disks == Disks::None => &["volatile", "processes", "network"],
            Workload::Lines => &["acceptors", "processes", "network"],
            Workload::Registers => &["failover"],
            Workload::Calls => &["blackouts"],
            Workload::Kv => &["outages"],
        };
        let given: Vec<&str> = options.faults.iter().map(String::as_str).collect();
        let decks = if given.is_empty() { defaults } else { &given };
        // Each lane has its own generator, so another deck in one leaves the others as they are.
        let mut random = Rng::with_seed(options.seed);
        let lanes = decks.iter().map(|text| Deck::parse(text)?.deal(options, random.fork()));
        Ok(Plan { lanes: lanes.collect::<Result<_, _>>()? })
    }

    pub fn needs_faketime(&self, options: &Options) -> bool {
        let mut kinds = self.lanes.iter().flatten().map(|step| step.fault.kind);
        options.skew.is_some() || options.stay == Some(Kind::Clock) || kinds.any(|kind| kind == Kind::Clock)
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut steps = Vec::from_iter(self.lanes.iter().flatten());
        steps.sort_by_key(|step| step.at);
        steps.iter().try_for_each(|step| writeln!(f, "{} {}", step.at.as_millis(), step.text))
    }
}

const CUSTOM: &str = "custom";

/// Times are in milliseconds.
struct Deck<'a> {
    name: &'a str,
    rest: RangeInclusive<u64>,
    then: Vec<Then>,
    /// Each is a kind, the aims to choose from, and how long it lasts.
    cards: Vec<(Kind, &'a str, RangeInclusive<u64>)>,
}

impl<'a> Deck<'a> {
    /// Takes the name of a deck in `decks.txt`, or cards.
    fn parse(text: &'a str) -> Result<Deck<'a>, String> {
        let lines = |paragraph: &'a str| paragraph.lines().filter(|line| !line.starts_with('#'));
        let words = |paragraph| Vec::from_iter(lines(paragraph).flat_map(str::split_whitespace));
        let named = include_str!("decks.txt").split("\n\n").map(words).find(|all| all.first() == Some(&text));
        let name = if named.is_some() { text } else { CUSTOM };
        let mut deck = Deck { name, rest: 300..=1500, then: vec![Then::Members], cards: Vec::new() };
        for word in named.map_or_else(|| words(text), |all| all[1..].to_vec()) {
            deck.add(word)
                .ok_or_else(|| format!("`{word}` is neither a deck nor KIND[:AIM[:MIN-MAX]][*COPIES]"))?;
        }
        Ok(deck)
    }

    fn add(&mut self, word: &'a str) -> Option<()> {
        let range = |text: &str| {
            let (least, most) = text.split_once('-')?;
            let [least, most] = [least, most].map(|number| number.parse::<u32>().ok().map(u64::from));
            Some(least?..=most?).filter(|all| !all.is_empty())
        };
        let (card, copies) = word.split_once('*').unwrap_or((word, "1"));
        let mut parts = card.splitn(3, ':');
        match (parts.next()?, parts.next().unwrap_or("any"), parts.next().unwrap_or("200-2000")) {
            ("rest", time, _) => self.rest = range(time)?,
            ("then", all, _) => {
                self.then =
                    all.split('|').map(|one| Then::from_str(one, false).ok()).collect::<Option<_>>()?
            }
            (kinds, aims, time) => {
                for kind in kinds.split('|') {
                    let card = (Kind::from_str(kind, false).ok()?, aims, range(time)?);
                    self.cards.extend(std::iter::repeat_n(card, copies.parse::<u8>().ok()?.into()));
                }
            }
        }
        Some(())
    }

    fn deal(mut self, options: &Options, mut random: Rng) -> Result<Vec<Step>, String> {
        let (hosts, mut steps, mut end, mut shuffles) = (options.hosts(), Vec::new(), 0, 0);
        while !steps.is_empty() || shuffles < 20 {
            random.shuffle(&mut self.cards);
            shuffles += 1;
            for (kind, aims, lasts) in self.cards.clone() {
                let chosen = random.choice(Vec::from_iter(aims.split('|'))).expect("a split is not empty");
                let hit = match aim(kind, chosen, options, &mut random) {
                    // A named deck serves all clusters, and skips the cards that miss in this one.
                    Err(_) if self.name != CUSTOM => continue,
                    hit => hit?,
                };
                let wiped = hit.iter().filter(|at| kind.wipes_acceptor(&hosts[**at], options)).count();
                if wiped > 1 {
                    return Err(format!("{}:{chosen} would wipe a majority of the acceptors", kind.name()));
                }
                let (rest, lasts, percent) =
                    (random.u64(self.rest.clone()), random.u64(lasts), random.u8(5..=50));
                let names = Vec::from_iter(hit.iter().map(|at| hosts[*at].name())).join(",");
                let share = if kind == Kind::Loss { format!(" {percent}") } else { String::new() };
                let step = Step {
                    at: Duration::from_millis(end + rest),
                    rest: Duration::from_millis(rest),
                    fault: Fault { kind, hosts: hit, percent },
                    wipes_acceptor: wiped == 1,
                    lasts: Duration::from_millis(lasts),
                    then: *random.choice(&self.then).expect("it has one"),
                    text: format!("{} {} {names} {lasts}{share}", self.name, kind.name()),
                };
                end += (rest + lasts).max(1);
                if options.count.map_or(end >= options.seconds * 1000, |count| steps.len() == count as usize)
                {
                    return Ok(steps);
                }
                steps.push(step);
            }
        }
        Err(format!("the deck `{}` has no card that can hit this cluster", self.name))
    }
}

/// Draws the hosts that an aim such as `leader+acceptor` stands for.
fn aim(kind: Kind, aim: &str, options: &Options, random: &mut Rng) -> Result<Vec<usize>, String> {
    let (mut hit, mut reason) = (Vec::new(), "this cluster has no such process");
    for term in aim.split('+') {
        let role = term.strip_suffix('s').unwrap_or(term);
        let mut fitting = Vec::new();
        for (at, roles) in options.hosts().iter().enumerate() {
            if roles.is(role) || ["any", "all", "half"].contains(&term) {
                kind.obstacle(roles, options).map_or_else(|| fitting.push(at), |obstacle| reason = obstacle);
            }
        }
        random.shuffle(&mut fitting);
        match term {
            "half" => fitting.truncate(random.usize(1..fitting.len().max(2))),
            _ if term == "all" || term != role => {}
            _ => fitting.truncate(1),
        }
        hit.extend(fitting);
    }
    hit.sort();
    hit.dedup();
    if matches!(kind, Kind::Partition | Kind::PartitionOneWay) && hit.len() == options.hosts().len() {
        return Err(format!("a partition of {aim} has no other side"));
    }
    if hit.is_empty() { Err(format!("{} cannot hit {aim}: {reason}", kind.name())) } else { Ok(hit) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;
    use std::collections::BTreeSet;

    fn plan(arguments: &str) -> Result<String, String> {
        let options = Options::parse_from(format!("run {arguments}").split_whitespace());
        Plan::new(&options).map(|plan| plan.to_string())
    }

    #[test]
    fn a_minute_has_every_kind_and_depends_only_on_the_seed() {
        for (arguments, count) in [("", 13), ("--disks none", 11), ("--layout nodes", 13)] {
            for seed in 1..=3 {
                let with = |seed| plan(&format!("{arguments} --seed {seed}")).unwrap();
                let text = with(seed);
                assert_eq!(BTreeSet::from_iter(text.lines().map(|line| line.split(' ').nth(2))).len(), count);
                assert_eq!(text, with(seed));
                assert_ne!(text, with(seed + 1));
            }
        }
    }

    #[test]
    fn faults_that_make_no_sense_are_refused() {
        for (arguments, reason) in [
            ("--faults kill:acceptors --disks none", "would wipe a majority"),
            ("--faults power-cut:learner", "has no disk"),
            ("--faults power-cut:acceptor --disks memory", "only ext4"),
            ("--faults partition:acceptors --layout nodes --workload calls", "no other side"),
            ("--faults kill:replica", "no such process"),
            ("--faults restarts", "has no card that can hit"),
            ("--faults kill:any:9-1", "neither a deck"),
            ("--stay port --unicast", "needs multicast"),
        ] {
            assert!(plan(arguments).unwrap_err().contains(reason), "{arguments}");
        }
    }
}
