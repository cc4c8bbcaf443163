//! Connections to nodes, in plain text or, with a client file, over TLS.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use crate::credentials::ClientFile;
use crate::error::reason_of;
use crate::server::Server;
use crate::tls::Secure;

/// The read or write half of a connection. Each may be used on its own thread.
pub(crate) enum Wire {
    Plain(TcpStream),
    Secure(Secure),
}

impl Read for Wire {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.read(into),
            Self::Secure(secure) => secure.read(into),
        }
    }
}

impl Write for Wire {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.write(bytes),
            Self::Secure(secure) => secure.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Resolves a server. The error is human-readable.
pub(crate) fn addresses_of(server: &Server) -> Result<Vec<SocketAddr>, String> {
    let found = (&*server.host, server.port).to_socket_addrs().map_err(|error| reason_of(&error))?;
    Ok(found.collect())
}

/// Connects to the first address that accepts, allowing `limit` for each. `Duration::MAX` leaves the timeout
/// to the kernel. The error is human-readable.
pub(crate) fn dial(addresses: &[SocketAddr], limit: Duration) -> Result<TcpStream, String> {
    let mut reasons = Vec::new();
    for address in addresses {
        let dialled = match limit {
            Duration::MAX => TcpStream::connect(address),
            _ => TcpStream::connect_timeout(address, limit),
        };
        match dialled {
            Ok(socket) => {
                let _ = socket.set_nodelay(true);
                return Ok(socket);
            }
            Err(error) if addresses.len() == 1 => reasons.push(reason_of(&error)),
            Err(error) => reasons.push(format!("{} ({})", reason_of(&error), address.ip())),
        }
    }
    Err(if reasons.is_empty() { "no address".to_owned() } else { reasons.join(", ") })
}

/// Splits a connection into halves, after the TLS handshake if there is a client file. Also returns the token
/// for the first message.
pub(crate) fn open(socket: TcpStream, own: Option<&ClientFile>) -> Result<(Wire, Wire, Option<String>), String> {
    let Some(file) = own else {
        let other = socket.try_clone().map_err(|error| reason_of(&error))?;
        return Ok((Wire::Plain(socket), Wire::Plain(other), None));
    };
    let pass = file.newest();
    let (incoming, outgoing) = pass.trust.greet(socket, file.path())?;
    Ok((Wire::Secure(incoming), Wire::Secure(outgoing), Some(pass.token.clone())))
}
