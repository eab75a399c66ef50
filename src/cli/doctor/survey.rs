//! What all doctors together have heard: hosts, and pairs of hosts.

use super::course::Course;
use super::source::{ClockOffset, DoctorRecord};
use super::strangers::HeardProcess;
use paxos_admin::health::strangers::Stranger;
use paxos_core::protocol::Nanos;
use std::net::{IpAddr, SocketAddr};
use wire::address::address_of;
use wire::{Heard, ProcessId, Tally};

/// A host that runs a doctor.
#[derive(Clone, Debug)]
pub struct SurveyedHost {
    /// Its name, or its address if several hosts have that name.
    pub label: String,
    pub sender: ProcessId,
    pub address: IpAddr,
    /// The address of its socket; `None` if only others hear it.
    pub at: Option<SocketAddr>,
    /// Its latest tally, with its settings; `None` before the first one.
    pub tally: Option<Tally>,
    /// Cluster of its configuration; `None` if only others hear it.
    pub cluster: Option<u32>,
    pub clock: Option<ClockOffset>,
}

/// What one host heard of another one, or of itself.
#[derive(Clone, Copy, Debug)]
pub struct Pair {
    /// Indices in [`Survey::hosts`].
    pub from: usize,
    pub to: usize,
    pub heard: Heard,
}

#[derive(Clone, Debug)]
pub struct Survey {
    /// This host is the first.
    pub hosts: Vec<SurveyedHost>,
    pub pairs: Vec<Pair>,
    /// By role and id.
    pub processes: Vec<HeardProcess>,
    pub refused: Vec<Stranger>,
    /// There was no room for some doctors or processes.
    pub crowded: bool,
}

impl Survey {
    pub fn of(course: &Course, now: Nanos) -> Survey {
        let mut hosts: Vec<SurveyedHost> = course.doctors().map(host).collect();
        hosts[0].tally = Some(course.setup.tally);
        let reports = course.others.iter().filter_map(|other| other.latest.as_ref());
        for heard in reports.flat_map(|latest| &latest.heard) {
            if find(&hosts, heard).is_none() {
                hosts.push(hearsay(heard));
            }
        }
        let mut survey = Survey {
            pairs: pairs(course, &hosts, now),
            hosts,
            processes: course.strangers.processes(),
            refused: course.strangers.refused.clone(),
            crowded: course.turned_away + course.strangers.unlisted > 0,
        };
        survey.name_hosts();
        survey
    }

    fn name_hosts(&mut self) {
        let names = |host: &SurveyedHost| {
            [host.tally.map_or(String::new(), |tally| tally.host().into()), host.address.to_string()]
        };
        let all: Vec<[String; 2]> = self.hosts.iter().map(names).collect();
        for (host, own) in self.hosts.iter_mut().zip(&all) {
            let is_unique = |kind: &usize| {
                !own[*kind].is_empty() && all.iter().filter(|other| other[*kind] == own[*kind]).count() == 1
            };
            host.label = match (0..2).find(is_unique) {
                Some(kind) => own[kind].clone(),
                None => host.at.map_or(format!("{} {}", host.address, host.sender), |at| at.to_string()),
            };
        }
    }

    pub fn label(&self, host: usize) -> &str {
        &self.hosts[host].label
    }
}

fn host(source: &DoctorRecord) -> SurveyedHost {
    SurveyedHost {
        label: String::new(),
        sender: source.sender,
        address: source.address.ip(),
        at: Some(source.address),
        tally: source.latest.as_ref().map(|latest| latest.tally),
        cluster: Some(source.cluster),
        clock: source.clock,
    }
}

/// A host that only others hear.
fn hearsay(heard: &Heard) -> SurveyedHost {
    let (id, incarnation) = (heard.id.get(), heard.incarnation.get());
    SurveyedHost {
        label: String::new(),
        sender: ProcessId { role: wire::Role::Observer, id, incarnation },
        address: address_of(heard.address),
        at: None,
        tally: None,
        cluster: None,
        clock: None,
    }
}

fn find(hosts: &[SurveyedHost], heard: &Heard) -> Option<usize> {
    hosts.iter().position(|host| {
        host.sender.incarnation == heard.incarnation.get() && host.sender.id == heard.id.get()
    })
}

fn pairs(course: &Course, hosts: &[SurveyedHost], now: Nanos) -> Vec<Pair> {
    let mut pairs: Vec<Pair> =
        course.heard(now).enumerate().map(|(from, heard)| Pair { from, to: 0, heard }).collect();
    for (at, other) in course.others.iter().enumerate() {
        for heard in other.latest.iter().flat_map(|latest| &latest.heard) {
            if let Some(from) = find(hosts, heard) {
                pairs.push(Pair { from, to: at + 1, heard: *heard });
            }
        }
    }
    pairs.sort_by_key(|pair| (pair.to, pair.from));
    pairs
}
