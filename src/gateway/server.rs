//! Accepts connections, and bounds their number, memory and idle time.

use crate::StartError;
use crate::limits::{BUFFER, CONNECTIONS, IDLE, SOCKET_BUFFER, TIMEOUT};
use axum::Router;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use rustix::process::{Resource, getrlimit};
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::AbortHandle;
use tokio_io_timeout::TimeoutStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ServerConfig, crypto};

/// Every request has this extension. A connection that sets it is never replaced by a newer one.
#[derive(Clone, Default)]
pub struct ReaderFlag(Arc<AtomicBool>);

impl ReaderFlag {
    pub fn set(&self, is_reader: bool) {
        self.0.store(is_reader, Ordering::Relaxed);
    }
}

/// How many connections may be open. A node in the same process needs descriptors too.
pub fn connections_max() -> usize {
    let descriptors = getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok());
    descriptors.map_or(CONNECTIONS, |descriptors| CONNECTIONS.min(descriptors / 4 * 3))
}

/// Needs the runtime's context.
pub fn bind(address: SocketAddr) -> Result<TcpListener, StartError> {
    let listen = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.set_send_buffer_size(SOCKET_BUFFER)?;
        socket.bind(address)?;
        socket.listen(CONNECTIONS as u32)
    };
    listen().map_err(|error: io::Error| {
        let advice = match error.kind() {
            ErrorKind::AddrInUse => "another program has that port, so choose another one",
            ErrorKind::AddrNotAvailable => {
                "no interface of this host has that address, so choose one that it has, or 0.0.0.0 for all"
            }
            ErrorKind::PermissionDenied => "this user may not listen there, so choose a port from 1024 on",
            _ => "choose another address",
        };
        StartError::System(format!("cannot listen on {address}: {error}; {advice}"))
    })
}

/// Reads a chain of certificates and its private key from PEM files.
#[allow(deprecated)] // ring lacks post-quantum key exchange, but aws-lc would add minutes to every first build.
pub fn load_tls(certificates: &Path, key: &Path) -> Result<TlsAcceptor, StartError> {
    let refuse = |path: &Path, what: &str, error: &dyn std::error::Error| {
        StartError::Configuration(format!(
            "{}: cannot use this as {what} in PEM format: {error}",
            path.display()
        ))
    };
    let chain = CertificateDer::pem_file_iter(certificates)
        .and_then(Iterator::collect::<Result<Vec<_>, _>>)
        .map_err(|error| refuse(certificates, "certificates", &error))?;
    let secret = PrivateKeyDer::from_pem_file(key).map_err(|error| refuse(key, "a private key", &error))?;
    let config = ServerConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, secret))
        .map_err(|error| refuse(certificates, &format!("the certificates for {}", key.display()), &error))?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

/// Serves until the runtime ends.
pub async fn accept(listener: TcpListener, tls: Option<TlsAcceptor>, routes: Router) {
    let most = connections_max();
    let mut open: VecDeque<(AbortHandle, ReaderFlag)> = VecDeque::new();
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                // The program around the gateway may have used up the descriptors.
                log::debug!(target: "paxos", "the gateway cannot accept a connection: {error}");
                tokio::time::sleep(Duration::from_millis(20)).await;
                continue;
            }
        };
        if open.len() >= most {
            open.retain(|(task, _)| !task.is_finished());
        }
        if open.len() >= most {
            let oldest = open.iter().position(|(_, flag)| !flag.0.load(Ordering::Relaxed));
            open.remove(oldest.unwrap_or(0)).into_iter().for_each(|(task, _)| task.abort());
            tokio::task::yield_now().await; // so that its descriptor is closed before the next one opens
        }
        let flag = ReaderFlag::default();
        let task = tokio::spawn(connect(stream, tls.clone(), routes.clone(), flag.clone()));
        open.push_back((task.abort_handle(), flag));
    }
}

async fn connect(stream: TcpStream, tls: Option<TlsAcceptor>, routes: Router, flag: ReaderFlag) {
    let _ = stream.set_nodelay(true); // without it only the latency suffers
    let mut stream = TimeoutStream::new(stream);
    stream.set_write_timeout(Some(IDLE));
    let stream = Box::pin(stream);
    let Some(tls) = tls else { return Box::pin(serve(stream, routes, flag)).await };
    let handshake = tls.accept_with(stream, |session| session.set_buffer_limit(Some(BUFFER)));
    if let Ok(Ok(stream)) = Box::pin(tokio::time::timeout(TIMEOUT, handshake)).await {
        Box::pin(serve(stream, routes, flag)).await;
    }
}

async fn serve(stream: impl AsyncRead + AsyncWrite + Unpin, routes: Router, flag: ReaderFlag) {
    let routes = TowerToHyperService::new(routes);
    let service = service_fn(move |mut request| {
        request.extensions_mut().insert(flag.clone());
        routes.call(request)
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(IDLE).max_buf_size(BUFFER);
    // An error here is the peer's, and only ends its own connection.
    let _ = http.serve_connection(TokioIo::new(stream), service).await;
}
