//! The replicated state: accounts, and the order book of one instrument.

use paxos::{Context, Rejection, Service};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Side {
    Buy,
    Sell,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    Deposit { account: u32, cash: u32, shares: u32 },
    Place { account: u32, side: Side, price: u32, quantity: u32, ttl_ms: Option<u64> },
    Cancel { account: u32, order: u64 },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Done,
    Placed { order: u64, filled: u32 },
}

/// The value of the event `fill`. The numbers have no gaps, so a reader can check that it has all.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Fill {
    pub number: u64,
    pub maker: u64,
    pub taker: u64,
    pub price: u32,
    pub quantity: u32,
    pub time_us: u64,
}

/// What an account has beside its resting orders.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Account {
    pub cash: u64,
    pub shares: u64,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Order {
    account: u32,
    side: Side,
    price: u32,
    quantity: u32,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Exchange {
    pub accounts: BTreeMap<u32, Account>,
    pub orders: BTreeMap<u64, Order>,
    pub deposited: Account,
    pub last_order: u64,
    pub last_fill: u64,
    /// Each side's orders, the best and oldest first.
    #[serde(skip)]
    queue: BTreeSet<(Side, u32, u64)>,
}

impl Order {
    fn place_in_queue(&self, id: u64) -> (Side, u32, u64) {
        (self.side, if self.side == Side::Buy { !self.price } else { self.price }, id)
    }

    fn reserved(&self) -> Account {
        match self.side {
            Side::Buy => Account { cash: u64::from(self.price) * u64::from(self.quantity), shares: 0 },
            Side::Sell => Account { cash: 0, shares: self.quantity.into() },
        }
    }
}

impl Account {
    fn add(&mut self, more: Account) {
        self.cash += more.cash;
        self.shares += more.shares;
    }
}

impl Exchange {
    pub fn best(&self, side: Side) -> Option<(u64, Order)> {
        let &(found, _, id) = self.queue.range((side, 0, 0)..).next()?;
        (found == side).then(|| (id, self.orders[&id]))
    }

    pub fn prices(&self) -> [Option<u32>; 2] {
        [Side::Buy, Side::Sell].map(|side| self.best(side).map(|(_, order)| order.price))
    }

    /// Whether all cash and all shares are in accounts or in orders.
    pub fn is_balanced(&self) -> bool {
        let mut sum = Account::default();
        self.accounts
            .values()
            .copied()
            .chain(self.orders.values().map(Order::reserved))
            .for_each(|part| sum.add(part));
        sum == self.deposited
    }

    fn credit(&mut self, account: u32, amount: Account) {
        self.accounts.entry(account).or_default().add(amount);
    }

    fn remove(&mut self, id: u64, context: &mut Context<Self>) {
        if let Some(order) = self.orders.remove(&id) {
            self.queue.remove(&order.place_in_queue(id));
            self.credit(order.account, order.reserved());
            context.cancel_timer(&id.to_string());
        }
    }

    fn place(&mut self, mut order: Order, ttl: Option<Duration>, context: &mut Context<Self>) -> Reply {
        let (needed, wanted, has) =
            (order.reserved(), order.quantity, self.accounts.entry(order.account).or_default());
        *has = Account { cash: has.cash - needed.cash, shares: has.shares - needed.shares };
        self.last_order += 1;
        let (id, buys) = (self.last_order, order.side == Side::Buy);
        while order.quantity > 0
            && let Some((maker_id, mut maker)) = self.best(if buys { Side::Sell } else { Side::Buy })
            && (if buys { maker.price <= order.price } else { maker.price >= order.price })
        {
            let (quantity, price) = (order.quantity.min(maker.quantity), maker.price);
            let (buyer, seller) = if buys { (order, maker) } else { (maker, order) };
            let shares = u64::from(quantity);
            self.credit(buyer.account, Account { cash: u64::from(buyer.price - price) * shares, shares });
            self.credit(seller.account, Account { cash: u64::from(price) * shares, shares: 0 });
            order.quantity -= quantity;
            maker.quantity -= quantity;
            self.orders.insert(maker_id, maker);
            if maker.quantity == 0 {
                self.remove(maker_id, context);
            }
            self.last_fill += 1;
            let time_us = context.now().as_micros() as u64;
            let fill = Fill { number: self.last_fill, maker: maker_id, taker: id, price, quantity, time_us };
            context.emit("fill", &fill);
        }
        if order.quantity > 0 {
            self.orders.insert(id, order);
            self.queue.insert(order.place_in_queue(id));
            if let Some(ttl) = ttl {
                context.set_timer(&id.to_string(), ttl);
            }
        }
        Reply::Placed { order: id, filled: wanted - order.quantity }
    }
}

impl Service for Exchange {
    type Command = Command;
    type Reply = Reply;
    const HAS_TIMERS: bool = true;
    const HAS_EVENTS: bool = true;

    fn check(&self, command: &Command, _: &Context<Self>) -> Result<(), Rejection> {
        match *command {
            Command::Deposit { .. } => Ok(()),
            Command::Place { price: 0, .. } | Command::Place { quantity: 0, .. } => {
                Err(Rejection::new("empty", "the price and the quantity must be positive"))
            }
            Command::Place { account, side, price, quantity, .. } => {
                let needed = Order { account, side, price, quantity }.reserved();
                let has = self.accounts.get(&account).copied().unwrap_or_default();
                (has.cash >= needed.cash && has.shares >= needed.shares).ok_or_else(|| {
                    Rejection::new("funds", "the account cannot cover the order").with_data(&needed)
                })
            }
            Command::Cancel { account, order } => (self.orders.get(&order))
                .is_some_and(|resting| resting.account == account)
                .ok_or_else(|| Rejection::new("unknown-order", "the account has no such order")),
        }
    }

    fn apply(&mut self, command: Command, context: &mut Context<Self>) -> Reply {
        match command {
            Command::Deposit { account, cash, shares } => {
                let amount = Account { cash: cash.into(), shares: shares.into() };
                self.credit(account, amount);
                self.deposited.add(amount);
            }
            Command::Place { account, side, price, quantity, ttl_ms } => {
                return self.place(
                    Order { account, side, price, quantity },
                    ttl_ms.map(Duration::from_millis),
                    context,
                );
            }
            Command::Cancel { order, .. } => self.remove(order, context),
        }
        Reply::Done
    }

    fn on_timer(&mut self, key: &str, context: &mut Context<Self>) {
        let id = key.parse().expect("a timer's key is the id of its order");
        self.remove(id, context);
        context.emit("expired", &id);
    }

    fn on_restore(&mut self, _: Self) {
        self.queue = self.orders.iter().map(|(&id, order)| order.place_in_queue(id)).collect();
    }
}
