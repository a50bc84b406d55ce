//! Tests pipelined commands.

use ::redis::{cmd, pipe};

use super::connection;
use crate::{raw::Raw, shared};

#[tokio::test]
async fn replies_keep_the_order_of_commands() {
    let mut redis = connection(3).await;
    let mut pipe = pipe();
    for n in 0..1_500 {
        let key = format!("order:{}", n % 7);
        pipe.cmd("SET").arg(&key).arg(n).ignore().cmd("GET").arg(&key);
        if n % 100 == 0 {
            pipe.cmd("ECHO").arg(n);
        }
    }
    let values: Vec<u32> = pipe.query_async(&mut redis).await.unwrap();
    let expected: Vec<u32> = (0..1_500).flat_map(|n| if n % 100 == 0 { vec![n, n] } else { vec![n] }).collect();
    assert_eq!(values, expected);
}

#[tokio::test]
async fn values_that_no_node_can_answer_in_one_reply_come_all_the_same() {
    let mut redis = connection(3).await;
    let value = |n: usize| format!("{n:02}").repeat(500_000 - n);
    for n in 0..40 {
        cmd("SET").arg(format!("large:{n}")).arg(value(n)).exec_async(&mut redis).await.unwrap();
    }
    let mut pipe = pipe();
    (0..80).for_each(|n| _ = pipe.cmd("GET").arg(format!("large:{}", n % 40)));
    let values: Vec<String> = pipe.query_async(&mut redis).await.unwrap();
    assert!(values.len() == 80 && values.iter().enumerate().all(|(n, found)| *found == value(n % 40)));
    // Between other commands, each read is a batch of its own. Together they exceed what the socket accepts at once.
    pipe.clear();
    (0..40).for_each(|n| _ = pipe.cmd("GET").arg(format!("large:{n}")).cmd("PING"));
    let replies: Vec<String> = pipe.query_async(&mut redis).await.unwrap();
    assert!(replies.into_iter().eq((0..40).flat_map(|n| [value(n), "PONG".to_owned()])));
    // The last reads of the first key need a second round trip, so the values after them arrive early.
    let numbers: Vec<usize> = [0; 35].into_iter().chain([40]).chain(1..9).collect();
    let keys: Vec<_> = numbers.iter().map(|n| format!("large:{n}")).collect();
    let values: Vec<Option<String>> = cmd("MGET").arg(keys).query_async(&mut redis).await.unwrap();
    assert!(values.into_iter().eq(numbers.into_iter().map(|n| (n < 40).then(|| value(n)))));
    for n in 0..40 {
        cmd("DEL").arg(format!("large:{n}")).exec_async(&mut redis).await.unwrap();
    }
}

#[tokio::test]
#[ignore = "large: cargo test-large"]
async fn a_client_may_send_everything_before_it_reads_anything() {
    const COUNT: usize = 200_000;
    let mut raw = Raw::connect(shared::calm().redis_addresses()[0]).await;
    // The requests and the replies are each far larger than the socket buffers.
    let request = format!("PING {}\r\n", "x".repeat(100)).repeat(COUNT);
    raw.send(request).await;
    let reply = format!("$100\r\n{}\r\n", "x".repeat(100));
    let mut left = COUNT * reply.len();
    while left > 0 {
        let part = raw.some(1 << 20).await.len();
        assert!(part > 0, "{left} bytes are missing");
        left -= part;
    }
}

#[tokio::test]
async fn a_value_that_is_too_large_is_refused_and_the_connection_goes_on() {
    let mut redis = connection(3).await;
    let refused = cmd("SET").arg("too-large").arg("x".repeat(1_048_577)).exec_async(&mut redis).await.unwrap_err();
    assert!(refused.to_string().contains("CACHE_MAX_VALUE_SIZE"), "{refused}");
    let value: Option<String> = cmd("GET").arg("too-large").query_async(&mut redis).await.unwrap();
    assert_eq!(value, None);
}
