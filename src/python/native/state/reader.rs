//! Reads a snapshot piece by piece, without recursion.
//!
//! This file makes only scalars, lists and dictionaries. For each tag it asks a
//! `paxos._typed.state._state.Builders`, which knows a fixed set of types. So a snapshot cannot name any code.

use super::graph::Body;
use super::tokens::Tokens;
use pyo3::exceptions::PyLookupError;
use pyo3::ffi;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict, PyList};
use std::collections::BTreeMap;
use std::rc::Rc;

/// A trial builds a large container in slices of this many parts.
const SLICE: usize = 256;
/// How many keys are remembered, so that dictionaries with the same keys share the strings.
const KEYS_MAX: usize = 4096;

type Object<'py> = Bound<'py, PyAny>;

/// Returns the attributes in the snapshot whose pieces `read` returns.
///
/// A trial builds every object too, but keeps only what keys need, so it takes little memory. It raises
/// `LookupError` if a key refers to an earlier object.
#[pyfunction]
pub fn read_state<'py>(read: Object<'py>, builders: Object<'py>, is_trial: bool) -> PyResult<Object<'py>> {
    let py = read.py();
    let mut reader = Reader {
        tokens: Tokens::new(read, builders.getattr("loads")?),
        builders,
        is_trial,
        tags: BTreeMap::new(),
        keys: PyDict::new(py),
        parts: Vec::new(),
        numbered: Vec::new(),
    };
    reader.tokens.expect(b"{")?;
    let mut frame = reader.frame(Kind::Plain, Body::Entries, None, false);
    let mut path = Vec::new();
    loop {
        if reader.has_part(&frame)? {
            match reader.begin_part(&frame)? {
                Part::Whole(value) => reader.add(&mut frame, value)?,
                Part::Open(inner) => path.push(std::mem::replace(&mut frame, inner)),
            }
            continue;
        }
        let (value, is_kept) = (reader.close(&frame)?, frame.is_key || !is_trial);
        let Some(outer) = path.pop() else {
            return if reader.tokens.peek()?.is_none() { Ok(value) } else { Err(reader.tokens.damage()) };
        };
        frame = outer;
        reader.add(&mut frame, if is_kept { value } else { py.None().into_bound(py) })?;
    }
}

struct Reader<'py> {
    tokens: Tokens<'py>,
    builders: Object<'py>,
    is_trial: bool,
    /// By a tag and its argument, as they are written. `None`: an argument follows this tag.
    tags: BTreeMap<Vec<u8>, Option<Rc<Builder<'py>>>>,
    keys: Bound<'py, PyDict>,
    /// The parts of all open frames.
    parts: Vec<Object<'py>>,
    /// The objects that `$same` can name, and whether each is complete.
    numbered: Vec<(Object<'py>, bool)>,
}

struct Builder<'py> {
    body: Body,
    /// Makes an empty object, if the type is mutable.
    make: Option<Object<'py>>,
    /// Puts the parts into that object, or else returns an object that consists of them.
    fill: Object<'py>,
    /// The fields of a plain record, in their order. A record with just these needs no call of `fill`.
    fields: Vec<Object<'py>>,
}

enum Kind<'py> {
    /// A list or a dictionary.
    Plain,
    /// The label of an immutable value that comes again.
    Shared,
    Tagged {
        builder: Rc<Builder<'py>>,
        closing: &'static [u8],
    },
}

struct Frame<'py> {
    kind: Kind<'py>,
    body: Body,
    /// The number of the object, if that exists before its parts.
    number: Option<usize>,
    /// Where its parts begin, and how many were read.
    first: usize,
    count: usize,
    /// It lies within a value that is hashed or looked up.
    is_key: bool,
}

enum Part<'py> {
    Whole(Object<'py>),
    Open(Frame<'py>),
}

impl Builder<'_> {
    /// Takes names and values in turn. Returns false if the names are not the `fields`.
    fn assign(&self, record: &Object<'_>, parts: &[Object<'_>]) -> PyResult<bool> {
        let pairs = self.fields.iter().zip(parts.as_chunks::<2>().0);
        if self.fields.is_empty()
            || parts.len() != 2 * self.fields.len()
            || !pairs.clone().all(|(field, pair)| field.eq(&pair[0]).unwrap_or(false))
        {
            return Ok(false);
        }
        for (field, pair) in pairs {
            // SAFETY: all three objects are alive. This is `object.__setattr__`, which a frozen class allows.
            if unsafe { ffi::PyObject_GenericSetAttr(record.as_ptr(), field.as_ptr(), pair[1].as_ptr()) } != 0
            {
                return Err(PyErr::fetch(record.py()));
            }
        }
        Ok(true)
    }
}

impl<'py> Reader<'py> {
    /// Takes the punctuation before the next part, or that at the end of the body.
    fn has_part(&mut self, frame: &Frame<'py>) -> PyResult<bool> {
        let (tokens, count) = (&mut self.tokens, frame.count);
        let (end, separator): (u8, &[u8]) = match (frame.body, count % 2) {
            (Body::Single, _) => return Ok(count == 0),
            (Body::Pairs, 1) => return tokens.expect(b",").map(|()| true),
            (Body::Entries | Body::Fields, 1) => return tokens.expect(b":").map(|()| true),
            (Body::Entries | Body::Fields, _) => (b'}', b","),
            (Body::Pairs, _) => (b']', b",["),
            _ => (b']', b","),
        };
        if frame.body == Body::Pairs && count > 0 {
            tokens.expect(b"]")?;
        }
        if tokens.accept(end)? {
            return Ok(false);
        }
        tokens.expect(&separator[usize::from(count == 0)..]).map(|()| true)
    }

    fn begin_part(&mut self, outer: &Frame<'py>) -> PyResult<Part<'py>> {
        let (py, is_even) = (self.builders.py(), outer.count.is_multiple_of(2));
        let is_key = match outer.body {
            Body::Entries | Body::Fields if is_even => return self.name().map(Part::Whole),
            Body::Members | Body::Single => true,
            body => outer.is_key || body == Body::Pairs && is_even,
        };
        let (body, empty) = if self.tokens.accept(b'[')? {
            (Body::Items, PyList::empty(py).into_any())
        } else if !self.tokens.accept(b'{')? {
            return self.tokens.scalar().map(Part::Whole);
        } else if self.tokens.is_at_tag()? {
            return self.tagged(is_key);
        } else {
            (Body::Entries, PyDict::new(py).into_any())
        };
        Ok(Part::Open(self.frame(Kind::Plain, body, Some(empty), is_key)))
    }

    fn name(&mut self) -> PyResult<Object<'py>> {
        if self.tokens.peek()? != Some(b'"') {
            return Err(self.tokens.damage());
        }
        let name = self.tokens.scalar()?;
        if let Some(known) = self.keys.get_item(&name)? {
            return Ok(known);
        }
        if self.keys.len() >= KEYS_MAX {
            self.keys.clear();
        }
        self.keys.set_item(&name, &name).map(|()| name)
    }

    fn tagged(&mut self, is_key: bool) -> PyResult<Part<'py>> {
        let mut tag = self.tokens.raw()?.to_vec();
        self.tokens.expect(b":")?;
        let (builder, closing): (_, &[u8]) = match &tag[..] {
            br#""$same""# => return self.same(is_key).map(Part::Whole),
            br#""$shared""# => return Ok(Part::Open(self.frame(Kind::Shared, Body::Single, None, is_key))),
            _ => match self.builder(&tag)? {
                Some(builder) => (builder, b"}"),
                None => {
                    self.tokens.expect(b"[")?;
                    tag.push(b',');
                    tag.extend_from_slice(self.tokens.raw()?);
                    self.tokens.expect(b",")?;
                    (self.builder(&tag)?.ok_or_else(|| self.tokens.damage())?, b"]}")
                }
            },
        };
        let (body, empty) = (builder.body, builder.make.as_ref().map(|make| make.call0()).transpose()?);
        self.tokens.expect(match body {
            Body::Single => b"",
            Body::Fields => b"{",
            _ => b"[",
        })?;
        Ok(Part::Open(self.frame(Kind::Tagged { builder, closing }, body, empty, is_key)))
    }

    fn builder(&mut self, tag: &[u8]) -> PyResult<Option<Rc<Builder<'py>>>> {
        if let Some(known) = self.tags.get(tag) {
            return Ok(known.clone());
        }
        let found = self.builders.call_method1("find", (PyBytes::new(self.builders.py(), tag),))?;
        let found = match found.extract()? {
            Some((body, make, fill, fields)) => {
                Some(Rc::new(Builder { body: Body::from_number(body)?, make, fill, fields }))
            }
            None => None,
        };
        self.tags.insert(tag.to_vec(), found.clone());
        Ok(found)
    }

    fn same(&mut self, is_key: bool) -> PyResult<Object<'py>> {
        let number = self.tokens.scalar()?;
        self.tokens.expect(b"}")?;
        if self.is_trial {
            return if is_key {
                Err(PyLookupError::new_err("a trial has dropped this key"))
            } else {
                Ok(number)
            };
        }
        let known = number.extract::<usize>().ok().and_then(|number| self.numbered.get(number));
        let (object, is_complete) = known.ok_or_else(|| self.tokens.damage())?;
        if !is_complete {
            self.builders.setattr("has_cycle", true)?;
        }
        Ok(object.clone())
    }

    fn frame(&mut self, kind: Kind<'py>, body: Body, empty: Option<Object<'py>>, is_key: bool) -> Frame<'py> {
        let number = empty.map(|empty| {
            self.numbered.push((empty, false));
            self.numbered.len() - 1
        });
        Frame { kind, body, number, first: self.parts.len(), count: 0, is_key }
    }

    fn add(&mut self, frame: &mut Frame<'py>, part: Object<'py>) -> PyResult<()> {
        self.parts.push(part);
        frame.count += 1;
        if self.is_trial && !frame.is_key && frame.body != Body::Fields && frame.count.is_multiple_of(SLICE) {
            let slice = self.build(frame)?;
            if frame.number.is_some() {
                slice.call_method0("clear")?;
            }
        }
        Ok(())
    }

    fn close(&mut self, frame: &Frame<'py>) -> PyResult<Object<'py>> {
        let object = self.build(frame)?;
        match frame.kind {
            Kind::Plain => {}
            Kind::Tagged { closing, .. } => self.tokens.expect(closing)?,
            Kind::Shared => {
                self.tokens.expect(b"}")?;
                self.numbered.push((object.clone(), true));
            }
        }
        match frame.number {
            Some(number) if self.is_trial => self.numbered.truncate(number),
            Some(number) => self.numbered[number].1 = true,
            None => {}
        }
        Ok(object)
    }

    /// Moves the frame's parts into its object.
    fn build(&mut self, frame: &Frame<'py>) -> PyResult<Object<'py>> {
        let (py, mut parts) = (self.builders.py(), self.parts.drain(frame.first..));
        let object = frame.number.map(|number| self.numbered[number].0.clone());
        if let (Kind::Tagged { builder, .. }, Some(record)) = (&frame.kind, &object)
            && builder.assign(record, parts.as_slice())?
        {
            return Ok(record.clone());
        }
        let plain = object.clone().filter(|_| matches!(frame.kind, Kind::Plain));
        let content = match frame.body {
            Body::Single => parts.next().expect("`has_part` has asked for one"),
            Body::Entries | Body::Fields => {
                let dict = plain.unwrap_or_else(|| PyDict::new(py).into_any());
                while let Some((key, value)) = parts.next().zip(parts.next()) {
                    dict.set_item(key, value)?;
                }
                dict
            }
            _ => {
                let list = plain.map_or_else(|| Ok(PyList::empty(py)), Bound::cast_into)?;
                parts.try_for_each(|part| list.append(part))?;
                list.into_any()
            }
        };
        match (&frame.kind, object) {
            (Kind::Tagged { builder, .. }, Some(object)) => {
                builder.fill.call1((&object, content)).map(|_| object)
            }
            (Kind::Tagged { builder, .. }, None) => builder.fill.call1((content,)),
            _ => Ok(content),
        }
    }
}
