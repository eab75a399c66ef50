//! An HTTP client that tries one node after another.

use crate::process::wait_for;
use fastrand::Rng;
use paxos::RequestId;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde_json::Value;
use std::fs::File;
use std::io::{self, Write};
use std::net::TcpStream;
use std::os::fd::AsFd;
use std::time::Duration;

pub struct Client {
    pub has_ids: bool,
    pub random: Rng,
    /// It enters a node's namespace to connect, so it also reaches a node that is cut off.
    namespaces: Vec<File>,
    id: RequestId,
}

impl Client {
    pub fn new(namespaces: &[String], has_ids: bool, mut random: Rng) -> Client {
        let namespaces =
            namespaces.iter().map(|name| File::open(format!("/run/netns/{name}")).unwrap()).collect();
        Client { has_ids, id: RequestId { client: random.u64(..), sequence: 0 }, random, namespaces }
    }

    /// Returns the body of the first answer that is final.
    pub fn request(&mut self, method: &str, path: &str, body: &str) -> Value {
        self.id.sequence += 1;
        let id = if self.has_ids { format!("Request-Id: {}\r\n", self.id) } else { String::new() };
        let request = format!("{method} {path} HTTP/1.0\r\n{id}Content-Length: {}\r\n\r\n{body}", body.len());
        // Some answers are lost on their way. A client without ids loses the first to each request.
        let mut is_lost = !self.has_ids || self.random.u8(..8) == 0;
        wait_for("an answer", || {
            let response = self.send(&request).ok()?;
            let (head, body) = response.split_once("\r\n\r\n")?;
            let status = head.split(' ').nth(1)?;
            assert!(["200", "404", "409", "503"].contains(&status), "{request} gets {response}");
            serde_json::from_str(body).ok().filter(|_| status != "503" && !std::mem::take(&mut is_lost))
        })
    }

    fn send(&mut self, request: &str) -> io::Result<String> {
        let at = self.random.usize(..self.namespaces.len());
        move_into_link_name_space(self.namespaces[at].as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
        let mut stream = TcpStream::connect(("127.0.0.1", 8001 + at as u16))?;
        stream.set_read_timeout(Some(Duration::from_millis(250)))?;
        stream.write_all(request.as_bytes())?;
        io::read_to_string(stream)
    }
}
