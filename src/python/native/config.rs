//! The configuration of a cluster.

use crate::fault::Fault;
use pyo3::prelude::*;
use std::path::PathBuf;
use std::time::Duration;

#[pyclass(frozen, module = "paxos._native")]
pub struct Config(pub paxos::Config);

#[pymethods]
impl Config {
    #[staticmethod]
    fn load(py: Python<'_>, path: PathBuf) -> Result<Config, Fault> {
        Ok(Config(crate::gate::detach(py, || paxos::Config::load(path))?))
    }

    #[staticmethod]
    fn parse(text: &str) -> Result<Config, Fault> {
        Ok(Config(paxos::Config::parse(text)?))
    }

    #[staticmethod]
    fn build(nodes: Vec<(u16, String)>, settings: Vec<(String, String)>) -> Result<Config, Fault> {
        let builder = paxos::Config::builder();
        let builder = nodes.iter().fold(builder, |builder, (id, address)| builder.node(*id, address));
        let builder = settings.iter().fold(builder, |builder, (key, value)| builder.set(key, value));
        Ok(Config(builder.build()?))
    }

    #[staticmethod]
    fn single_node() -> Config {
        Config(paxos::Config::single_node())
    }

    fn text(&self) -> String {
        self.0.to_string()
    }
}

/// The argument of `set_spin`.
pub fn spin_time(seconds: f64) -> Result<Duration, Fault> {
    Duration::try_from_secs_f64(seconds).map_err(|_| {
        paxos::Error::Configuration(format!("{seconds:?} is no time for a spin; choose 0 to 0.001 seconds"))
            .into()
    })
}
