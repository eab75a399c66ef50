//! Copies Python objects into a [`Graph`]. Calls wait for this pass, so it does nothing else.

use super::graph::{Body, Cell, Form, Graph, Node, ROOT};
use pyo3::exceptions::{PyOverflowError, PyTypeError};
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyBytes, PyDict, PyFloat, PyFrozenSet, PyInt, PyList, PySet, PyString, PyTuple};
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

// The first forms of `paxos._typed.state._state.Forms`.
const LIST: u32 = 0;
const TUPLE: u32 = 1;
const SET: u32 = 2;
const FROZENSET: u32 = 3;
const OBJECT: u32 = 4;
const DICT: u32 = 5;

/// Deeper objects wait in a list, so that no state overflows the stack.
const DEPTH_MAX: usize = 32;
/// Copying a shorter text again costs less than looking it up.
const SHARED_TEXT_MIN: usize = 128;
/// How many layouts of one class are remembered.
const LAYOUTS_MAX: usize = 8;

type Object<'py> = Bound<'py, PyAny>;

pub fn capture<'py>(attributes: Vec<(String, Object<'py>)>, forms: Object<'py>) -> PyResult<Graph> {
    let py = forms.py();
    let mut capture = Capture {
        graph: Graph { nodes: vec![Node::default()], ..Graph::default() },
        forms,
        dict_name: PyString::intern(py, "__dict__"),
        plans: BTreeMap::new(),
        seen: HashMap::new(),
        parts: Vec::new(),
        postponed: Vec::new(),
        shared: Vec::new(),
    };
    for (name, value) in &attributes {
        capture.push_attribute(value).map_err(|error| within(py, name, error))?;
    }
    for form in capture.forms.getattr("table")?.try_iter()? {
        let (opening, closing, body, is_mutable, names) = form?.extract()?;
        capture.graph.forms.push(Form {
            opening,
            closing,
            body: Body::from_number(body)?,
            is_mutable,
            names,
        });
    }
    capture.close(ROOT, narrow(capture.graph.forms.len())?, 0, None)?;
    capture.graph.forms.push(Form {
        opening: "{".into(),
        closing: "}".into(),
        body: Body::Fields,
        is_mutable: false,
        names: attributes.into_iter().map(|(name, _)| name).collect(),
    });
    capture.graph.share_parts_of_immutable(capture.shared);
    Ok(capture.graph)
}

struct Capture<'py> {
    graph: Graph,
    forms: Object<'py>,
    dict_name: Bound<'py, PyString>,
    /// By the address of the type.
    plans: BTreeMap<usize, Plan<'py>>,
    /// The objects that may come again, by address. Holding them keeps the addresses unique.
    seen: HashMap<usize, (Cell, Object<'py>)>,
    /// The cells of the nodes that are being copied.
    parts: Vec<Cell>,
    postponed: Vec<(u32, Object<'py>)>,
    /// The nodes that have come again.
    shared: Vec<u32>,
}

/// How to take the objects of one type apart.
struct Plan<'py> {
    /// Returns an object's form and its parts. Records have layouts instead.
    split: Option<Object<'py>>,
    has_dict: bool,
    layouts: Vec<Rc<Layout<'py>>>,
}

/// The attributes to copy from a record whose `__dict__` has these keys.
struct Layout<'py> {
    keys: Vec<Object<'py>>,
    form: u32,
    /// Each name, with the values at which the attribute is left out.
    fields: Vec<(Bound<'py, PyString>, Vec<Object<'py>>)>,
}

impl<'py> Capture<'py> {
    fn push_attribute(&mut self, value: &Object<'py>) -> PyResult<()> {
        self.push(value, 0)?;
        while let Some((node, object)) = self.postponed.pop() {
            self.fill(node, &object, 0)?;
        }
        Ok(())
    }

    fn push(&mut self, object: &Object<'py>, depth: usize) -> PyResult<()> {
        let cell = self.cell(object, depth)?;
        self.parts.push(cell);
        Ok(())
    }

    fn cell(&mut self, object: &Object<'py>, depth: usize) -> PyResult<Cell> {
        if let Some(cell) = scalar(object) {
            return Ok(cell);
        }
        let (address, text) = (object.as_ptr().addr(), object.cast_exact::<PyString>().ok());
        // SAFETY: the object is alive, and this thread holds the GIL.
        let references = unsafe { pyo3::ffi::Py_REFCNT(object.as_ptr()) };
        // Its container has one reference, and the caller another.
        let may_recur = references > 2 && (text.is_none() || object.len()? >= SHARED_TEXT_MIN);
        if may_recur && let Some(&(cell, _)) = self.seen.get(&address) {
            self.shared.extend(cell.node().filter(|node| self.graph.share(*node)));
            return Ok(cell);
        }
        let cell = match text {
            Some(text) => self.text(text)?,
            None => Cell::Node(narrow(self.graph.nodes.len())?),
        };
        if may_recur {
            self.seen.insert(address, (cell, object.clone()));
        }
        if let Cell::Node(node) = cell {
            self.graph.nodes.push(Node::default());
            if depth < DEPTH_MAX {
                self.fill(node, object, depth + 1)?;
            } else {
                self.postponed.push((node, object.clone()));
            }
        }
        Ok(cell)
    }

    fn text(&mut self, text: &Bound<'py, PyString>) -> PyResult<Cell> {
        let bytes = match text.encode_utf8() {
            Ok(bytes) => bytes,
            Err(_) => text.call_method1("encode", ("utf-8", "surrogatepass"))?.cast_into::<PyBytes>()?,
        };
        let (start, bytes) = (self.graph.text.len(), bytes.as_bytes());
        self.graph.text.extend_from_slice(bytes);
        Ok(Cell::Text { start, length: narrow(bytes.len())? })
    }

    fn fill(&mut self, node: u32, object: &Object<'py>, depth: usize) -> PyResult<()> {
        let first = self.parts.len();
        let Some(mut form) = built_in_form(object) else {
            let form = self.push_planned(object, depth)?;
            return self.close(node, form, first, Some(object.is_truthy().unwrap_or(true)));
        };
        self.push_all(object, depth)?;
        let is_name =
            |key: &Cell| matches!(key, Cell::Text { .. }) && !self.graph.text(*key).starts_with(b"$");
        if form == DICT && self.parts[first..].iter().step_by(2).all(is_name) {
            form = OBJECT;
        }
        self.close(node, form, first, None)
    }

    fn push_all(&mut self, container: &Object<'py>, depth: usize) -> PyResult<()> {
        if let Ok(dict) = container.cast::<PyDict>() {
            dict.iter()
                .try_for_each(|(key, value)| self.push(&key, depth).and_then(|()| self.push(&value, depth)))
        } else {
            container.try_iter()?.try_for_each(|item| self.push(&item?, depth))
        }
    }

    /// Returns the object's form.
    fn push_planned(&mut self, object: &Object<'py>, depth: usize) -> PyResult<u32> {
        let address = object.get_type_ptr().addr();
        let plan = match self.plans.get_mut(&address) {
            Some(plan) => plan,
            None => {
                let split = self.forms.call_method1("splitter", (object.get_type(),))?;
                let (split, has_dict) =
                    ((!split.is_none()).then_some(split), object.hasattr(&self.dict_name)?);
                self.plans.entry(address).or_insert(Plan { split, has_dict, layouts: Vec::new() })
            }
        };
        if let Some(split) = &plan.split {
            let (form, parts): (u32, Object<'py>) = split.call1((object,))?.extract()?;
            return self.push_all(&parts, depth).map(|()| form);
        }
        let dict = if plan.has_dict { Some(object.getattr(&self.dict_name)?.cast_into()?) } else { None };
        let layout = plan.layout(object, dict, &self.forms)?;
        for (name, defaults) in &layout.fields {
            let value = object.getattr(name)?;
            let is_same = |default: &Object<'py>| {
                value.is(default)
                    || value.get_type_ptr() == default.get_type_ptr() && value.eq(default).unwrap_or(false)
            };
            if defaults.iter().any(is_same) {
                self.parts.push(Cell::Omitted);
            } else {
                self.push(&value, depth).map_err(|error| within(object.py(), name, error))?;
            }
        }
        Ok(layout.form)
    }

    /// Gives a node the parts from `first` on.
    fn close(&mut self, node: u32, form: u32, first: usize, is_truthy: Option<bool>) -> PyResult<()> {
        let start = narrow(self.graph.cells.len())?;
        self.graph.cells.extend(self.parts.drain(first..));
        let (end, node) = (narrow(self.graph.cells.len())?, &mut self.graph.nodes[node as usize]);
        *node = Node { form, start, end, is_truthy: is_truthy.unwrap_or(end > start), ..*node };
        Ok(())
    }
}

impl<'py> Plan<'py> {
    fn layout(
        &mut self,
        record: &Object<'py>,
        dict: Option<Bound<'py, PyDict>>,
        forms: &Object<'py>,
    ) -> PyResult<Rc<Layout<'py>>> {
        let keys = || dict.iter().flatten().map(|(key, _)| key);
        // Python interns the names of attributes, so their addresses will do.
        let fits =
            |layout: &Layout<'py>| keys().map(|key| key.as_ptr()).eq(layout.keys.iter().map(Bound::as_ptr));
        if let Some(layout) = self.layouts.iter().find(|layout| fits(layout)) {
            return Ok(layout.clone());
        }
        let keys: Vec<_> = keys().collect();
        let (form, fields) = forms.call_method1("layout", (record, &keys))?.extract()?;
        self.layouts.truncate(LAYOUTS_MAX - 1);
        self.layouts.insert(0, Rc::new(Layout { keys, form, fields }));
        Ok(self.layouts[0].clone())
    }
}

fn scalar(object: &Object<'_>) -> Option<Cell> {
    if object.is_exact_instance_of::<PyInt>() {
        object.extract().ok().map(Cell::Integer)
    } else if let Ok(number) = object.cast_exact::<PyFloat>() {
        Some(number.value()).filter(|number| number.is_finite()).map(Cell::Float)
    } else if let Ok(truth) = object.cast_exact::<PyBool>() {
        Some(Cell::Bool(truth.is_true()))
    } else {
        object.is_none().then_some(Cell::None)
    }
}

fn built_in_form(object: &Object<'_>) -> Option<u32> {
    let forms = [
        (object.is_exact_instance_of::<PyList>(), LIST),
        (object.is_exact_instance_of::<PyTuple>(), TUPLE),
        (object.is_exact_instance_of::<PySet>(), SET),
        (object.is_exact_instance_of::<PyFrozenSet>(), FROZENSET),
        (object.is_exact_instance_of::<PyDict>(), DICT),
    ];
    forms.into_iter().find_map(|(fits, form)| fits.then_some(form))
}

fn narrow(count: usize) -> PyResult<u32> {
    let refusal = "a state holds at most 2^32 values, and a string at most 4 GiB";
    count.try_into().map_err(|_| PyOverflowError::new_err(refusal))
}

/// Names the attribute that holds a value which cannot be saved.
#[cold]
fn within(py: Python<'_>, name: impl std::fmt::Display, error: PyErr) -> PyErr {
    if error.is_instance_of::<PyTypeError>(py) {
        PyTypeError::new_err(format!("{name}: {}", error.value(py)))
    } else {
        error
    }
}
