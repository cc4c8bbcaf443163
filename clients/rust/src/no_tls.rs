//! Replaces `tls.rs` in a build without the feature `tls`.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::Path;

/// Uninhabited, because client files require the feature `tls`.
pub(crate) enum Trust {}
pub(crate) enum Secure {}

impl Trust {
    pub fn read(_certificates: &str, _name: Option<&str>) -> Result<Self, String> {
        Err("cannot be used: this program was built without the feature \"tls\" of paxosd".into())
    }

    pub fn greet(&self, _socket: TcpStream, _path: &Path) -> Result<(Secure, Secure), String> {
        match *self {}
    }
}

impl Read for Secure {
    fn read(&mut self, _into: &mut [u8]) -> io::Result<usize> {
        match *self {}
    }
}

impl Write for Secure {
    fn write(&mut self, _bytes: &[u8]) -> io::Result<usize> {
        match *self {}
    }

    fn flush(&mut self) -> io::Result<()> {
        match *self {}
    }
}
