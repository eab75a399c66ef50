//! Every command knows every kind of packet, also within a bundle. A new kind or a new command
//! fails these tests until the commands are taught, or the command is listed here.

use crate::capture::samples::{Heard, bundle, datagram, dumped, examples, inputs, on_ethernet, pcap};
use crate::check::{Order, check};
use crate::cli::WireArgs;
use crate::dump::{CaptureInput, Depth, DumpFormat, DumpOptions, Filter};
use crate::facts::instances;
use crate::flow::{FlowOptions, PictureFormat, flow};
use crate::outline::parts;
use crate::story::Subject;
use crate::{dissector, stat, story};
use clap::CommandFactory;
use serde_json::Value;
use wire::{HEADER_LEN, Kind, MAGIC, Packet, VERSION};

/// A packet, and a capture that holds it.
struct Case<'a> {
    packet: Packet<'a>,
    is_bundled: bool,
    files: [Vec<u8>; 1],
}

impl Case<'_> {
    fn inputs(&self) -> Vec<CaptureInput<'_>> {
        inputs(&self.files)
    }

    fn filter(&self) -> Filter {
        let (kinds, from) = (vec![self.packet.kind], vec![self.packet.sender.into()]);
        Filter { kinds: kinds.into_iter().map(Kind::name).collect(), from, ..Filter::default() }
    }

    fn dumped(&self, format: DumpFormat) -> String {
        let options = DumpOptions { filter: self.filter(), format, depth: Depth::Fields, colour: false };
        dumped(self.inputs(), &options, &mut Heard::default()).0
    }

    fn is_known_to(&self, command: &str) -> bool {
        let (name, line) = (self.packet.kind.name(), self.packet.to_string());
        let host = &mut Heard::default();
        match command {
            "dump" => {
                let object: Value = serde_json::from_str(&self.dumped(DumpFormat::Json)).unwrap_or_default();
                let lines = self.dumped(DumpFormat::Lines);
                object["kind"] == name && lines.contains(&line) && !lines.contains("\n    rest ")
            }
            "stat" => {
                let counts = stat::stat(self.inputs(), &self.filter(), host);
                stat::json(&counts).contains(&format!("\"{name}\"")) && stat::text(&counts).contains(name)
            }
            "flow" => {
                let (filter, format) = (self.filter(), PictureFormat::Svg);
                let options =
                    FlowOptions { filter, is_explained: false, format, events_max: 10, title: String::new() };
                let (picture, summary) = flow(self.inputs(), &options, host);
                summary.packets == 1 && picture.contains(&format!("{} {name}", self.packet.sender))
            }
            // The judge's `match` has no wildcard, so it suffices that the packet gets there.
            "check" => {
                let is_bundle = self.packet.kind == Kind::Bundle;
                let expected = 1 + u64::from(self.is_bundled || is_bundle);
                check(self.inputs(), Order::Unknown, host).packets == expected
            }
            // A fragment counts only together with the others, and a promise belongs to an election.
            "story" => {
                self.packet.kind.is_fragment()
                    || self.packet.kind == Kind::Phase1b
                    || instances(&self.packet).all(|range| {
                        let subject = Subject::Instance(range.first);
                        let scope = story::find(self.inputs(), subject, host);
                        story::tell(self.inputs(), subject, &scope, host).contains("Where the time went")
                    })
            }
            // Its own tests compare each field with what tshark shows.
            "dissector" => dissector::dissector().contains(&format!("name = \"{name}\"")),
            "man" | "completions" => true,
            _ => panic!("say here how `wire {command}` shows that it knows a packet"),
        }
    }
}

#[test]
fn every_command_knows_every_kind_alone_and_in_a_bundle() {
    let program = WireArgs::command();
    for bytes in examples() {
        let packet = Packet::parse(&bytes).expect("an example is well formed");
        let bundled = (packet.kind != Kind::Bundle).then(|| (true, bundle(&[&bytes])));
        for (is_bundled, datagram) in [(false, bytes.clone())].into_iter().chain(bundled) {
            let case = Case { packet, is_bundled, files: [pcap(&[on_ethernet(&datagram)])] };
            for command in program.get_subcommands().map(clap::Command::get_name) {
                assert!(
                    case.is_known_to(command),
                    "`wire {command}` misses `{packet}`, bundled: {is_bundled}"
                );
            }
        }
    }
}

#[test]
fn no_kind_hides_other_packets() {
    for bytes in examples() {
        let start = [MAGIC[0], MAGIC[1], VERSION];
        let inner = bytes[HEADER_LEN..].windows(start.len()).filter(|window| *window == start).count();
        assert_eq!(parts(&datagram(&bytes)).count(), 1 + inner, "{:?}", Packet::parse(&bytes));
    }
}

#[test]
fn every_kind_that_names_instances_is_found_by_them() {
    let examples = examples();
    for kind in Kind::ALL {
        let declared = kind.whole().parts();
        let names_instances = declared.body.fields.iter().any(|field| field.name == "instance")
            || declared.tails.iter().any(|tail| ["range", "run"].contains(&tail.name));
        let mut packets = examples.iter().flat_map(|bytes| Packet::parse(bytes));
        let is_found = packets.any(|packet| packet.kind == kind && instances(&packet).next().is_some());
        assert_eq!(is_found, names_instances, "{kind}");
    }
}
