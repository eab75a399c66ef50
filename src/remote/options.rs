//! The settings of a client, and their validation.

use crate::Remote;
use crate::gateways::{CONNECT, Gateways, IDLE};
use hyper::Uri;
use hyper::header::HeaderValue;
use hyper_rustls::{ConfigBuilderExt, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use paxos_broadcast::{Error, Service};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A longer timeout means for ever, and the clock could not add every one.
const TIMEOUT_MAX: Duration = Duration::from_hours(24 * 365 * 30);

/// Where a [`Remote`] finds its gateways, and how it talks to them.
#[derive(Clone)]
#[must_use]
pub struct RemoteOptions {
    urls: Vec<String>,
    read_token: Option<String>,
    write_token: Option<String>,
    certificates: Option<PathBuf>,
    timeout: Duration,
}

impl RemoteOptions {
    /// Each URL looks like `http://db1:7080` or `https://api.example/exchange`. The client uses the first gateway
    /// until that fails.
    pub fn new(urls: impl IntoIterator<Item: AsRef<str>>) -> RemoteOptions {
        let urls = urls.into_iter().map(|url| url.as_ref().trim().trim_end_matches('/').into()).collect();
        RemoteOptions {
            urls,
            read_token: None,
            write_token: None,
            certificates: None,
            timeout: Duration::from_secs(30),
        }
    }

    /// The token for queries and events.
    pub fn read_token(self, token: impl Into<String>) -> RemoteOptions {
        RemoteOptions { read_token: Some(token.into()), ..self }
    }

    /// The token for commands.
    pub fn write_token(self, token: impl Into<String>) -> RemoteOptions {
        RemoteOptions { write_token: Some(token.into()), ..self }
    }

    /// Trusts the certificate authorities in this PEM file, in place of the system's.
    pub fn trust(self, certificates: impl Into<PathBuf>) -> RemoteOptions {
        RemoteOptions { certificates: Some(certificates.into()), ..self }
    }

    /// How long a call tries the gateways. The default is 30 s. Replicas may forget a request id after a minute, so
    /// a longer timeout can apply a command twice if a million unrelated ids come meanwhile.
    ///
    /// A try waits up to 12 s for a gateway that has fallen silent. With a shorter timeout that call fails, and the
    /// next one begins with another gateway.
    pub fn timeout(self, timeout: Duration) -> RemoteOptions {
        RemoteOptions { timeout: timeout.min(TIMEOUT_MAX), ..self }
    }

    /// Starts the client. It connects only when it is called.
    ///
    /// # Errors
    /// [`Error::Configuration`] when a URL, a token or the file of certificates is wrong.
    pub fn open<S: Service>(self) -> Result<Remote<S>, Error> {
        let wrong = self.urls.iter().find(|url| !is_gateway(url)).map(String::as_str);
        if let Some(url) = wrong.or(self.urls.is_empty().then_some("")) {
            // The text may have a password before an `@`.
            let url = url.rsplit('@').next().unwrap_or_default();
            return Err(Error::Configuration(format!(
                "{url:?}: name each gateway with a URL such as http://db1:7080, which has no password and no query"
            )));
        }
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT));
        let tls = HttpsConnectorBuilder::new().with_tls_config(self.tls().map_err(Error::Configuration)?);
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE)
            .build(tls.https_or_http().enable_http1().wrap_connector(tcp));
        let (read, write) = (bearer(self.read_token)?, bearer(self.write_token)?);
        Remote::start(Gateways {
            client,
            urls: self.urls,
            read,
            write,
            timeout: self.timeout,
            current: 0.into(),
        })
    }

    #[allow(deprecated)] // ring lacks post-quantum key exchange, but aws-lc would add minutes to every first build.
    fn tls(&self) -> Result<ClientConfig, String> {
        let builder = ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
            .with_safe_default_protocol_versions()
            .expect("ring has the default versions");
        let builder = match &self.certificates {
            Some(file) => builder.with_root_certificates(
                read_authorities(file).map_err(|error| format!("{}: {error}", file.display()))?,
            ),
            None if self
                .urls
                .iter()
                .any(|url| url.parse::<Uri>().is_ok_and(|url| url.scheme_str() == Some("https"))) =>
            {
                builder
                    .with_native_roots()
                    .map_err(|error| format!("cannot read the system's certificates: {error}"))?
            }
            None => builder.with_root_certificates(RootCertStore::empty()),
        };
        Ok(builder.with_no_client_auth())
    }
}

fn is_gateway(text: &str) -> bool {
    text.parse::<Uri>().is_ok_and(|url| {
        let has_port = |port: &str| port.ends_with(']') || port.parse::<u16>().is_ok();
        let authority = url.authority().map_or("", |authority| authority.as_str());
        matches!(url.scheme_str(), Some("http" | "https"))
            && !authority.is_empty()
            && authority.rsplit_once(':').is_none_or(|(_, port)| has_port(port))
            && !text.contains(['@', '?', '#', ','])
    })
}

fn read_authorities(file: &Path) -> Result<RootCertStore, Box<dyn std::error::Error>> {
    let mut authorities = RootCertStore::empty();
    for certificate in CertificateDer::pem_file_iter(file)? {
        authorities.add(certificate?)?;
    }
    (!authorities.is_empty()).ok_or("the file has no certificate in PEM form")?;
    Ok(authorities)
}

/// A token that was read from a file often ends in a line break.
fn bearer(token: Option<String>) -> Result<Option<HeaderValue>, Error> {
    let header = token.map(|token| HeaderValue::try_from(format!("Bearer {}", token.trim())));
    let mut header = header
        .transpose()
        .map_err(|_| Error::Configuration("a token has only printable characters".into()))?;
    header.iter_mut().for_each(|header| header.set_sensitive(true));
    Ok(header)
}

/// It leaves out the tokens.
impl fmt::Debug for RemoteOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RemoteOptions").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}
