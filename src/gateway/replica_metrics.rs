//! The work of the replica in this process, as Prometheus text.

use paxos_broadcast::ReplicaStatus;

/// Each has a name, a type, an explanation and a value.
pub fn of(status: &ReplicaStatus) -> [(&'static str, &'static str, &'static str, f64); 6] {
    [
        (
            "apply_seconds_total",
            "counter",
            "The time in commands and timers.",
            status.apply_time.as_secs_f64(),
        ),
        (
            "save_pause_seconds",
            "gauge",
            "How long calls have waited in the last save.",
            status.save_pause.as_secs_f64(),
        ),
        ("save_bytes", "gauge", "The length of the last snapshot.", status.save_bytes as f64),
        ("undone_total", "counter", "Commands and timers that were undone.", status.undone as f64),
        ("timers", "gauge", "Timers that are set.", status.timers as f64),
        (
            "oldest_event_age_seconds",
            "gauge",
            "The least age of the oldest event after which a subscriber can resume.",
            status.oldest_event_age.unwrap_or_default().as_secs_f64(),
        ),
    ]
}
