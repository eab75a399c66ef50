//! `paxos exporter`: the state of a cluster for Prometheus, over HTTP/1.1: GET and HEAD, one response
//! a connection.
//!
//! The crates for small servers are no longer maintained, and the maintained ones need an
//! asynchronous runtime. So only the parser is a crate ([`httparse`]). Each connection has a thread
//! of its own, so it waits for no other one.

use super::metrics;
use super::watcher::Watcher;
use crate::interrupt::is_interrupted;
use paxos_core::health::judge::judge;
use std::cell::LazyCell;
use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

const PAGE: &str = "<!doctype html><title>paxos exporter</title><p>The metrics of a cluster are at <a href=\"/metrics\">/metrics</a>.\n";
/// How often to check whether to stop.
const PAUSE: Duration = Duration::from_millis(200);
/// Time that a request may take.
const PATIENCE: Duration = Duration::from_secs(1);
/// Longest head of a request, bytes.
const HEAD_MAX: usize = 8 << 10;
const HEADERS_MAX: usize = 64;
/// Open connections. One more replaces the oldest.
const CONNECTIONS_MAX: usize = 64;

/// Opens the socket that scrapers connect to.
pub fn bind(address: SocketAddr) -> Result<TcpListener, String> {
    let server = TcpListener::bind(address);
    let server = server.and_then(|server| server.set_nonblocking(true).map(|()| server));
    server.map_err(|error| refused(address, &error))
}

/// Serves until a signal ends it.
pub fn run(watcher: &mut Watcher, server: &TcpListener) -> Result<(), String> {
    let mut connections = VecDeque::new();
    // After a move a scraper waits until every process had time to report, or it would see them as missing.
    let is_warm = |watcher: &Watcher| watcher.cluster().is_warm(watcher.listener.now());
    while !is_interrupted() {
        watcher.listen(PAUSE, is_warm(watcher).then(|| server.as_fd()))?;
        if is_warm(watcher) {
            let (cluster, now) = (watcher.cluster(), watcher.listener.now());
            // Scrapers that wait together share one page.
            let page = LazyCell::new(|| metrics::text(cluster, &judge(cluster, now), now));
            accept(server, &mut connections, || String::clone(&page));
        }
    }
    Ok(())
}

/// Answers each waiting connection in a thread, with the metrics of this moment. `connections` are
/// those that still run, the oldest first.
fn accept(server: &TcpListener, connections: &mut VecDeque<Weak<TcpStream>>, metrics: impl Fn() -> String) {
    while let Ok((stream, _)) = server.accept() {
        connections.retain(|connection| connection.strong_count() > 0);
        if connections.len() == CONNECTIONS_MAX
            && let Some(oldest) = connections.pop_front().and_then(|oldest| oldest.upgrade())
        {
            let _ = oldest.shutdown(Shutdown::Both); // It may have ended by itself.
        }
        let (stream, metrics) = (Arc::new(stream), metrics());
        connections.push_back(Arc::downgrade(&stream));
        // Without a thread, or after an error, the connection is closed, and the scraper tries again.
        let _ = std::thread::Builder::new().spawn(move || answer(&stream, metrics));
    }
}

fn answer(mut stream: &TcpStream, metrics: String) -> io::Result<()> {
    let deadline = Instant::now() + PATIENCE;
    let (mut head, mut bytes) = (Vec::new(), [0; 2048]);
    let request = loop {
        if let Some(request) = request(&head) {
            break request;
        }
        // Fails when no time is left.
        stream.set_read_timeout(Some(deadline.saturating_duration_since(Instant::now())))?;
        match stream.read(&mut bytes)? {
            0 => return Ok(()),
            count => head.extend_from_slice(&bytes[..count]),
        }
    };
    stream.set_write_timeout(Some(PATIENCE))?;
    stream.write_all(response(request, metrics).as_bytes())
}

fn refused(address: SocketAddr, error: &io::Error) -> String {
    let advice = match error.kind() {
        ErrorKind::AddrInUse => "another program has that port: choose another one with --listen",
        ErrorKind::AddrNotAvailable => {
            "no interface of this host has that address: choose one that it has, or 0.0.0.0 for all"
        }
        ErrorKind::PermissionDenied => "this user may not listen there: choose a port from 1024 on",
        _ => "choose another address with --listen",
    };
    format!("cannot listen on {address}: {error}; {advice}")
}

/// The response to a request, or to something that is none.
fn response(request: Result<(bool, String), &'static str>, metrics: String) -> String {
    let plain = "text/plain; charset=utf-8";
    let (status, is_get, content_type, body) = match request {
        Err(status) => (status, true, plain, format!("{status}\n")),
        Ok((is_get, path)) => match path.as_str() {
            "/metrics" => ("200 OK", is_get, "text/plain; version=0.0.4; charset=utf-8", metrics),
            "/" => ("200 OK", is_get, "text/html; charset=utf-8", PAGE.into()),
            _ => ("404 Not Found", true, plain, "404 Not Found\n".into()),
        },
    };
    let length = body.len();
    format!(
        "HTTP/1.1 {status}\r\nContent-Type: {content_type}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{}",
        if is_get { body } else { String::new() }
    )
}

/// Whether the request is a GET (or else a HEAD), and its path; or the status of a refusal. `None`
/// while it is incomplete.
fn request(head: &[u8]) -> Option<Result<(bool, String), &'static str>> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut request = httparse::Request::new(&mut headers);
    match request.parse(head) {
        Ok(httparse::Status::Partial) if head.len() < HEAD_MAX => None,
        Ok(httparse::Status::Partial) => Some(Err("431 Request Header Fields Too Large")),
        Err(_) => Some(Err("400 Bad Request")),
        Ok(httparse::Status::Complete(_)) => {
            let path = request.path.unwrap_or_default().split('?').next().unwrap_or_default().to_owned();
            match request.method {
                Some("GET") => Some(Ok((true, path))),
                Some("HEAD") => Some(Ok((false, path))),
                _ => Some(Err("405 Method Not Allowed")),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    /// What comes back for these bytes.
    fn ask(bytes: &[u8]) -> String {
        let server = bind((Ipv4Addr::LOCALHOST, 0).into()).expect("loopback has ports");
        let address = server.local_addr().expect("it is bound");
        // Others who say nothing, or half of it, are in nobody's way.
        let connect = || TcpStream::connect(address).expect("it listens");
        let _idle: Vec<_> = (0..CONNECTIONS_MAX + 3).map(|_| connect()).collect();
        let mut half = connect();
        half.write_all(b"GET /metr").expect("it is taken");
        let mut stream = connect();
        stream.write_all(bytes).expect("it is taken");
        accept(&server, &mut VecDeque::new(), || "a 1\n".into());
        let mut text = String::new();
        stream.read_to_string(&mut text).expect("it closes");
        text
    }

    #[test]
    fn a_page_is_got_and_what_is_none_is_refused() {
        let page = ask(b"GET /metrics?x=1 HTTP/1.1\r\nHost: here\r\n\r\n");
        assert!(
            page.starts_with("HTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\nContent-Length: 4\r\n"),
            "{page}"
        );
        assert!(page.ends_with("\r\n\r\na 1\n"), "{page}");
        let head = ask(b"HEAD /metrics HTTP/1.0\r\n\r\n");
        assert!(head.contains("Content-Length: 4") && head.ends_with("\r\n\r\n"), "{head}");
        assert!(ask(b"GET / HTTP/1.1\r\n\r\n").contains("<a href=\"/metrics\">"));
        assert!(ask(b"GET /other HTTP/1.1\r\n\r\n").starts_with("HTTP/1.1 404"));
        assert!(ask(b"POST /metrics HTTP/1.1\r\n\r\n").starts_with("HTTP/1.1 405"));
        assert!(ask(b"\x16\x03\x01 not http\r\n\r\n").starts_with("HTTP/1.1 400"));
    }

    #[test]
    fn a_request_comes_in_pieces_and_a_head_without_end_is_refused() {
        assert_eq!(request(b"GET /metrics HT"), None);
        assert_eq!(request(b"GET /metrics HTTP/1.1\r\n\r\n"), Some(Ok((true, "/metrics".into()))));
        let long = [b"GET / HTTP/1.1\r\nA: ".as_slice(), &vec![b'a'; HEAD_MAX]].concat();
        assert_eq!(request(&long), Some(Err("431 Request Header Fields Too Large")));
    }

    #[test]
    fn an_address_that_is_taken_is_told_with_what_to_do() {
        let server = bind((Ipv4Addr::LOCALHOST, 0).into()).expect("loopback has ports");
        let error = bind(server.local_addr().expect("it is bound")).expect_err("it is taken");
        assert!(error.contains("another program has that port"), "{error}");
    }
}
