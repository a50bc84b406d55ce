//! Transfers between accounts on all nodes, by transactions and by scripts. The sum of the accounts is zero whenever it
//! is read.

use redis::aio::MultiplexedConnection;

const ACCOUNTS: u64 = 8;
const TRANSFER: &str =
    "redis.call('DECRBY', KEYS[1], ARGV[1]) redis.call('INCRBY', KEYS[2], ARGV[1]) return redis.call('INCR', KEYS[3])";
const SUM: &str =
    "local sum = 0 for _, key in ipairs(KEYS) do sum = sum + (redis.call('GET', key) or 0) end return sum";
const COUNT: &str = "return redis.call('INCR', KEYS[1])";

/// Runs one round of transfers and checks the sum. Each transfer also increments the client's counter, which reveals a
/// transfer that was lost or applied twice.
pub(super) async fn round(connection: &mut MultiplexedConnection, client: usize, round: u64) {
    let account = |offset: u64| format!("account:{}", (round + offset) % ACCOUNTS);
    let (accounts, counter): (Vec<String>, _) = ((0..ACCOUNTS).map(account).collect(), format!("transfers:{client}"));
    let context = |what: &str| format!("client {client}, round {round}, {what}");

    let mut transfer = redis::pipe();
    transfer.atomic().decr(account(0), round).ignore().incr(account(3), round).ignore().incr(&counter, 1);
    let counted = transfer.query_async(connection).await;
    assert_eq!(counted, Ok((3 * round - 2,)), "{}", context("a transfer by a transaction"));

    let mut transfer = redis::cmd("EVAL");
    transfer.arg(TRANSFER).arg(3).arg(account(1)).arg(account(6)).arg(&counter).arg(round);
    assert_eq!(transfer.query_async(connection).await, Ok(3 * round - 1), "{}", context("a transfer by a script"));

    let counted = redis::cmd("EVAL").arg(COUNT).arg(1).arg(&counter).query_async(connection).await;
    assert_eq!(counted, Ok(3 * round), "{}", context("a script on one key"));

    let mut read = redis::pipe();
    accounts.iter().fold(read.atomic(), |read, account| read.get(account));
    let balances = read.query_async::<Vec<Option<i64>>>(connection).await;
    let sum = balances.map(|balances| balances.into_iter().flatten().sum::<i64>());
    assert_eq!(sum, Ok(0), "{}", context("the sum by a transaction"));

    let sum = redis::cmd("EVAL").arg(SUM).arg(ACCOUNTS).arg(&accounts).query_async(connection).await;
    assert_eq!(sum, Ok(0_i64), "{}", context("the sum by a script"));
}
