//! An exchange with three nodes, a trader, a read model in SQLite, and an audit. `README.md` runs it.

mod book;
#[cfg(test)]
mod tests;

use book::{Command, Exchange, Fill, Reply, Side};
use paxos::gateway::Calls;
use paxos::{Config, Error, EventId, EventStart, Node, Replay, Typed};
use paxos_remote::Remote; // With the feature `remote`, this is `paxos::remote::Remote`.
use rusqlite::{Connection, OptionalExtension, params};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;

type Outcome = Result<(), Box<dyn std::error::Error>>;

const USAGE: &str = "usage: exchange node ID CONF | trade URLS ORDERS | store URLS DATABASE | audit ARCHIVE";
const TRADERS: u32 = 100;

/// The result of the only query.
#[derive(Debug, Serialize, Deserialize)]
struct Summary {
    prices: [Option<u32>; 2],
    orders: u64,
    fills: u64,
    is_balanced: bool,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Outcome {
    simple_logger::init_with_level(log::Level::Info)?;
    let arguments = Vec::from_iter(std::env::args().skip(1));
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["node", id, conf] => node(id.parse()?, conf).await,
        ["trade", urls, orders] => trade(Remote::open(urls.split(','))?, orders.parse()?).await,
        ["store", urls, database] => store(Remote::open(urls.split(','))?, Connection::open(database)?).await,
        ["audit", archive] => audit(archive),
        _ => Err(USAGE.into()),
    }
}

/// Runs a replica with its gateway on the port 7080 + ID, until SIGTERM.
async fn node(id: u16, conf: &str) -> Outcome {
    let mut terminate = signal(SignalKind::terminate())?;
    let node = Node::open(&Config::load(conf)?, id, format!("data-{id}"))?;
    let exchange = std::sync::Arc::new(node.service(Exchange::default())?);
    let summarize = |book: &Typed<Exchange>, (): ()| {
        let (orders, fills) = (book.last_order, book.last_fill);
        Ok(Summary { prices: book.prices(), orders, fills, is_balanced: book.is_balanced() })
    };
    let address = SocketAddr::from(([127, 0, 0, 1], 7080 + id));
    let gateway = Calls::json(exchange.clone()).queries(summarize).serve(address)?;
    tokio::select! {
        _ = terminate.recv() => drop(gateway),
        failure = exchange.wait_failure_async() => return Err(failure.into()),
    }
    Ok(exchange.close_async().await?)
}

/// Each trader is a task. The client gathers their calls into batches, and repeats those that meet a failover.
async fn trade(exchange: Remote<Exchange>, orders: u32) -> Outcome {
    let deposits = (0..TRADERS).map(|account| Command::Deposit { account, cash: u32::MAX, shares: u32::MAX });
    for outcome in exchange.execute_many(&Vec::from_iter(deposits)).await {
        outcome??;
    }
    let traders = (0..TRADERS).map(|account| place_orders(exchange.clone(), account, orders / TRADERS));
    for outcome in JoinSet::from_iter(traders).join_all().await {
        outcome?;
    }
    println!("{:?}", exchange.query::<Summary>(&()).await?);
    Ok(())
}

async fn place_orders(exchange: Remote<Exchange>, account: u32, orders: u32) -> Result<(), paxos::CallError> {
    for _ in 0..orders {
        let side = if fastrand::bool() { Side::Buy } else { Side::Sell };
        let (price, quantity) = (fastrand::u32(998..=1002), fastrand::u32(1..=9));
        match exchange.execute(&Command::Place { account, side, price, quantity, ttl_ms: Some(5000) }).await?
        {
            // A cancel is rejected if the order has been filled meanwhile.
            Ok(Reply::Placed { order, filled: 0 }) if order % 10 == 0 => {
                _ = exchange.execute(&Command::Cancel { account, order }).await?
            }
            Ok(_) => {}
            Err(rejection) => log::warn!("account {account}: {rejection}"),
        }
    }
    Ok(())
}

/// Writes each fill into SQLite once, because the same transaction stores the place in the events.
async fn store(exchange: Remote<Exchange>, mut database: Connection) -> Outcome {
    database.execute_batch(
        "PRAGMA journal_mode = WAL;
         CREATE TABLE IF NOT EXISTS fills (number INTEGER PRIMARY KEY, price, quantity, time_us);
         CREATE TABLE IF NOT EXISTS progress (only INTEGER PRIMARY KEY, after)",
    )?;
    let after: Option<String> =
        database.query_row("SELECT after FROM progress", [], |row| row.get(0)).optional()?;
    let after = after.map_or(Ok(EventId::START), |text| text.parse())?;
    let mut events = exchange.events("fill", EventStart::After(after)).await?;
    loop {
        let mut next = match events.receive_async().await {
            Err(error @ Error::Unavailable(_)) => {
                log::warn!("{error}");
                continue;
            }
            received => Some(received?),
        };
        let (transaction, mut count) = (database.transaction()?, 0);
        while let Some(event) = next.take() {
            let Fill { number, price, quantity, time_us, .. } = event.value()?;
            let row = params![number.cast_signed(), price, quantity, time_us.cast_signed()];
            count += transaction.execute("INSERT INTO fills VALUES (?, ?, ?, ?)", row)?;
            if count < 10_000 {
                next = events.try_receive().unwrap_or(None); // A final error comes again.
            }
        }
        transaction.execute("REPLACE INTO progress VALUES (1, ?)", [events.bookmark().to_string()])?;
        transaction.commit()?;
    }
}

/// Prints the fills of an archive or a backup, as `sqlite3` prints the table.
fn audit(archive: &str) -> Outcome {
    Replay::new(archive).for_each(Typed::new(Exchange::default()), |step| {
        for event in step.events.iter().filter(|event| event.key() == "fill") {
            let Fill { number, price, quantity, time_us, .. } = event.value().expect("it is a fill");
            println!("{number}|{price}|{quantity}|{time_us}");
        }
    })?;
    Ok(())
}
