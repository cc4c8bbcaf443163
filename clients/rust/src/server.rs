use std::fmt;

use crate::FatalError;

/// The host of a server that is given as a bare port.
const DEFAULT_HOST: &str = "127.0.0.1";

/// The address of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Server {
    pub host: String,
    pub port: u16,
}

impl Server {
    /// Parses `HOST:PORT` or `PORT`. An IPv6 address may be in brackets.
    pub fn read(name: &str) -> Option<Self> {
        let (host, port) = name.rsplit_once(':').unwrap_or((DEFAULT_HOST, name));
        let host = host.strip_prefix('[').and_then(|inner| inner.strip_suffix(']')).unwrap_or(host);
        Self::new(host, port)
    }

    /// `host` without brackets.
    pub fn new(host: &str, port: &str) -> Option<Self> {
        let port = port.parse().ok().filter(|&number| number > 0 && !port.starts_with('+'))?;
        (!host.is_empty()).then(|| Self { host: host.to_owned(), port })
    }

    /// Parses a comma-separated list.
    pub fn read_all(names: &str) -> Result<Vec<Self>, FatalError> {
        let named = names.split(',').map(str::trim).filter(|name| !name.is_empty());
        let servers: Vec<Self> = named
            .map(|name| {
                let name_shown = without_secrets(name);
                let how = "is not a server address: use HOST:PORT or PORT, with a port from 1 to 65535";
                Self::read(name).ok_or_else(|| FatalError(format!("\"{name_shown}\" {how}")))
            })
            .collect::<Result<_, _>>()?;
        if servers.is_empty() {
            return Err(FatalError("no server given: specify at least one HOST:PORT or PORT".into()));
        }
        Ok(servers)
    }

    /// Parses a member list from a node, skipping invalid items.
    pub fn among(members: &str) -> Vec<Self> {
        members.split(',').filter_map(Self::read).collect()
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// Redacts tokens and keys in an error message, leaving only their prefix.
pub fn without_secrets(text: &str) -> String {
    let mut shown = String::new();
    let mut rest = text;
    while let Some(at) = ["pxt1.", "pxk1."].iter().filter_map(|secret| rest.find(secret)).min() {
        let (before, secret) = rest.split_at(at + "pxt1.".len());
        shown.push_str(before);
        shown.push('…');
        rest = secret.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "_.-".contains(c));
    }
    shown + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_ports_or_hosts_with_ports() {
        let servers = Server::read_all("7001, localhost:65535,[::1]:7002,,::1:7003").unwrap();
        let shown: Vec<String> = servers.iter().map(Server::to_string).collect();
        assert_eq!(shown, ["127.0.0.1:7001", "localhost:65535", "[::1]:7002", "[::1]:7003"]);
        assert_eq!(servers[2].host, "::1");
        for name in ["0", "65536", "a", ":1", "a:", "1:2:x", "-1", "+1", "1.5"] {
            assert!(Server::read_all(name).unwrap_err().to_string().contains(&format!("\"{name}\"")));
        }
        assert!(Server::read_all(",").unwrap_err().to_string().starts_with("no server"));
    }

    #[test]
    fn secrets_are_not_repeated() {
        assert_eq!(without_secrets("a pxt1.read.x-1.0: pxk1.ab"), "a pxt1.…: pxk1.…");
    }
}
