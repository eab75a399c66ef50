//! Lets the pages of other origins use the gateway, by the CORS protocol of the Fetch standard.

use crate::StartError;
use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use std::sync::Arc;

#[derive(Clone, Default)]
pub struct AllowedOrigins(Arc<[String]>);

/// A request from an allowed origin has this extension.
#[derive(Clone)]
pub struct OriginPermit;

impl AllowedOrigins {
    pub fn new(origins: &[String], has_tokens: bool) -> Result<AllowedOrigins, StartError> {
        let check = |origin: &String| {
            match origin.as_str() {
            "*" if has_tokens => Ok(origin.clone()),
            "*" => Err("with the origin `*` every web page could read and write; name a file of tokens, or the origins".into()),
            _ => normalize(origin).ok_or(format!("{origin:?} is not an origin such as https://app.example:8443")),
        }
        };
        origins
            .iter()
            .map(check)
            .collect::<Result<_, _>>()
            .map(AllowedOrigins)
            .map_err(StartError::Configuration)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The middleware around all routes, so that a page can also read a refusal.
pub async fn share(State(allowed): State<AllowedOrigins>, mut request: Request, next: Next) -> Response {
    let is_allowed = |origin: &&HeaderValue| allowed.0.iter().any(|one| one == "*" || one == *origin);
    let vary = [(header::VARY, "origin")];
    let Some(origin) = request.headers().get(header::ORIGIN).filter(is_allowed).cloned() else {
        return (vary, next.run(request).await).into_response();
    };
    let origin = [(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin)];
    if request.method() == Method::OPTIONS {
        let asked = request.headers().get(header::ACCESS_CONTROL_REQUEST_HEADERS).cloned();
        let headers = asked.map(|asked| [(header::ACCESS_CONTROL_ALLOW_HEADERS, asked)]);
        let terms =
            [(header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST"), (header::ACCESS_CONTROL_MAX_AGE, "600")];
        return (StatusCode::NO_CONTENT, vary, origin, headers, terms, ()).into_response();
    }
    request.extensions_mut().insert(OriginPermit);
    let exposed = [(header::ACCESS_CONTROL_EXPOSE_HEADERS, "paxos-after, retry-after")];
    (vary, origin, exposed, next.run(request).await).into_response()
}

/// Spells an origin as browsers do.
fn normalize(origin: &str) -> Option<String> {
    let origin = origin.trim_end_matches('/').to_ascii_lowercase();
    let (scheme, rest) = origin.split_once("://").filter(|_| !origin.contains(['*', '@', ',']))?;
    let authority = rest.parse::<Authority>().ok()?;
    let is_default = matches!((scheme, authority.port_u16()), ("http", Some(80)) | ("https", Some(443)));
    Some(format!("{scheme}://{}", if is_default { authority.host() } else { rest }))
}
