//! Random files and configurations.

use super::*;
use paxos_core::protocol::random::Random;
use std::fs;
use tempfile::NamedTempFile;

#[test]
fn check_output_parses_back_to_the_same_configuration() {
    let mut random = FileGenerator(Random::new(1));
    for _ in 0..500 {
        let conf = random.conf();
        let again = Conf::parse(&conf.to_string(), "paxos.conf");
        assert_eq!(again.as_ref(), Ok(&conf), "printed as\n{conf}");
        let again = again.expect("just seen");
        assert_eq!(again.agreed(), conf.agreed());
        assert_eq!(again.text(), conf.text(), "the copy has other lines:\n{conf}");
    }
}

#[test]
fn no_bytes_make_it_panic_or_talk_without_end() {
    let mut random = FileGenerator(Random::new(2));
    let file = NamedTempFile::new().expect("a writable temporary directory");
    for round in 0..2000 {
        let bytes = if round % 2 == 0 { random.bytes() } else { random.almost_conf() };
        let said = match Conf::parse(&String::from_utf8_lossy(&bytes), "paxos.conf") {
            Ok(_) => continue,
            Err(problems) => problems.to_string(),
        };
        assert!(!said.is_empty() && said.lines().count() <= 21 && said.len() < 21 * 700, "{said}");
        assert!(said.lines().all(|line| line.starts_with("paxos.conf:")), "{said}");
        if round % 20 < 2 {
            fs::write(file.path(), &bytes).expect("a writable temporary directory");
            // Whether it is refused is not asked: it must come back.
            let _ = Conf::load(file.path()).map_err(|problems| problems.to_string());
        }
    }
}

/// Makes files that are the same for the same seed.
struct FileGenerator(Random);

impl FileGenerator {
    fn next(&mut self) -> u64 {
        self.0.draw()
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound
    }

    fn bytes(&mut self) -> Vec<u8> {
        (0..self.below(300)).map(|_| self.next() as u8).collect()
    }

    /// A good file with some bytes changed, dropped or doubled.
    fn almost_conf(&mut self) -> Vec<u8> {
        let mut bytes = self.conf().to_string().into_bytes();
        for _ in 0..=self.below(8) {
            let at = self.below(bytes.len() as u64) as usize;
            match self.below(3) {
                0 => bytes[at] = self.next() as u8,
                1 => drop(bytes.remove(at)),
                _ => bytes.insert(at, b" #\n0.9:"[self.below(7) as usize]),
            }
        }
        bytes
    }

    /// Any configuration, by way of its text.
    fn conf(&mut self) -> Conf {
        let mut text = String::new();
        for (index, key) in KEYS[..4].iter().enumerate() {
            let ip = Ipv4Addr::from(0xe000_0000 | self.next() as u32 >> 4);
            text += &format!("{} {ip} {}", key.name, 1 + index as u64 + 4 * self.below(16_000));
            if key.name == "acceptors" {
                let first = self.below(65_500);
                text.extend((0..self.below(16)).map(|id| format!(" {}", first + 14 - id)));
            }
            text += "\n";
        }
        let heartbeat = 1000 + self.below(600_000_000 - 1000);
        let written = self.next();
        let interface = ["lo", "eth0", "10.1.2.3", "loopback"][self.below(4) as usize];
        let lines = [
            format!("heartbeat {heartbeat}us\nsuspect {}us\n", heartbeat + 1 + self.below(3_000_000_000)),
            format!("ttl {}\n", 1 + self.below(255)),
            format!("mtu {}\n", 1280 + self.below(7937)),
            format!("rate {}\n", 1 + self.below(u64::from(u32::MAX))),
            format!("buffer {}\n", 65_536 + self.below((1 << 30) - 65_535)),
            format!("status {}\n", ["off", "10ms", "2s", "60m"][self.below(4) as usize]),
            format!("reserve {}\n", self.below((64 << 30) + 1)),
            format!("data {}\n", ["none", "/d%i/%i", "d"][self.below(3) as usize]),
            format!("interface {interface}\n"),
            format!("key k\nencrypt {}\n", ["yes", "no"][self.below(2) as usize]),
        ];
        for (bit, line) in lines.iter().enumerate() {
            if written >> bit & 1 == 1 {
                text += line;
            }
        }
        Conf::parse(&text, "paxos.conf").unwrap_or_else(|problems| panic!("{problems}\nin\n{text}"))
    }
}
