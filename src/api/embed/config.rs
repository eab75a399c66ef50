//! The configuration of a cluster: read from a file, parsed from a string, or built in code.

use super::Error;
use paxos_engine::conf::{ACCEPTORS_MAX, Conf};
use std::fmt;
use std::net::Ipv6Addr;
use std::path::Path;
use std::str::FromStr;

/// What messages call a configuration without a file. It has no directory, so relative paths start
/// at the working directory.
const NO_FILE: &str = "configuration";

/// The port of a node's acceptor, unless the address has one. Its proposer takes the next port.
const NODE_PORT: u16 = 7000;
/// Web servers like this port, too. It stays, because the firewalls of existing programs let it in.
const LEARNER_PORT: u16 = 8000;

/// The configuration that all processes of a cluster share: `paxos.conf`.
///
/// [`Display`](fmt::Display) prints it as a file for tools such as `paxos status`.
#[derive(Clone, Debug)]
pub struct Config(pub(super) Conf);

impl Config {
    #[doc(hidden)] // For the commands.
    pub fn of(conf: Conf) -> Config {
        Config(conf)
    }

    #[doc(hidden)] // For the commands.
    pub fn conf(&self) -> &Conf {
        &self.0
    }

    /// Reads a file. Relative paths in it start at its directory. `path` may also be the data directory of
    /// a node that has run, which holds its current configuration.
    ///
    /// # Errors
    /// [`Error::Configuration`] with a line for each problem.
    pub fn load(path: impl AsRef<Path>) -> Result<Config, Error> {
        let conf = Conf::load(path.as_ref());
        conf.map(Config).map_err(|problems| Error::Configuration(problems.to_string()))
    }

    /// Parses the text of a file. Relative paths in it start at the working directory.
    ///
    /// # Errors
    /// [`Error::Configuration`] with a line for each problem.
    pub fn parse(text: &str) -> Result<Config, Error> {
        Conf::parse(text, NO_FILE).map(Config).map_err(|problems| Error::Configuration(problems.to_string()))
    }

    /// Describes a cluster of nodes in code. It uses unicast, and fails over within a second.
    ///
    /// ```
    /// # use paxos_broadcast as paxos;
    /// let config = paxos::Config::builder()
    ///     .cluster("orders")
    ///     .node(1, "10.0.0.1")
    ///     .node(2, "10.0.0.2")
    ///     .node(3, "db3.example.com:9000")
    ///     .key("/etc/paxos/paxos.key")
    ///     .set("keep", "4GiB")
    ///     .build()?;
    /// # Ok::<(), paxos::Error>(())
    /// ```
    pub fn builder() -> ConfigBuilder {
        let empty = ConfigBuilder {
            nodes: Vec::new(),
            settings: Vec::new(),
            problems: Vec::new(),
            first_port: NODE_PORT,
            learner_port: LEARNER_PORT,
        };
        // Four heartbeats in a row may be lost, and an election still ends within a second.
        empty.set("heartbeat", "100ms").set("suspect", "500ms")
    }

    /// A cluster of only node 1, on the UDP ports 7000 and 7001 of 127.0.0.1. For a second one on the
    /// same host, give [`Config::builder`] another port.
    ///
    /// A new node draws a key into its directory, which keeps the host's other users out. The programs of its
    /// own user find a copy in `~/.local/state/paxos`, or below `/tmp` if that user has no home.
    pub fn single_node() -> Config {
        let builder = Config::builder().cluster("single-node").node(1, "127.0.0.1");
        Config(builder.build().expect("the settings are constant and valid").0.into_single_node())
    }
}

impl FromStr for Config {
    type Err = Error;

    fn from_str(text: &str) -> Result<Config, Error> {
        Config::parse(text)
    }
}

impl fmt::Display for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.anchored().text())
    }
}

/// Collects the nodes and settings of a [`Config`]. [`build`](Self::build) reports every mistake.
#[derive(Clone, Debug)]
#[must_use]
pub struct ConfigBuilder {
    nodes: Vec<NodeAddress>,
    settings: Vec<(String, String)>,
    problems: Vec<String>,
    first_port: u16,
    learner_port: u16,
}

#[derive(Clone, Debug)]
struct NodeAddress {
    id: u16,
    /// As the file writes it: in lower case, and an IPv6 address in brackets.
    host: String,
    port: u16,
}

impl ConfigBuilder {
    /// Adds a node at `HOST` or `HOST:PORT`. A node takes two UDP ports: this one and the next.
    /// Without a port it takes 7000, or the first pair from there on that no earlier node of the
    /// host has.
    pub fn node(mut self, id: u16, address: &str) -> ConfigBuilder {
        match split_address(address) {
            // `build` refuses so many nodes, and the search for a port would take long.
            Ok((host, _)) if self.nodes.len() >= ACCEPTORS_MAX => {
                self.nodes.push(NodeAddress { id, host, port: NODE_PORT })
            }
            Ok((host, port)) => {
                let is_free = |port: &u16| self.nodes.iter().all(|node| !node.overlaps(&host, *port));
                let port = port.or_else(|| (self.first_port..u16::MAX).step_by(2).find(is_free));
                self.nodes.push(NodeAddress { id, host, port: port.unwrap_or(NODE_PORT) });
            }
            Err(problem) => self.problems.push(problem),
        }
        self
    }

    /// Where the search for free ports begins, for the nodes that are added later.
    #[doc(hidden)] // For the commands.
    pub fn first_port(self, first_port: u16) -> ConfigBuilder {
        ConfigBuilder { first_port, ..self }
    }

    /// The port of learners and replicas, for UDP and for TCP. It is 8000 unless you choose another one, so do
    /// that if a web server has 8000.
    pub fn learner_port(self, learner_port: u16) -> ConfigBuilder {
        ConfigBuilder { learner_port, ..self }
    }

    /// Names the cluster. Processes ignore clusters of other names.
    pub fn cluster(self, name: &str) -> ConfigBuilder {
        self.set("cluster", name)
    }

    /// Protects all packets with the keys in this file, which `paxos keygen` makes. A new cluster beyond
    /// loopback needs this, or else `set("key", "none")`.
    pub fn key(mut self, file: impl AsRef<Path>) -> ConfigBuilder {
        let file = file.as_ref();
        if file.to_str().is_none() {
            self.problems.push(format!("`key`: {file:?} is not UTF-8; rename the file"));
        }
        self.set("key", file.display())
    }

    /// Sets any key of `paxos.conf`, as in `set("suspect", "2s")`. The last value of a key counts.
    /// `clients`, `proposers`, `acceptors` and `learners` replace what follows from the nodes.
    pub fn set(mut self, key: &str, value: impl fmt::Display) -> ConfigBuilder {
        self.settings.retain(|(earlier, _)| earlier != key);
        self.settings.push((key.into(), value.to_string()));
        self
    }

    /// Checks the configuration. It opens no file and looks up no name.
    ///
    /// # Errors
    /// [`Error::Configuration`] with a line for each problem.
    pub fn build(self) -> Result<Config, Error> {
        let problems = [self.problems.clone(), self.node_problems(), self.setting_problems()].concat();
        if !problems.is_empty() {
            return Err(Error::Configuration(problems.join("\n")));
        }
        let groups = self.groups().into_iter().filter(|(key, _)| !self.has(key));
        let lines = groups.chain(self.settings.iter().map(|(key, value)| (key.as_str(), value.clone())));
        let text: String = lines.map(|(key, value)| format!("{key} {value}\n")).collect();
        Conf::parse(&text, NO_FILE).map(Config).map_err(|problems| {
            // The caller never saw the lines, and a bad host is in two of them.
            let problems = problems.to_string();
            let causes = problems.lines().filter_map(|line| Some(line.split_once(": ")?.1));
            let mut causes: Vec<&str> = causes.map(without_member_example).collect();
            causes.dedup();
            Error::Configuration(causes.join("\n"))
        })
    }

    fn has(&self, key: &str) -> bool {
        self.settings.iter().any(|(name, _)| name == key)
    }

    fn groups(&self) -> [(&'static str, String); 4] {
        let listed = |offset: u16| {
            let members = self.nodes.iter();
            let members = members.map(|node| format!(" {}={}:{}", node.id, node.host, node.port + offset));
            format!("unicast{}", members.collect::<String>())
        };
        // Firewalls need a known port, but it must not be that of a node.
        let unlisted = |port: u16| {
            let is_taken = self.nodes.iter().any(|node| (node.port..=node.port + 1).contains(&port));
            if is_taken { "unicast".into() } else { format!("unicast {port}") }
        };
        [
            ("clients", unlisted(5000)),
            ("proposers", listed(1)),
            ("acceptors", listed(0)),
            ("learners", unlisted(self.learner_port)),
        ]
    }

    fn node_problems(&self) -> Vec<String> {
        let count = self.nodes.len();
        if count > ACCEPTORS_MAX {
            return vec![format!("{count} nodes are too many; name {ACCEPTORS_MAX} at most")];
        }
        if count == 0 && self.problems.is_empty() && !self.has("acceptors") {
            return vec!["the cluster has no node; add one, as in `.node(1, \"10.0.0.1\")`".into()];
        }
        let conflicts =
            self.nodes.iter().enumerate().filter_map(|(at, node)| {
                self.nodes[..at].iter().find_map(|earlier| earlier.conflict_with(node))
            });
        conflicts.collect()
    }

    /// The parser would cut such a setting short, or read two.
    fn setting_problems(&self) -> Vec<String> {
        let is_cut = |text: &str| text.contains(['#', '\n', '\r']);
        let bad = self.settings.iter().filter(|(key, value)| key.is_empty() || is_cut(key) || is_cut(value));
        bad.map(|(key, value)| {
            format!(
                "{key:?} {value:?} is not a valid setting; write a key and a value without # or line break"
            )
        })
        .collect()
    }
}

impl NodeAddress {
    fn overlaps(&self, host: &str, port: u16) -> bool {
        self.host == host && self.port.abs_diff(port) < 2
    }

    fn is_loopback(&self) -> bool {
        let address = self.host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
        self.host == "localhost" || address.is_ok_and(|address| address.is_loopback())
    }

    fn conflict_with(&self, other: &NodeAddress) -> Option<String> {
        let both = format!("nodes {} and {}", self.id, other.id);
        if self.id == other.id {
            Some(format!("node {} is listed twice; give each node its own id", self.id))
        } else if self.overlaps(&other.host, other.port) {
            Some(format!("{both} share a port of {}; each needs two, its own and the next", self.host))
        } else if self.is_loopback() != other.is_loopback() {
            let host = if self.is_loopback() { &self.host } else { &other.host };
            Some(format!("{both} cannot reach each other at {host}; name the address that other hosts use"))
        } else {
            None
        }
    }
}

fn split_address(address: &str) -> Result<(String, Option<u16>), String> {
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if !address.ends_with(']') && address.parse::<Ipv6Addr>().is_err() => {
            (host, Some(port))
        }
        _ => (address, None),
    };
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-._".contains(character);
    let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host).parse() {
        Ok(address) => format!("[{}]", Ipv6Addr::to_string(&address)),
        Err(_) if !host.is_empty() && host.chars().all(is_plain) => host.to_ascii_lowercase(),
        Err(_) => return Err(format!("{address:?} is not a host; write a name or an address, or HOST:PORT")),
    };
    let port = port.map(|port| {
        let number = port.parse().ok().filter(|number| (1..u16::MAX).contains(number));
        number.ok_or_else(|| format!("{address:?} has no valid port; write one from 1 to 65534, or none"))
    });
    Ok((host, port.transpose()?))
}

/// Cuts the parser's advice on how to write a list of members.
fn without_member_example(cause: &str) -> &str {
    cause.split_once("; write ID=HOST:PORT").map_or(cause, |(cause, _)| cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(addresses: &[&str]) -> ConfigBuilder {
        (1..).zip(addresses).fold(Config::builder(), |builder, (id, address)| builder.node(id, address))
    }

    #[test]
    fn nodes_of_one_host_get_their_own_ports() {
        let text = nodes(&["a", "b", "A", "b:9000"]).build().unwrap().to_string();
        assert!(text.contains("acceptors unicast 1=a:7000 2=b:7000 3=a:7002 4=b:9000\n"), "{text}");
        assert!(text.contains("proposers unicast 1=a:7001 2=b:7001 3=a:7003 4=b:9001\n"), "{text}");
        let text = nodes(&["fd00::1", "[FD00:0::1]", "[fd00::2]:4999"]).build().unwrap().to_string();
        assert!(text.contains("1=[fd00::1]:7000 2=[fd00::1]:7002 3=[fd00::2]:4999\n"), "{text}");
        assert!(text.contains("clients unicast\n"), "{text}");
    }

    #[test]
    fn a_printed_configuration_parses_to_the_same() {
        let built = nodes(&["a"]).key("keys/a").set("suspect", "2s").set("mtu", 9000).build().unwrap();
        assert_eq!((built.0.suspect.as_secs(), built.0.key_file()), (2, Some("keys/a".into())));
        for config in [built, Config::single_node()] {
            assert_eq!(config.to_string().parse::<Config>().unwrap().0, config.0.anchored());
        }
        let error = Config::parse("clients 239.0.0.1 x").unwrap_err().to_string();
        assert!(error.starts_with("configuration:1:19: "), "{error}");
    }

    #[test]
    fn each_mistake_is_named_once() {
        let mistakes = [
            (nodes(&[]), "has no node"),
            (nodes(&["a"; 16]), "16 nodes are too many"),
            (nodes(&["a"]).node(1, "b"), "node 1 is listed twice"),
            (nodes(&["a:7000", "a:7001"]), "share a port of a"),
            (nodes(&["localhost", "b"]), "cannot reach each other at localhost"),
            (nodes(&["10.0.0.1", "fd00::1"]), "either IPv4 or IPv6"),
            (nodes(&["10.0.0.256"]), "neither an address nor the name"),
            (nodes(&["0.0.0.0"]), "not the address of one host"),
            (nodes(&["a 2=b"]), "is not a host"),
            (nodes(&["http://a:1"]), "is not a host"),
            (nodes(&[&"a".repeat(254)]), "longer than the 253 characters"),
            (nodes(&["a"; 50_000]), "50000 nodes are too many"),
            (nodes(&["a:65535"]), "no valid port"),
            (nodes(&["a"]).key("keys#1"), "without #"),
            (nodes(&["a"]).key("my keys"), "one word too many"),
            (nodes(&["a"]).cluster("a\ndata none"), "line break"),
            (nodes(&["a"]).set("suspekt", "1s"), "did you mean `suspect`"),
        ];
        for (builder, cause) in mistakes {
            let error = builder.build().unwrap_err().to_string();
            assert!(error.contains(cause) && error.lines().count() == 1, "{error}");
        }
    }
}
