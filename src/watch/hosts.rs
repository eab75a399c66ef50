//! Names of hosts, as `/etc/hosts` has them. DNS is not asked: it may take seconds to answer, above
//! all when the network is in trouble, which is when somebody looks.

use std::collections::BTreeMap;
use std::net::IpAddr;

/// The first name of each address on this system; none where there is no such file.
pub fn load() -> BTreeMap<IpAddr, String> {
    parse(&wire::syntax::text::read("/etc/hosts".as_ref()).unwrap_or_default())
}

fn parse(text: &str) -> BTreeMap<IpAddr, String> {
    let mut names = BTreeMap::new();
    for line in text.lines() {
        let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
        if let Some(address) = words.next().and_then(|word| word.parse::<IpAddr>().ok())
            && !address.is_loopback()
            && let Some(name) = words.next()
        {
            names.entry(address).or_insert_with(|| name.to_owned());
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_name_of_an_address_counts() {
        let names = parse(
            "127.0.0.1 localhost\n::1 localhost\n# 10.0.0.9 nobody\n10.0.0.1\tdb1 db1.lan # first\n10.0.0.1 other\n10.0.0.2\n",
        );
        assert_eq!(names[&IpAddr::from([10, 0, 0, 1])], "db1");
        assert_eq!(names.len(), 1);
    }
}
