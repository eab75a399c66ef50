//! Results for programs: a JSON object for each run, and one for the summary. Names end with their
//! unit.

use super::measure::{Measure, RunSeries, Spread};
use super::setting::{Amount, Setting};
use serde_json::{Value, json};

/// One run, numbered from 1.
pub fn run(setting: &Setting, number: usize, measures: &[Measure]) -> Value {
    let mut object = about(setting);
    object["kind"] = "run".into();
    object["run"] = number.into();
    for measure in measures {
        object[&measure.key] = measure.value.into(); // What is no finite number becomes null.
    }
    object
}

/// Several runs with one setting: median, lowest and highest of each measure.
pub fn summary(setting: &Setting, series: &RunSeries) -> Value {
    let mut object = about(setting);
    object["kind"] = "summary".into();
    object["runs"] = series.runs.len().into();
    for Measure { key, .. } in series.runs.iter().flatten() {
        let spread = series.spread(key);
        object[key] = spread
            .map(|Spread { median, min, max }| json!({"median": median, "min": min, "max": max}))
            .into();
    }
    object
}

fn about(setting: &Setting) -> Value {
    let (seconds, values) = match setting.amount {
        Amount::Seconds(seconds) => (Some(seconds), None),
        Amount::Values(values) => (None, Some(values)),
    };
    json!({
        "value_bytes": setting.size,
        "clients": setting.clients,
        "proposers": setting.proposers,
        "acceptors": setting.acceptors,
        "learners": setting.learners,
        "mtu_bytes": setting.mtu,
        "heartbeat_ms": setting.heartbeat.as_secs_f64() * 1e3,
        "suspect_ms": setting.suspect.as_secs_f64() * 1e3,
        "durable": setting.data.is_some(),
        "reserve_bytes": setting.reserve,
        "loss_percent": setting.loss,
        "sealed": setting.is_sealed(),
        "encrypted": setting.encrypt,
        "spin_us": setting.spin.unwrap_or_default().as_micros() as u64,
        "rate_values_per_s": setting.rate,
        "duration_s": seconds,
        "values_asked": values,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_and_summaries_are_objects_with_the_setting() {
        let setting = Setting { rate: Some(1000), ..Setting::example() };
        let measures = |value| vec![Measure::new("a_us", "an a", value), Measure::new("b", "b", f64::NAN)];
        let object = run(&setting, 2, &measures(1.5));
        assert_eq!((&object["kind"], &object["run"]), (&json!("run"), &json!(2)));
        assert_eq!((&object["a_us"], &object["b"]), (&json!(1.5), &Value::Null));
        assert_eq!((&object["rate_values_per_s"], &object["values_asked"]), (&json!(1000), &Value::Null));
        let series = RunSeries { title: String::new(), runs: vec![measures(1.5), measures(2.5)] };
        let object = summary(&setting, &series);
        assert_eq!((&object["kind"], &object["runs"]), (&json!("summary"), &json!(2)));
        assert_eq!(object["a_us"], json!({"median": 2.0, "min": 1.5, "max": 2.5}));
    }
}
