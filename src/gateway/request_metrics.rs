//! The durations and outcomes of posts, commands and queries, as Prometheus text.
//!
//! Streams of values and events are left out, because they last as long as their readers wish.
//!
//! A rejection counts as `refused`. The names are those of a Python service's methods, or of the variants
//! of a Rust enum without serde's `tag` or `untagged`. All other calls share the name `(unknown)`, so no
//! caller can add a series. Calls within the service's process are not counted.

use axum::http::{Method, StatusCode, Uri};
use std::fmt::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The requests to each path.
const REQUESTS: MetricFamily = MetricFamily { noun: "request", help: "Posts, commands and queries" };
/// The calls of each command and query.
pub const CALLS: MetricFamily = MetricFamily { noun: "call", help: "Calls of each command and query" };
/// The upper bounds of the histogram's buckets, in seconds. The last one is the timeout of a request.
const BOUNDS: [f64; 14] =
    [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

#[derive(Clone, Copy)]
enum Outcome {
    Ok,
    Refused,
    Failed,
    /// The connection ended before the answer, as when the client's own timeout is shorter than ours.
    Abandoned,
}

/// The label of each [`Outcome`].
const OUTCOMES: [&str; 4] = ["ok", "refused", "failed", "abandoned"];

/// A counter of outcomes, and a histogram of durations.
pub struct MetricFamily {
    noun: &'static str,
    help: &'static str,
}

/// The requests of one gateway. Its paths are fixed at the start, so no client can add a series.
#[derive(Default)]
pub struct RequestMetrics(Vec<(&'static str, Series)>);

/// The requests that share their labels.
#[derive(Default)]
pub struct Series {
    labels: String,
    outcomes: [AtomicU64; OUTCOMES.len()],
    /// Each request counts in the first bucket that it fits. The last bucket has no bound.
    buckets: [AtomicU64; BOUNDS.len() + 1],
    total_us: AtomicU64,
}

/// A request in flight. It is counted when it is dropped, so an abandoned request counts too.
pub struct RequestTimer<'a> {
    series: &'a Series,
    start: Instant,
    outcome: Outcome,
}

impl RequestMetrics {
    /// Measures the POST requests to these paths.
    pub fn new(paths: impl IntoIterator<Item = &'static str>) -> RequestMetrics {
        RequestMetrics(paths.into_iter().map(|path| (path, Series::new(&[("path", path)]))).collect())
    }

    /// Starts to time a request, if it is one of those that are measured.
    pub fn start(&self, method: &Method, uri: &Uri) -> Option<RequestTimer<'_>> {
        let (_, series) = self.0.iter().find(|(path, _)| method == Method::POST && *path == uri.path())?;
        Some(series.start())
    }

    pub fn write(&self, page: &mut String) -> fmt::Result {
        REQUESTS.write(self.0.iter().map(|(_, series)| series), page)
    }
}

impl MetricFamily {
    /// Appends the metrics to a page. Every series exists from the start, so a rate includes its first request.
    pub fn write<'a>(&self, all: impl Iterator<Item = &'a Series> + Clone, page: &mut String) -> fmt::Result {
        if all.clone().next().is_none() {
            return Ok(());
        }
        let MetricFamily { noun, help } = self;
        let name = format!("paxos_gateway_{noun}s_total");
        writeln!(page, "# HELP {name} {help}, by outcome.\n# TYPE {name} counter")?;
        for Series { labels, outcomes, .. } in all.clone() {
            for (outcome, count) in OUTCOMES.iter().zip(outcomes) {
                writeln!(page, "{name}{{{labels},outcome=\"{outcome}\"}} {}", count.load(Relaxed))?;
            }
        }
        let name = format!("paxos_gateway_{noun}_duration_seconds");
        writeln!(page, "# HELP {name} How long those {noun}s took.\n# TYPE {name} histogram")?;
        for Series { labels, buckets, total_us, .. } in all {
            let mut count = 0;
            for (bound, bucket) in BOUNDS.iter().map(f64::to_string).chain(["+Inf".into()]).zip(buckets) {
                count += bucket.load(Relaxed);
                writeln!(page, "{name}_bucket{{{labels},le=\"{bound}\"}} {count}")?;
            }
            writeln!(page, "{name}_sum{{{labels}}} {}", total_us.load(Relaxed) as f64 / 1e6)?;
            writeln!(page, "{name}_count{{{labels}}} {count}")?;
        }
        Ok(())
    }
}

impl Series {
    /// Each label has a name and a value.
    pub fn new(labels: &[(&str, &str)]) -> Series {
        let escape = |value: &str| value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
        let labels =
            Vec::from_iter(labels.iter().map(|(name, value)| format!("{name}=\"{}\"", escape(value))));
        Series { labels: labels.join(","), ..Series::default() }
    }

    pub fn start(&self) -> RequestTimer<'_> {
        RequestTimer { series: self, start: Instant::now(), outcome: Outcome::Abandoned }
    }

    fn record(&self, outcome: Outcome, duration: Duration) {
        let bucket = BOUNDS.partition_point(|bound| *bound < duration.as_secs_f64());
        self.outcomes[outcome as usize].fetch_add(1, Relaxed);
        self.buckets[bucket].fetch_add(1, Relaxed);
        self.total_us.fetch_add(duration.as_micros() as u64, Relaxed);
    }
}

impl RequestTimer<'_> {
    /// Counts the request as answered with this status.
    pub fn stop(mut self, status: StatusCode) {
        self.outcome = match status.as_u16() {
            500.. => Outcome::Failed,
            400.. => Outcome::Refused,
            _ => Outcome::Ok,
        };
    }
}

impl Drop for RequestTimer<'_> {
    fn drop(&mut self) {
        self.series.record(self.outcome, self.start.elapsed());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(metrics: &RequestMetrics) -> String {
        let mut page = String::new();
        metrics.write(&mut page).unwrap();
        page
    }

    #[test]
    fn each_post_to_a_measured_path_counts_once_under_its_outcome() {
        let metrics = RequestMetrics::new(["/v1/values"]);
        let start = |method, uri| metrics.start(&method, &Uri::from_static(uri));
        assert!(start(Method::GET, "/v1/values").is_none() && start(Method::POST, "/v1/other").is_none());
        for status in [StatusCode::OK, StatusCode::CONFLICT, StatusCode::GATEWAY_TIMEOUT] {
            start(Method::POST, "/v1/values?producer=7").unwrap().stop(status);
        }
        drop(start(Method::POST, "/v1/values"));
        for outcome in OUTCOMES {
            assert!(page(&metrics).contains(&format!("{{path=\"/v1/values\",outcome=\"{outcome}\"}} 1\n")));
        }
    }

    #[test]
    fn a_name_cannot_end_its_label() {
        assert_eq!(Series::new(&[("name", "a\"b\\c\nd")]).labels, r#"name="a\"b\\c\nd""#);
    }

    #[test]
    fn a_bucket_includes_its_bound_and_all_shorter_requests() {
        let metrics = RequestMetrics::new(["/v1/queries"]);
        for ms in [1, 250, 20_000] {
            metrics.0[0].1.record(Outcome::Ok, Duration::from_millis(ms));
        }
        let page = page(&metrics);
        for (bound, count) in [("0.0005", 0), ("0.001", 1), ("0.1", 1), ("0.25", 2), ("10", 2), ("+Inf", 3)] {
            assert!(page.contains(&format!("le=\"{bound}\"}} {count}\n")), "{bound} in\n{page}");
        }
        assert!(page.contains("_sum{path=\"/v1/queries\"} 20.251\n"));
        assert!(page.ends_with("_count{path=\"/v1/queries\"} 3\n"));
    }
}
