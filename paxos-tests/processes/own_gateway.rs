//! Gateways that a Rust program starts itself. The folder `gateway` tests those of the commands.

use crate::cluster::until;
use crate::typed::nodes;
use paxos::{CallError, Config, Error, StateMachine, Value};
use paxos_gateway::{Calls, Gateway, Problem, Report, StartError};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpStream};

const ANY_PORT: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0));
const TOKEN: &str = "a-token-for-this-test";

struct Counter(u64);

impl StateMachine for Counter {
    fn apply(&mut self, _: &Value<'_>, reply: &mut Vec<u8>) {
        self.0 += 1;
        reply.extend(self.0.to_string().bytes());
    }
}

/// Returns the status and the body, as in `200 text`.
fn http(address: SocketAddr, request: &str, body: &str) -> String {
    let (mut stream, mut response) = (TcpStream::connect(address).unwrap(), String::new());
    let headers =
        format!("Host: localhost\r\nAuthorization: Bearer {TOKEN}\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes()).unwrap();
    stream.read_to_string(&mut response).unwrap();
    format!("{} {}", &response[9..12], response.split_once("\r\n\r\n").unwrap().1.trim_end())
}

#[test]
fn one_gateway_takes_values_commands_and_queries_and_reloads_its_tokens() {
    let (cluster, [node]) = nodes::<1>();
    let calls =
        Calls::<Counter>::bytes(node.replica(Counter(0)).unwrap()).byte_queries(
            |counter, query| match query {
                b"400" => Err(Problem::malformed("why")),
                b"404" => Err(Problem::not_found("why")),
                b"410" => Err(CallError::Refused(Error::TooOld).into()),
                b"422" => Err(Problem::rejected("why")),
                b"429" => Err(Error::Overloaded.into()),
                b"500" => Err(Problem::internal("why")),
                b"503" => Err(Problem::unavailable("why")),
                b"504" => Err(Problem::outcome_unknown("why")),
                _ => Ok(counter.0.to_string().into()),
            },
        );
    let tokens = cluster.write("tokens", format!("read {TOKEN}\nwrite {TOKEN}\n"));
    std::fs::set_permissions(&tokens, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    let config = Config::load(cluster.conf()).unwrap();
    let server = Gateway::new().values(&config).calls(calls).tokens(tokens).start(ANY_PORT).unwrap();
    let ask = |request, body| http(server.address(), request, body);
    until(|| {
        Some(ask("GET /v1/ready", "")).filter(|answer| answer.starts_with("200")).ok_or("not ready".into())
    });
    assert_eq!(ask("POST /v1/commands", "add"), "200 1");
    assert!(ask("POST /v1/values", "add").contains("positions"));
    assert_eq!(ask("POST /v1/queries", "count"), "200 2");
    for (status, code) in [
        ("400", "malformed"),
        ("404", "not-found"),
        ("410", "key-too-old"),
        ("422", "rejected"),
        ("429", "overloaded"),
        ("500", "service-failed"),
        ("503", "unavailable"),
        ("504", "outcome-unknown"),
    ] {
        let answer = ask("POST /v1/queries", status);
        assert!(answer.starts_with(status) && answer.contains(&format!("\"{code}\"")), "{answer}");
    }

    // Windows PowerShell 5 writes UTF-16.
    let text = format!("\u{feff}read {TOKEN}\r\n");
    cluster.write("tokens", Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes)));
    server.reload().unwrap();
    assert!(ask("POST /v1/commands", "").starts_with("403"));
    assert!(matches!(Gateway::new().start(server.address()), Err(StartError::System(_))));
    assert!(matches!(Gateway::new().tls("none", "none").start(ANY_PORT), Err(StartError::Configuration(_))));
}

#[test]
fn a_program_answers_the_reports_of_its_gateway() {
    let (gateway, mut requests) = Gateway::new().reports().unwrap();
    let server = gateway.start(ANY_PORT).unwrap();
    let address = server.address();
    let asker = std::thread::spawn(move || http(address, "GET /metrics", ""));
    until(|| {
        requests
            .answer(|report| if report == Report::Metrics { Ok("up 1\n".into()) } else { Err("no".into()) });
        asker.is_finished().then_some(()).ok_or("no request".into())
    });
    assert!(asker.join().unwrap().starts_with("200 up 1"));
}
