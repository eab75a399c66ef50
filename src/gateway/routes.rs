//! Every path, and the right that it needs.

use crate::access::{Access, Right, guard};
use crate::answers::AnswerBudget;
use crate::body::BodyBudget;
use crate::call_routes;
use crate::calls::Service;
use crate::cors::{self, AllowedOrigins};
use crate::failures::FailureLog;
use crate::follow::{ReaderPlaces, Readers, follow};
use crate::life_cycle::LifeCycle;
use crate::limits::REPORTS;
use crate::reports::{Report, Reporter};
use crate::request_metrics::{CALLS, RequestMetrics};
use crate::submit::{Submitters, issue_ticket, resume_producer, submit};
use crate::subscribe::subscribe;
use crate::{Problem, json, replica_metrics};
use axum::Router;
use axum::extract::State;
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{from_fn_with_state, map_response};
use axum::response::{Html, Response};
use axum::routing::{MethodRouter, get, post};
use std::fmt::Write;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{SystemTime, UNIX_EPOCH};

const OPENAPI: &str = include_str!("openapi.json");
const PAGE: [(&str, &str, &str); 3] = [
    ("/", "text/html; charset=utf-8", include_str!("page/index.html")),
    ("/page.css", "text/css; charset=utf-8", include_str!("page/page.css")),
    ("/page.js", "text/javascript; charset=utf-8", include_str!("page/page.js")),
];
const EXPORTER_PAGE: &str = "<!doctype html><title>paxos exporter</title><p>The metrics of a cluster are at <a href=\"/metrics\">/metrics</a>.\n";
const METRICS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
/// The page loads nothing from elsewhere, and no other page may frame it.
const POLICY: &str =
    "default-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

pub struct Parts {
    pub order: Option<(Arc<Submitters>, Arc<Readers>)>,
    pub service: Option<Service>,
    pub reporter: Option<Reporter>,
    /// Otherwise the learner and the replica decide that alone, which they can do sooner after a start.
    pub asks_for_readiness: bool,
    pub bodies: BodyBudget,
    /// Reports have their own budget, so that slow callers keep no monitor out.
    pub reports: AnswerBudget,
    pub places: ReaderPlaces,
    pub life: LifeCycle,
    pub failures: Arc<FailureLog>,
    pub timings: Arc<RequestMetrics>,
    pub started: SystemTime,
}

pub fn all(parts: Arc<Parts>, access: &Arc<Access>, origins: AllowedOrigins) -> Router {
    let needs = |right: Option<Right>, route: MethodRouter<Arc<Parts>>| {
        route.route_layer(from_fn_with_state((Arc::clone(access), right), guard))
    };
    let (read, write) = (Some(Right::Read), Some(Right::Write));
    let mut routes = Router::new()
        .route("/v1/ready", needs(None, get(ready)))
        .route("/v1/openapi.json", needs(None, get(async || json(OPENAPI))))
        .route("/v1/gateway", needs(read, get(statistics)))
        .route("/metrics", needs(read, get(metrics)));
    if let Some((submitters, readers)) = parts.order.clone() {
        let values = needs(write, post(submit).with_state(Arc::clone(&submitters)))
            .merge(needs(read, get(follow).with_state(readers)));
        routes = routes
            .route("/v1/values", values)
            .route("/v1/tickets", needs(write, post(issue_ticket).with_state(Arc::clone(&submitters))))
            .route("/v1/producers/{id}", needs(write, post(resume_producer).with_state(submitters)));
    }
    if parts.service.is_some() {
        routes = routes
            .route("/v1/events", needs(read, get(subscribe)))
            .route("/v1/commands", needs(write, post(call_routes::command)))
            .route("/v1/queries", needs(read, post(call_routes::query)));
    }
    if parts.reporter.is_some() {
        for (path, report) in [("/v1/status", Report::Status), ("/v1/members", Report::Members)] {
            let answer = move |State(parts): State<Arc<Parts>>| async move {
                let text = parts.ask(report).await?;
                parts.reports.respond("application/json", Ok(text.as_bytes().into()))
            };
            routes = routes.route(path, needs(read, get(answer)));
        }
        for (path, content_type, text) in PAGE {
            routes = routes
                .route(path, needs(None, get(async move || ([(header::CONTENT_TYPE, content_type)], text))));
        }
    }
    let routes = finish(routes.with_state(parts));
    if origins.is_empty() { routes } else { routes.layer(from_fn_with_state(origins, cors::share)) }
}

pub fn of_exporter(reporter: Reporter) -> Router {
    let parts = Parts { reporter: Some(reporter), ..Parts::default() };
    let routes = Router::new().route("/", get(Html(EXPORTER_PAGE))).route("/metrics", get(metrics));
    finish(routes.with_state(Arc::new(parts)))
}

fn finish(routes: Router) -> Router {
    let protect = async |mut response: Response| {
        let headers = response.headers_mut();
        headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
        // No answer stays true. Without this header a browser would keep a 410 for ever (RFC 9110 §15.5.11).
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        response
    };
    routes
        .method_not_allowed_fallback(async || {
            Problem::new(
                StatusCode::METHOD_NOT_ALLOWED,
                "wrong-method",
                "the header Allow lists this path's methods",
            )
        })
        .fallback(async || {
            Problem::not_found(
                "this server has no such path; `paxos gateway` serves /v1/values, and a gateway inside a \
                 service's program serves /v1/commands",
            )
        })
        .layer(map_response(protect))
}

impl Default for Parts {
    fn default() -> Parts {
        let (order, service, reporter, bodies, places, life, failures, timings) = Default::default();
        let (asks_for_readiness, reports, started) = (false, AnswerBudget::new(REPORTS), SystemTime::now());
        Parts {
            order,
            service,
            reporter,
            asks_for_readiness,
            bodies,
            reports,
            places,
            life,
            failures,
            timings,
            started,
        }
    }
}

impl Parts {
    pub fn service(&self) -> &Service {
        self.service.as_ref().expect("only a gateway with a service has this route")
    }

    async fn ask(&self, report: Report) -> Result<Arc<str>, Problem> {
        self.reporter.as_ref().expect("only a gateway with reports has this route").ask(report).await
    }

    /// Each has a name, a type, an explanation and a value.
    fn statistics(&self) -> Vec<(&'static str, &'static str, &'static str, f64)> {
        let [refused, failed] =
            [&self.failures.refused, &self.failures.failed].map(|sum| sum.load(Ordering::Relaxed) as f64);
        let failures = [
            ("requests_refused_total", "counter", "Requests that got a status of 4xx.", refused),
            ("requests_failed_total", "counter", "Requests that got a status of 5xx.", failed),
        ];
        let readers = (
            "readers",
            "gauge",
            "Readers that follow values or events at this gateway.",
            self.places.count() as f64,
        );
        let Some((submitters, _)) = &self.order else {
            return if self.service.is_some() { [&[readers], &failures[..]].concat() } else { Vec::new() };
        };
        let [posts, waited_us] =
            [&submitters.answered, &submitters.waited_us].map(|sum| sum.load(Ordering::Relaxed) as f64);
        let traffic = [
            readers,
            (
                "posts_total",
                "counter",
                "Posts of values that this gateway has answered with positions.",
                posts,
            ),
            (
                "post_seconds_total",
                "counter",
                "The time that those posts have waited for the cluster.",
                waited_us / 1e6,
            ),
        ];
        [&traffic[..], &failures].concat()
    }
}

async fn ready(State(parts): State<Arc<Parts>>) -> Result<Response, Problem> {
    if parts.asks_for_readiness {
        parts.ask(Report::Readiness).await?;
    }
    parts.service.as_ref().map_or(Ok(()), |service| service.calls.readiness())?;
    parts.life.check()?;
    Ok(json("{\"ready\":true}\n"))
}

async fn statistics(State(parts): State<Arc<Parts>>) -> Response {
    let fields = parts.statistics().into_iter().map(|(name, .., value)| (name, value));
    json(format!("{}\n", serde_json::Value::from_iter(fields)))
}

async fn metrics(State(parts): State<Arc<Parts>>) -> Result<Response, Problem> {
    let mut text =
        if parts.reporter.is_some() { parts.ask(Report::Metrics).await?.to_string() } else { String::new() };
    let started = parts.started.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
    let start =
        ("exporter_start_time_seconds", "gauge", "When this exporter or gateway began to count.", started);
    let own = parts.statistics().into_iter().map(|metric| ("paxos_gateway", metric));
    let work = parts.service.iter().flat_map(|service| replica_metrics::of(&service.calls.status()));
    let work = work.map(|metric| ("paxos_service", metric));
    for (prefix, (name, kind, help, value)) in own.chain(work).chain([("paxos", start)]) {
        let name = format!("{prefix}_{name}");
        writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}")
            .expect("a string takes everything");
    }
    parts.timings.write(&mut text).expect("a string takes everything");
    if let Some(Service { commands, queries, .. }) = &parts.service {
        CALLS.write(commands.series().chain(queries.series()), &mut text).expect("a string takes everything");
    }
    parts.reports.respond(METRICS_TYPE, Ok(text.into()))
}
