//! POSIX shows no thread the signal mask of another one.

pub struct MaskSample {
    pub blocked: u64,
    pub is_spawning: bool,
}

pub struct ThreadWatch;

impl ThreadWatch {
    pub fn of_this_thread() -> ThreadWatch {
        ThreadWatch
    }

    pub fn sample(&mut self) -> Option<MaskSample> {
        None
    }
}
