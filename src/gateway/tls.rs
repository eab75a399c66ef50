//! The gateway's certificate, which can be renewed while it runs.

use crate::{StartError, lock};
use paxos_broadcast::internal::program_log as log;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::client::verify_server_cert_signed_by_trust_anchor;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{CertificateError, Error, RootCertStore, ServerConfig, crypto};

pub struct TlsIdentity {
    certificates: PathBuf,
    key: PathBuf,
    acceptor: Mutex<TlsAcceptor>,
}

impl TlsIdentity {
    pub fn open(certificates: PathBuf, key: PathBuf) -> Result<TlsIdentity, StartError> {
        let (acceptor, untimely) = load(&certificates, &key)?;
        if let Some(error) = untimely {
            log::warn!(target: "paxos", "{error}; clients will refuse it");
        }
        Ok(TlsIdentity { acceptor: Mutex::new(acceptor), certificates, key })
    }

    /// Reads both files again, for new connections. After an error the former ones stay in use.
    pub fn reload(&self) -> Result<(), StartError> {
        let (acceptor, untimely) = load(&self.certificates, &self.key)?;
        untimely.map_or(Ok(()), Err)?;
        *lock(&self.acceptor) = acceptor;
        Ok(())
    }

    pub fn acceptor(&self) -> TlsAcceptor {
        lock(&self.acceptor).clone()
    }
}

/// Also returns the complaint if the certificate is not valid at this time.
#[allow(deprecated)] // ring lacks post-quantum key exchange, but aws-lc would add minutes to every first build.
fn load(certificates: &Path, key: &Path) -> Result<(TlsAcceptor, Option<StartError>), StartError> {
    let chain = CertificateDer::pem_slice_iter(read(certificates)?.as_bytes()).collect::<Result<Vec<_>, _>>();
    let chain = chain
        .map_err(|_| refuse(certificates, "a certificate is cut off or damaged; copy the file again"))?;
    let first = chain.first().ok_or_else(|| {
        refuse(
            certificates,
            "the file has no certificates in PEM format; `openssl x509 -inform der` converts DER",
        )
    })?;
    let provider = Arc::new(crypto::ring::default_provider());
    let untimely = check_dates(first, &provider).map(|sentence| refuse(certificates, sentence));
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
    let config = ServerConfig::builder_with_provider(provider)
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
    Ok((TlsAcceptor::from(Arc::new(config)), untimely))
}

/// Only clients know whom they trust. But a verification looks at the dates before it looks for an issuer.
fn check_dates(certificate: &CertificateDer<'_>, provider: &CryptoProvider) -> Option<&'static str> {
    let (certificate, roots) = (ParsedCertificate::try_from(certificate).ok()?, RootCertStore::empty());
    let algorithms = provider.signature_verification_algorithms.all;
    match verify_server_cert_signed_by_trust_anchor(&certificate, &roots, &[], UnixTime::now(), algorithms) {
        Err(Error::InvalidCertificate(
            CertificateError::Expired | CertificateError::ExpiredContext { .. },
        )) => Some("the first certificate has expired; renew it, or check the clock of this host"),
        Err(Error::InvalidCertificate(
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. },
        )) => {
            Some("the first certificate is not valid yet; wait for its date, or check the clock of this host")
        }
        _ => None,
    }
}

fn read(path: &Path) -> Result<String, StartError> {
    let text = wire::syntax::text::read(path);
    text.map(|text| text.to_string()).map_err(|error| refuse(path, format!("cannot read the file: {error}")))
}

fn refuse(path: &Path, sentence: impl Display) -> StartError {
    StartError::Configuration(format!("{}: {sentence}", path.display()))
}
