use crate::book::{Command, Exchange, Fill, Reply, Side};
use paxos::testing::{Fixture, Random, Simulation};
use std::time::Duration;

fn place(account: u32, side: Side, price: u32, quantity: u32, ttl_ms: Option<u64>) -> Command {
    Command::Place { account, side, price, quantity, ttl_ms }
}

fn command(random: &mut Random) -> Command {
    let account = random.below(3) as u32;
    match random.below(6) {
        0 => Command::Deposit { account, cash: 500, shares: 50 },
        1 => Command::Cancel { account, order: random.below(200) },
        _ => {
            let (side, ttl_ms) =
                (random.pick(&[Side::Buy, Side::Sell]), random.pick(&[None, Some(50), Some(60_000)]));
            place(account, side, 8 + random.below(5) as u32, random.below(9) as u32, ttl_ms)
        }
    }
}

#[test]
fn the_oldest_order_fills_first_and_the_rest_expires() {
    let mut exchange = Fixture::new(Exchange::default());
    for account in [1, 2] {
        exchange.execute(&Command::Deposit { account, cash: 100, shares: 10 }).unwrap();
    }
    for _ in 0..2 {
        exchange.execute(&place(1, Side::Sell, 10, 5, Some(1000))).unwrap();
    }
    assert_eq!(
        exchange.execute(&place(2, Side::Buy, 11, 7, None)),
        Ok(Reply::Placed { order: 3, filled: 7 })
    );
    let fills = exchange.take_events().into_iter().map(|event| event.value::<Fill>().unwrap());
    assert_eq!(Vec::from_iter(fills.map(|fill| (fill.maker, fill.quantity))), [(1, 5), (2, 2)]);
    assert_eq!(exchange.execute(&place(2, Side::Buy, 11, 7, None)).unwrap_err().code(), Some("funds"));

    exchange.advance(Duration::from_secs(1));
    assert_eq!(exchange.take_events()[0].key(), "expired");
    assert!(exchange.state().orders.is_empty() && exchange.state().is_balanced());
}

#[test]
fn nothing_is_lost_in_a_cluster_with_faults() {
    Simulation::of_service(Exchange::default, command)
        .invariant("cash and shares add up", Exchange::is_balanced)
        .invariant(
            "the book is not crossed",
            |book: &Exchange| !matches!(book.prices(), [Some(bid), Some(ask)] if bid >= ask),
        )
        .run();
}
