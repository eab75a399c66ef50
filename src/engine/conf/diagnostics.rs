//! The errors in a configuration, with their places.

use std::fmt;
pub(super) use wire::syntax::conf::At;

/// More lines than this help nobody, and a binary file must not flood a terminal.
const PROBLEMS_MAX: usize = 20;

/// One or more problems of one file.
///
/// [`Display`](fmt::Display) prints one per line as `path:line:column: what is wrong; what to
/// write`. The column counts characters from 1. A problem of the whole file has only the path.
/// After 20 lines it says how many more there are. There is no line feed at the end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostics {
    path: String,
    problems: Vec<Problem>,
    more: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Problem {
    /// `None`: the whole file.
    at: Option<At>,
    text: String,
}

impl Diagnostics {
    /// An empty collection. Display it only after adding a problem.
    pub(super) fn new(path: &str) -> Diagnostics {
        Diagnostics { path: path.to_string(), problems: Vec::new(), more: 0 }
    }

    /// A single problem of a file that cannot be read.
    pub(super) fn one(path: &str, at: Option<At>, text: String) -> Diagnostics {
        Diagnostics { path: path.to_string(), problems: vec![Problem { at, text }], more: 0 }
    }

    /// Adds a problem. Beyond the bound problems are only counted.
    pub(super) fn add(&mut self, at: Option<At>, text: String) {
        if self.problems.len() < PROBLEMS_MAX {
            self.problems.push(Problem { at, text });
        } else {
            self.more += 1;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.problems.is_empty()
    }

    /// Sorts the problems by their place in the file. Those of the whole file come last.
    pub(super) fn sorted(mut self) -> Diagnostics {
        self.problems.sort_by_key(|problem| (problem.at.is_none(), problem.at));
        self
    }
}

impl fmt::Display for Diagnostics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, Problem { at, text }) in self.problems.iter().enumerate() {
            let feed = if index == 0 { "" } else { "\n" };
            match at {
                Some(At { line, column }) => write!(f, "{feed}{}:{line}:{column}: {text}", self.path)?,
                None => write!(f, "{feed}{}: {text}", self.path)?,
            }
        }
        match self.more {
            0 => Ok(()),
            1 => write!(f, "\n{}: and 1 more problem", self.path),
            more => write!(f, "\n{}: and {more} more problems", self.path),
        }
    }
}

impl std::error::Error for Diagnostics {}
