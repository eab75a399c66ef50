//! The library's own files on the path of a call. [`crate::stand_ins`] has what surrounds them.

#[path = "../../../src/api/embed"]
pub mod embed {
    pub mod calls;
    mod client;
    mod error;
    mod fork;
    pub mod hub;
    mod machine;
    mod undo;
    mod value;
    pub mod wait;

    mod learner {
        mod bell;
        mod subscription;

        pub use subscription::Subscription;
    }

    pub mod replica {
        mod advice;
        mod applier;
        mod board;
        pub mod handle;
        mod machine_lock;
        mod mailbox;
        mod replies;
        mod shared;
        mod signals;
        mod turn;
        mod worker;

        use crate::stand_ins::{answer_file, peers, saver};
    }

    pub use client::Client;
    pub use error::{CallError, Error, Failure, FailureKind};
    pub use machine::binding::Binding;
    pub use machine::hosted::{AnyMachine, Hosted};
    pub use machine::typed::{ComparisonJob, LateRejection, TypedMachine};
    pub use machine::{Snapshot, StateMachine};
    pub use value::{Ticket, Value};

    use crate::stand_ins::typed::{self, Judgement, Recorded, Shape};
    use crate::stand_ins::{Config, event_directory::EventDirectory, transfer};
    use crate::sync::{self, lock, spawn};
    use paxos_core::protocol::safety::value_list::Position;
    use paxos_replica::Timers;
    use paxos_replica::events::Emission;
}
