//! Transactions and scripts in namespaces that do not exist yet.

use futures_util::future::join;
use ringhold_harness::{cluster::Cluster, resp::Client};

/// A script that sets its declared key, unless that key or the undeclared key in `ARGV[1]` exists.
const TAKE: &str = "if redis.call('EXISTS', KEYS[1]) + redis.call('EXISTS', ARGV[1]) > 0 then return 0 end redis.call('SET', KEYS[1], 1) return 1";

async fn two_clients(cluster: &Cluster) -> (Client, Client) {
    let address = cluster.redis_addresses()[0];
    join(Client::connect(address), Client::connect(address)).await
}

#[tokio::test]
async fn the_first_scripts_of_a_database_are_isolated_and_reads_create_no_namespace() {
    let cluster = Cluster::start().await;
    let (mut one, mut other) = two_clients(&cluster).await;
    for database in 1..8 {
        let select = format!("SELECT {database}");
        join(one.call(&select), other.call(&select)).await;
        assert_eq!(one.pipeline("MULTI\nGET a\nGET b\nEXEC\nLMPOP 2 a b LEFT").await[3..], ["[nil nil]", "nil"]);
        assert_eq!(one.call_with(&["EVAL", "return redis.call('EXISTS', unpack(KEYS))", "2", "a", "b"]).await, "0");
        assert_eq!(cluster.state().namespace_id(&format!("db{database}")), None);

        let scripts = [["EVAL", TAKE, "1", "a", "b"], ["EVAL", TAKE, "1", "b", "a"]];
        let (first, second) = join(one.call_with(&scripts[0]), other.call_with(&scripts[1])).await;
        assert!(matches!((&*first, &*second), ("1", "0") | ("0", "1")), "database {database}: {first}, {second}");
    }
}

/// The writer stores `first` in a new database and then `second` in an old one, so whoever sees `second` must see
/// `first` too.
#[tokio::test]
async fn a_reading_script_notices_that_a_namespace_has_appeared_meanwhile() {
    const READ: &str = "
        redis.call('SELECT', ARGV[1])
        local first = redis.call('EXISTS', 'first')
        redis.call('SELECT', 0)
        for n = 1, 400 do
            if redis.call('EXISTS', 'second:' .. ARGV[1] .. ':' .. n) == 1 then return {first, 1} end
        end
        return {first, 0}";
    let cluster = Cluster::start().await;
    let (mut reader, mut writer) = two_clients(&cluster).await;
    for database in (1..4).map(|database| database.to_string()) {
        let read = async {
            loop {
                let seen = reader.call_with(&["EVAL_RO", READ, "0", &database]).await;
                assert_ne!(seen, "[0 1]", "database {database}");
                if seen != "[0 0]" {
                    return;
                }
            }
        };
        let write = format!("SELECT {database}\nSET first 1\nSELECT 0\nSET second:{database}:400 1");
        join(read, writer.pipeline(&write)).await;
    }
}
