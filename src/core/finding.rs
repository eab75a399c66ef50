//! What an examination of a cluster, a host or a journal finds.

use alloc::string::String;
use alloc::vec::Vec;
use wire::Role;

/// Something that is not as it should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub severity: Severity,
    /// A name that never changes, for scripts and for the documentation.
    pub kind: &'static str,
    /// What is wrong, and where.
    pub message: String,
    pub advice: String,
    /// The steps that the advice names, in the form in which the simulator follows them.
    pub remedies: Vec<Remedy>,
}

/// What an operator can do about a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remedy {
    /// Run `paxos recover` for this acceptor, and give the others empty directories.
    Recover(u16),
    RepairNetwork,
    FreeSpace(Role, u16),
    /// Find out why the disk of this acceptor does not answer.
    RepairDisk(u16),
    /// Start this process, or resume it if it is paused.
    Start(Role, u16),
    StartReplicas,
    /// Remove the cause of its trouble, and restart its program.
    RestartReplica(u16),
}

/// How bad a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Something does not work, or will soon stop working.
    Problem,
    /// Something may be intended, or costs only speed.
    Warning,
}

impl Severity {
    pub const fn name(self) -> &'static str {
        match self {
            Severity::Problem => "problem",
            Severity::Warning => "warning",
        }
    }
}

/// The findings of one examination, as it collects them.
#[derive(Debug, Default)]
pub struct Findings(Vec<Finding>);

impl Findings {
    pub fn problem(&mut self, kind: &'static str, message: impl Into<String>, advice: impl Into<String>) {
        self.add(Severity::Problem, kind, message, advice);
    }

    pub fn warning(&mut self, kind: &'static str, message: impl Into<String>, advice: impl Into<String>) {
        self.add(Severity::Warning, kind, message, advice);
    }

    pub fn add(
        &mut self,
        severity: Severity,
        kind: &'static str,
        message: impl Into<String>,
        advice: impl Into<String>,
    ) {
        self.0.push(Finding {
            severity,
            kind,
            message: message.into(),
            advice: advice.into(),
            remedies: Vec::new(),
        });
    }

    /// Adds steps to the last finding. Its advice must name them.
    pub fn suggest(&mut self, remedies: impl IntoIterator<Item = Remedy>) {
        self.0.last_mut().expect("a remedy follows its finding").remedies.extend(remedies);
    }

    pub fn has(&self, kind: &str) -> bool {
        self.0.iter().any(|finding| finding.kind == kind)
    }

    /// All findings, problems first.
    pub fn into_sorted(mut self) -> Vec<Finding> {
        self.0.sort_by_key(|finding| finding.severity);
        self.0
    }
}

/// How many of the findings are problems.
pub fn problems(findings: &[Finding]) -> usize {
    findings.iter().filter(|finding| finding.severity == Severity::Problem).count()
}
