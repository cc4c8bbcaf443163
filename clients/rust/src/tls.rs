//! TLS for a cluster with a key (spec.md, "Authentication and authorization").

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{CertificateError, ClientConfig, ClientConnection, Error, RootCertStore};

use crate::error::reason_of;

/// The name expected in node certificates, at any address, unless the client file specifies another.
const NODE_NAME: &str = "paxosd";

/// The TLS configuration that authenticates the nodes of a cluster.
pub(crate) struct Trust {
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
}

impl Trust {
    /// Builds the configuration from the certificates and the node name of a client file. The error completes
    /// the sentence "the certificates in FILE …".
    pub fn read(text: &str, name: Option<&str>) -> Result<Self, String> {
        let name = name.unwrap_or(NODE_NAME).to_owned();
        let name = ServerName::try_from(name).map_err(|_| "are for an invalid node name".to_owned())?;
        let unreadable = |_| "are invalid; copy the file again".to_owned();
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(text.as_bytes()) {
            let certificate = certificate.map_err(|_| unreadable(()))?;
            roots.add(certificate).map_err(|_| unreadable(()))?;
        }
        if roots.is_empty() {
            // Use the system trust store, skipping certificates of unsupported types.
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        // This provider is deprecated because it lacks post-quantum algorithms, which nodes do not use
        // either. The alternative takes minutes to build and needs more than a C compiler.
        #[allow(deprecated)]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(|error| format!("cannot be used: {error}"))?
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(Self { config: Arc::new(config), name })
    }

    /// Performs the TLS handshake, which authenticates the node.
    pub fn greet(&self, mut socket: TcpStream, path: &Path) -> Result<(Secure, Secure), String> {
        let mut session =
            ClientConnection::new(self.config.clone(), self.name.clone()).map_err(|error| error.to_string())?;
        session.set_buffer_limit(None);
        while session.is_handshaking() {
            session.complete_io(&mut socket).map_err(|error| self.explain(&error, path))?;
        }
        let session = Arc::new(Mutex::new(session));
        let other = socket.try_clone().map_err(|error| reason_of(&error))?;
        let half = |socket| Secure { session: session.clone(), socket, arrived: Vec::new() };
        Ok((half(other), half(socket)))
    }

    /// Describes a handshake error and its remedy.
    fn explain(&self, error: &io::Error, path: &Path) -> String {
        let own = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
        match (own, error.kind()) {
            (Some(Error::InvalidCertificate(why)), _) => match why {
                CertificateError::Expired
                | CertificateError::ExpiredContext { .. }
                | CertificateError::NotValidYet
                | CertificateError::NotValidYetContext { .. } => {
                    "the node's certificate is expired or not yet valid; check the system clock".into()
                }
                // rustls has no variant of its own for this error of webpki.
                CertificateError::Other(other) if other.to_string().contains("CaUsedAsEndEntity") => {
                    "the node's --tls-cert is marked as a CA, which this client rejects; issue it with \
                     basicConstraints=CA:FALSE"
                        .into()
                }
                _ if self.name.to_str() != NODE_NAME => format!(
                    "the node has no certificate for {} from a CA trusted by {}; start the node with --tls-cert and \
                     --tls-key, or create the client file without --name",
                    self.name.to_str(),
                    path.display()
                ),
                _ => {
                    let how = "the file belongs to another cluster, or the cluster key was rotated";
                    format!("the node's certificate does not match {}: {how}", path.display())
                }
            },
            // A node without a cluster key responds in plain text or not at all.
            (Some(_), _) | (None, ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) => {
                "TLS handshake failed: the node has no key and needs no client file, or this is not a paxosd node"
                    .into()
            }
            _ => reason_of(error),
        }
    }
}

/// The read or write half of a TLS connection. The session is locked only to encrypt or decrypt, never during
/// network I/O.
pub(crate) struct Secure {
    session: Arc<Mutex<ClientConnection>>,
    socket: TcpStream,
    /// Received bytes that the session has not consumed yet.
    arrived: Vec<u8>,
}

fn hold(session: &Mutex<ClientConnection>) -> MutexGuard<'_, ClientConnection> {
    session.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

impl Read for Secure {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            match hold(&self.session).reader().read(into) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => (),
                read => return read,
            }
            if self.arrived.is_empty() {
                let mut chunk = [0; 16 << 10];
                let length = self.socket.read(&mut chunk)?;
                self.arrived.extend_from_slice(&chunk[..length]);
            }
            // The session rejects input while much plaintext is unread. An empty read signals the end of the
            // stream to it.
            let mut session = hold(&self.session);
            let taken = session.read_tls(&mut &self.arrived[..])?;
            session.process_new_packets().map_err(io::Error::other)?;
            self.arrived.drain(..taken);
        }
    }
}

impl Write for Secure {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut records = Vec::new();
        let mut session = hold(&self.session);
        session.writer().write_all(bytes)?;
        while session.wants_write() {
            session.write_tls(&mut records)?;
        }
        drop(session);
        self.socket.write_all(&records)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
