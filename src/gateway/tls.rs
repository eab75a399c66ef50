//! The gateway's certificate, which can be renewed while it runs.

use crate::{StartError, lock};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{Error, ServerConfig, crypto};

pub struct TlsIdentity {
    certificates: PathBuf,
    key: PathBuf,
    acceptor: Mutex<TlsAcceptor>,
}

impl TlsIdentity {
    pub fn open(certificates: PathBuf, key: PathBuf) -> Result<TlsIdentity, StartError> {
        Ok(TlsIdentity { acceptor: Mutex::new(load(&certificates, &key)?), certificates, key })
    }

    /// Reads both files again, for new connections. After an error the former ones stay in use.
    pub fn reload(&self) -> Result<(), StartError> {
        load(&self.certificates, &self.key).map(|acceptor| *lock(&self.acceptor) = acceptor)
    }

    pub fn acceptor(&self) -> TlsAcceptor {
        lock(&self.acceptor).clone()
    }
}

#[allow(deprecated)] // ring lacks post-quantum key exchange, but aws-lc would add minutes to every first build.
fn load(certificates: &Path, key: &Path) -> Result<TlsAcceptor, StartError> {
    let chain = CertificateDer::pem_slice_iter(read(certificates)?.as_bytes()).collect::<Result<Vec<_>, _>>();
    let chain = chain.ok().filter(|chain| !chain.is_empty()).ok_or_else(|| {
        refuse(
            certificates,
            "the file has no certificates in PEM format; `openssl x509 -inform der` converts DER",
        )
    })?;
    let text = read(key)?;
    let secret =
        PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|_| match text.contains("ENCRYPTED") {
            true => {
                refuse(key, "the private key is encrypted; `openssl pkey` writes it without a passphrase")
            }
            false => refuse(
                key,
                "the file has no private key in PEM format; `openssl pkey -inform der` converts DER",
            ),
        })?;
    let config = ServerConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, secret))
        .map_err(|error| match error {
            Error::InconsistentKeys(_) => {
                refuse(certificates, format!("the first certificate is not for the key in {}", key.display()))
            }
            Error::InvalidCertificate(cause) => refuse(
                certificates,
                format!("the first certificate is not valid X.509 of version 3 ({cause}); issue one with a subjectAltName"),
            ),
            _ => refuse(key, format!("cannot use this key ({error}); use RSA with 2,048 to 4,096 bits, P-256, P-384 or Ed25519")),
        })?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

/// A chain that was joined from several files may have a byte-order mark before each part.
fn read(path: &Path) -> Result<String, StartError> {
    let bytes =
        std::fs::read(path).map_err(|error| refuse(path, format!("cannot read the file: {error}")))?;
    Ok(String::from_utf8_lossy(&bytes).replace('\u{feff}', ""))
}

fn refuse(path: &Path, sentence: impl Display) -> StartError {
    StartError::Configuration(format!("{}: {sentence}", path.display()))
}
