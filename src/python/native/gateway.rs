//! Serves a replica over HTTP.

use crate::fault::Fault;
use crate::gate::{self, Held};
use crate::lock;
use crate::machine::Machine;
use crate::pending::Pending;
use crate::process::Local;
use crate::replica::Replica;
use paxos::Error;
use paxos_gateway::{Calls, Gateway, Problem, StartError};
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use std::net::ToSocketAddrs;
use std::path::PathBuf;
use std::sync::Mutex;

type TypedCalls<'py> = (Option<String>, [Vec<String>; 2], Bound<'py, PyAny>, Option<Bound<'py, PyAny>>);

#[pyclass(frozen, module = "paxos._native")]
pub struct Server {
    server: Local<Mutex<Option<paxos_gateway::Server>>>,
    #[pyo3(get)]
    url: String,
}

#[pymethods]
impl Server {
    /// `typed`: the name of a typed service, those of its commands and its queries, the function that answers
    /// the queries, and perhaps one that redacts the replies to its commands.
    /// `allowed`: the hosts, and the origins.
    #[new]
    fn new(
        py: Python<'_>,
        replica: &Replica,
        typed: Option<TypedCalls<'_>>,
        address: &str,
        tokens: Option<PathBuf>,
        tls: Option<(PathBuf, PathBuf)>,
        allowed: (Vec<String>, Vec<String>),
    ) -> Result<Server, Fault> {
        let (hosts, origins) = allowed;
        let calls = match typed {
            Some((name, methods, answer, redact)) => {
                let answer = Held::new(answer);
                let calls = Calls::foreign_json(replica.share()?, name, methods, move |machine, query| {
                    ask(machine, &answer, query)
                });
                match redact.map(Held::new) {
                    Some(redact) => calls.redacted(move |command, reply| redacted(&redact, command, &reply)),
                    None => calls,
                }
            }
            None => Calls::bytes(replica.share()?),
        };
        let mut gateway =
            hosts.into_iter().fold(Gateway::new().calls(calls), |gateway, host| gateway.allow_host(host));
        gateway = origins.into_iter().fold(gateway, Gateway::allow_origin);
        if let Some(file) = tokens {
            gateway = gateway.tokens(file);
        }
        if let Some((certificates, key)) = tls {
            gateway = gateway.tls(certificates, key);
        }
        let start = move || {
            let resolved = address.to_socket_addrs().ok().and_then(|mut all| all.next());
            let unknown = || {
                StartError::Configuration(format!("{address:?} is not an address such as \"127.0.0.1:7080\""))
            };
            gateway.start(resolved.ok_or_else(unknown)?)
        };
        let server = gate::detach(py, start).map_err(fault)?;
        Ok(Server { url: server.url(), server: Local::new(Mutex::new(Some(server))) })
    }

    fn reload(&self) -> Result<(), Fault> {
        lock(self.server.get()?).as_ref().ok_or_else(Fault::closed)?.reload().map_err(fault)
    }

    /// Another thread closes it, because its threads may need the GIL. Returns `None` if nothing runs here.
    fn close(&self) -> Option<Pending> {
        let server = lock(self.server.get().ok()?).take()?;
        Some(Pending::in_thread("close", move || {
            drop(server);
            Ok(())
        }))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.close();
    }
}

fn ask(machine: &Machine, answer: &Held, query: &[u8]) -> Result<Vec<u8>, Problem> {
    let reply = machine.inspect(|adapter| {
        let py = adapter.py();
        answer.bind(py).call1((adapter, PyBytes::new(py, query)))?.extract::<Vec<u8>>()
    });
    reply.ok_or_else(|| Problem::internal("the query has failed; the service's log says why"))
}

fn redacted(redact: &Held, command: &[u8], reply: &[u8]) -> Result<Vec<u8>, Problem> {
    let reply = gate::attach(|py| {
        let arguments = (PyBytes::new(py, command), PyBytes::new(py, reply));
        redact.bind(py).call1(arguments).and_then(|reply| reply.extract::<Vec<u8>>()).ok()
    });
    reply.ok_or_else(|| Problem::internal("the service has run, but its reply does not fit its annotation"))
}

fn fault(error: StartError) -> Fault {
    match error {
        StartError::Configuration(sentence) => Error::Configuration(sentence).into(),
        error => Fault::ended("System", error.to_string()),
    }
}
