//! What the library must know to call a state machine that is written in another language.

use std::borrow::Cow;

/// How the library calls the code of a state machine. C and Python each have their own.
pub struct Binding {
    /// The name of the state machine's type in its own language, if that identifies the service. An empty
    /// replica of an unnamed service prefers the state of a peer with the same type.
    pub type_name: Option<Cow<'static, str>>,
    /// Surrounds all work of the replica's thread, so that an interpreter registers that thread only once.
    pub run_thread: fn(Box<dyn FnOnce() + Send + '_>),
    /// Surrounds each run of commands, so that an interpreter's lock is taken only once.
    pub run_batch: fn(&mut dyn FnMut()),
    /// Whether the wakers of calls run a program's callbacks. Then only the replica's thread hands out replies,
    /// so that the callbacks neither overlap nor pass each other.
    pub has_callbacks: bool,
    /// Whether the binding itself switches to the program's signal mask for `snapshot`, `position`, `digest` and
    /// `on_batch_end`. Otherwise the library does. A binding can skip the switch for those that the program lacks.
    pub masks_inspections: bool,
}

impl Binding {
    /// The binding of code that the library can simply call, such as Rust.
    pub fn direct(type_name: Option<Cow<'static, str>>) -> Binding {
        Binding {
            type_name,
            run_thread: |work| work(),
            run_batch: |batch| batch(),
            has_callbacks: false,
            masks_inspections: false,
        }
    }
}
