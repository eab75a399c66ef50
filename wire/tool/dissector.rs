//! `wire dissector`: prints a Wireshark dissector in Lua, from the declarations of the packets.
//!
//! This file prints tables of kinds and fields. `dissector/engine.lua` uses them to dissect packets.

use crate::text::TextBuffer;
use crate::version5;
use std::collections::BTreeMap;
use wire::SessionStatus;
use wire::converted::ShortHeader;
use wire::layout::{Declared, Form, Parts, Struct, Tail, TailContent, plain};
use wire::{ExtensionHeader, HEADER_LEN, Header, Kind, Role, VERSION, flags};

/// The text of the dissector.
pub fn dissector() -> String {
    let mut lua = TextBuffer(String::from(
        "-- Wireshark dissector of the paxos engine's packets, printed by `wire dissector`. To install it:\n\
         --   wire dissector > ~/.local/lib/wireshark/plugins/paxos.lua\n\
         -- Tags (XXH3-64) are shown and not checked; `wire dump` checks them.\n\n",
    ));
    writeln!(lua, "local VERSION = {VERSION}\nlocal HEADER_LEN = {HEADER_LEN}\n");
    let names = |lua: &mut TextBuffer, name, all: &mut dyn Iterator<Item = (u8, &str)>| {
        let rows: Vec<String> = all.map(|(number, name)| format!("[{number}] = \"{name}\"")).collect();
        writeln!(lua, "local {name} = {{ {} }}", rows.join(", "));
    };
    names(&mut lua, "ROLES", &mut Role::ALL.into_iter().map(|role| (role as u8, role.name())));
    names(
        &mut lua,
        "STATUSES",
        &mut SessionStatus::ALL.into_iter().map(|status| (status as u8, status.name())),
    );
    lua.0.push_str("local LETTERS = {");
    for role in Role::ALL {
        write!(lua, " [{}] = \"{}\",", role as u8, role.letter());
    }
    lua.0.push_str(" }\n\nlocal FLAGS = {\n");
    for flag in flags::ALL {
        writeln!(lua, "  {{ {}, \"{}\", {} }},", flag.bit, flag.word, text(flag.doc));
    }
    lua.0
        .push_str("}\n\n-- Every field that packets have; ballots have more below them.\nlocal fields = {\n");
    for (name, (maker, doc)) in filters() {
        writeln!(lua, "  [\"{name}\"] = ProtoField.{maker}, {}),", text(doc));
    }
    lua.0.push_str("}\n\n-- { name, offset, length, form }\nlocal HEADER = ");
    fields(&mut lua, "paxos", &Header::LAYOUT, "");
    write!(lua, "\n\nlocal CONVERTED_ENTRY = {{ size = {}, fields = ", ShortHeader::LAYOUT.size);
    fields(&mut lua, "paxos.entry", &ShortHeader::LAYOUT, "");
    lua.0.push_str(" }\n\nlocal KINDS = {\n");
    for kind in Kind::ALL {
        self::kind(&mut lua, kind, kind.parts());
    }
    writeln!(lua, "}}\n\nlocal KINDS_OF = {{ [VERSION] = KINDS }}\nKINDS_OF[{}] = {{", version5::VERSION);
    for (kind, parts) in Kind::ALL.into_iter().filter_map(|kind| Some((kind, version5::parts(kind)?))) {
        self::kind(&mut lua, kind, parts);
    }
    lua.0.push_str("}\n\n");
    lua.0 + include_str!("dissector/engine.lua")
}

/// A doc comment as a string of Lua.
fn text(doc: &str) -> String {
    format!("\"{}\"", plain(doc).replace('`', "").replace('\\', "\\\\").replace('"', "\\\""))
}

fn kind(lua: &mut TextBuffer, kind: Kind, Parts { body, tails }: Parts) {
    write!(lua, "  [{}] = ", kind as u8);
    let roles: Vec<String> = Role::ALL
        .into_iter()
        .filter(|role| kind.sent_by(*role))
        .map(|role| format!("[{}] = true", role as u8))
        .collect();
    let (name, flags) = (kind.name(), kind.flags());
    writeln!(lua, "{{ name = \"{name}\", flags = {flags}, senders = {{ {} }},", roles.join(", "));
    write!(lua, "    size = {}, fields = ", body.size);
    fields(lua, "paxos", body, "    ");
    lua.0.push_str(",\n    tails = {");
    for tail in tails {
        self::tail(lua, tail);
    }
    lua.0.push_str(" },\n  },\n");
}

fn tail(lua: &mut TextBuffer, tail: &Tail) {
    let abbreviation = format!("paxos.{}", tail.name);
    let (of, counted_by, then_bytes, max) = match tail.what {
        TailContent::Records { of, counted_by, then_bytes, max } => (of, counted_by, then_bytes, max),
        TailContent::Bytes { least } => {
            return write!(lua, " {{ bytes = \"{abbreviation}\", least = {least} }},");
        }
        TailContent::Padding => return write!(lua, " {{ padding = \"{abbreviation}\" }},"),
        TailContent::Extensions(known) => {
            lua.0.push_str("\n      { header = ");
            fields(lua, &abbreviation, &ExtensionHeader::LAYOUT, "      ");
            lua.0.push_str(", extensions = {");
            for (tag, of) in known {
                write!(lua, "\n        [{tag}] = {{ size = {}, fields = ", of.size);
                fields(lua, &abbreviation, of, "        ");
                lua.0.push_str(" },");
            }
            return lua.0.push_str(" } },");
        }
    };
    write!(lua, "\n      {{ record = \"{abbreviation}\", size = {}, ", of.size);
    if let Some(name) = counted_by {
        write!(lua, "count = \"paxos.{name}\", ");
    }
    if let Some(name) = then_bytes {
        write!(lua, "length = \"{abbreviation}.{name}\", bytes = \"{abbreviation}.bytes\", ");
    }
    if max != usize::MAX {
        write!(lua, "max = {max}, ");
    }
    lua.0.push_str("fields = ");
    fields(lua, &abbreviation, of, "      ");
    lua.0.push_str(" },");
}

/// Prints the fields of a struct. The fields of nested structs are listed with the others.
fn fields(lua: &mut TextBuffer, prefix: &str, of: &Struct, indent: &str) {
    lua.0.push_str("{\n");
    leaves(prefix, of, 0, &mut |name, at, length, form, _| {
        let form = match form {
            Form::Count | Form::TailCount => Form::Number,
            form => form,
        };
        let form = format!("{form:?}").to_lowercase();
        writeln!(lua, "{indent}  {{ \"{name}\", {at}, {length}, \"{form}\" }},");
    });
    write!(lua, "{indent}}}");
}

fn leaves(
    prefix: &str,
    of: &Struct,
    from: usize,
    each: &mut impl FnMut(&str, usize, usize, Form, &'static str),
) {
    for field in of.fields {
        let (name, at) = (format!("{prefix}.{}", field.name), from + field.at);
        match field.form {
            Form::Nested(inner) => leaves(&name, inner, at, each),
            form => each(&name, at, field.length, form, field.doc),
        }
    }
}

/// Every field that Wireshark can filter by, with its constructor and its description. The
/// description is empty if kinds use the name for different things.
fn filters() -> BTreeMap<String, (String, &'static str)> {
    let mut all: BTreeMap<String, (String, &str)> = BTreeMap::new();
    let mut add = |name: &str, length, form, doc| {
        let maker = maker(name, length, form);
        let entry = all.entry(name.into()).or_insert_with(|| (maker.clone(), doc));
        assert_eq!(entry.0, maker, "fields of one name are of one type");
        if entry.1 != doc {
            entry.1 = "";
        }
    };
    leaves("paxos", &Header::LAYOUT, 0, &mut |name, _, length, form, doc| add(name, length, form, doc));
    for kind in Kind::ALL {
        let Parts { body, tails } = kind.parts();
        leaves("paxos", body, 0, &mut |name, _, length, form, doc| add(name, length, form, doc));
        for tail in tails {
            let name = format!("paxos.{}", tail.name);
            if let TailContent::Extensions(known) = tail.what {
                for of in known.iter().map(|(_, of)| *of).chain([&ExtensionHeader::LAYOUT]) {
                    leaves(&name, of, 0, &mut |name, _, length, form, doc| add(name, length, form, doc));
                }
                add(&format!("{name}.bytes"), 0, Form::Bytes, "An extension with an unknown tag.");
                continue;
            }
            let TailContent::Records { of, then_bytes, .. } = tail.what else {
                add(&name, 0, Form::Bytes, tail.doc);
                continue;
            };
            leaves(&name, of, 0, &mut |name, _, length, form, doc| add(name, length, form, doc));
            if then_bytes.is_some() {
                add(&format!("{name}.bytes"), 0, Form::Bytes, "A piece of the session's stream.");
            }
        }
    }
    all
}

/// The call that makes a field, but for its last argument.
fn maker(name: &str, length: usize, form: Form) -> String {
    let title = name.rsplit('.').next().unwrap_or(name).replace('_', " ");
    let bits = if length > 4 { 64 } else { length * 8 };
    match form {
        Form::Number | Form::Count | Form::TailCount | Form::Round => {
            format!("uint{bits}(\"{name}\", \"{title}\", base.DEC, nil, nil")
        }
        Form::Hex | Form::Bits | Form::Flags => {
            format!("uint{bits}(\"{name}\", \"{title}\", base.HEX, nil, nil")
        }
        Form::Role => format!("uint8(\"{name}\", \"{title}\", base.DEC, ROLES, nil"),
        Form::Status => format!("uint8(\"{name}\", \"{title}\", base.DEC, STATUSES, nil"),
        Form::Kind | Form::Ballot | Form::Address => format!("string(\"{name}\", \"{title}\", base.ASCII"),
        Form::Set | Form::Bytes | Form::Zero | Form::Nested(_) => {
            format!("bytes(\"{name}\", \"{title}\", base.NONE")
        }
    }
}

#[cfg(test)]
mod tests;
