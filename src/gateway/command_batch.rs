//! `POST /v1/commands` with one command in each line. The commands are applied in their order, and each gets a line.
//!
//! A client keeps that order if it repeats all commands whose status is 429, 503 or 504, with their ids.

use crate::Problem;
use crate::batch::lines;
use crate::body::ReceivedBody;
use crate::calls::{Answer, Service};
use crate::limits::{BATCH, REPLIES, TIMEOUT, VALUE, VALUE_OVERHEAD};
use crate::methods::Method;
use crate::routes::Parts;
use axum::http::StatusCode;
use axum::response::Response;
use paxos_broadcast::RequestId;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use std::fmt::Display;
use std::mem;
use tokio::time::Instant;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CommandLine<'a> {
    #[serde(borrow, default, deserialize_with = "even_null")]
    command: Option<&'a RawValue>,
    bytes: Option<&'a str>,
    id: Option<&'a str>,
}

type Command = (Option<RequestId>, Vec<u8>);

/// `key` is the id of the request's `Idempotency-Key`.
pub async fn answer(
    parts: &Parts,
    mut body: ReceivedBody,
    key: Option<RequestId>,
) -> Result<Response, Problem> {
    let (service, commands) = (parts.service(), parse(&mem::take(&mut body.bytes), key)?);
    parts.bodies.charge(&mut body, commands.len() * VALUE_OVERHEAD)?;
    // Without ids the client cannot repeat the commands elsewhere, so it waits here as long as it may.
    let (is_repeatable, apply) = (commands.iter().all(|(id, _)| id.is_some()), apply(service, commands));
    if is_repeatable { parts.life.until_cut_off(apply).await } else { apply.await }
}

/// Submits the commands in slices whose replies fit the gateway's memory. Short replies need only one slice.
async fn apply(service: &Service, commands: Vec<Command>) -> Result<Response, Problem> {
    let methods = Vec::from_iter(commands.iter().map(|(_, command)| service.commands.find(command)));
    let (mut commands, mut methods, deadline) =
        (commands.into_iter(), &methods[..], Instant::now() + TIMEOUT);
    let (mut text, mut may_go_on) = (Vec::new(), true);
    while !methods.is_empty() && may_go_on {
        let (count, expected) = next_slice(methods);
        let Ok(_room) = service.replies.reserve_bytes(|| text.len() + expected).await else { break };
        let slice = methods.split_off(..count).expect("it has counted them");
        let timers = Vec::from_iter(slice.iter().map(|method| method.series.start()));
        let answers = service.calls.commands(commands.by_ref().take(count).collect(), deadline).await?;
        for ((method, timer), answer) in slice.iter().zip(timers).zip(answers) {
            method.replies.observe(answer.as_ref().map_or_else(Problem::length, Vec::len));
            timer.stop(answer.as_ref().map_or_else(|problem| problem.status, |_| StatusCode::OK));
            may_go_on &=
                !answer.as_ref().is_err_and(|problem| problem.is_transient() || problem.is_outcome_unknown());
            write_line(&mut text, answer, service.calls.replies_with_json());
        }
        may_go_on &= text.len() < REPLIES / 2 && Instant::now() < deadline;
    }
    let unsubmitted =
        Problem::unavailable("the earlier commands have used up the time or the room of this request");
    text.extend(unsubmitted.to_line().repeat(methods.len()).into_bytes());
    service.answers.respond("application/x-ndjson", Ok(text)).map_err(|problem| {
        Problem::outcome_unknown(format!("the commands have run, but their replies were dropped: {problem}"))
    })
}

/// How many of the first commands to submit together, and how long their replies will probably be.
fn next_slice(methods: &[&Method]) -> (usize, usize) {
    let (mut count, mut expected) = (0, 0);
    while count < methods.len() && expected < REPLIES / 2 {
        (count, expected) = (count + 1, expected + methods[count].replies.length());
    }
    (count, expected)
}

fn write_line(text: &mut Vec<u8>, answer: Answer, is_json: bool) {
    match answer {
        Ok(reply) if is_json => {
            text.extend_from_slice(br#"{"reply":"#);
            // Raw JSON may have line breaks between its tokens.
            text.extend(reply.trim_ascii_end().iter().map(|byte| if *byte == b'\n' { b' ' } else { *byte }));
            text.extend_from_slice(b"}\n");
        }
        Ok(reply) => text.extend(format!("{{\"bytes\":\"{}\"}}\n", hex::encode(reply)).into_bytes()),
        Err(problem) => text.extend(problem.to_line().into_bytes()),
    }
}

/// The commands without an id of their own get consecutive ids from `key` on.
fn parse(body: &[u8], key: Option<RequestId>) -> Result<Vec<Command>, Problem> {
    let mut commands = Vec::new();
    for (line, number) in lines(body) {
        let refuse = |reason: &dyn Display| {
            Problem::malformed(format!(
                r#"line {number} must be {{"command":JSON}} or {{"bytes":"HEX"}}, and may have an "id": {reason}"#
            ))
        };
        let line: CommandLine<'_> = serde_json::from_slice(line).map_err(|error| refuse(&error))?;
        let command = match (line.command, line.bytes) {
            (Some(json), None) => json.get().into(),
            (None, Some(digits)) => hex::decode(digits).map_err(|error| refuse(&error))?,
            _ => return Err(refuse(&"it has neither field, or both")),
        };
        if command.len() > VALUE || commands.len() == BATCH {
            return Err(Problem::too_large(format!(
                "line {number}: send at most {BATCH} commands of at most 1 MiB"
            )));
        }
        let numbered =
            key.map(|key| RequestId { sequence: key.sequence.wrapping_add(commands.len() as u64), ..key });
        let own = line.id.map(str::parse).transpose().map_err(|error| refuse(&error))?;
        commands.push((own.or(numbered), command));
    }
    Ok(commands)
}

/// `null` is the command of a service whose commands have no content.
fn even_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_its_own_id_or_one_from_the_key_and_its_command_keeps_its_bytes() {
        let id = |client, sequence| Some(RequestId { client, sequence });
        let body = "\u{feff}{\"command\": {\"a\": 1.50}}\r\n\n{\"id\":\"3-4\",\"command\":null}\n{\"bytes\":\"00fF\"}";
        let expected =
            [(id(7, u64::MAX), &br#"{"a": 1.50}"#[..]), (id(3, 4), b"null"), (id(7, 1), &[0, 255])];
        assert_eq!(
            parse(body.as_bytes(), id(7, u64::MAX)).unwrap(),
            expected.map(|(id, bytes)| (id, bytes.to_vec()))
        );
    }

    #[test]
    fn one_wrong_line_refuses_the_whole_body() {
        for line in
            [r#""count""#, r#"{"buy":1}"#, "{}", r#"{"command":1,"id":"x"}"#, r#"{"command":1,"bytes":""}"#]
        {
            let problem = parse(format!("{{\"command\":1}}\n{line}").as_bytes(), None).unwrap_err();
            assert!(problem.to_string().starts_with("line 2 must be"), "{problem}");
        }
        assert_eq!(parse("{\"command\":1}\n".repeat(BATCH + 1).as_bytes(), None).unwrap_err().status, 413);
    }
}
