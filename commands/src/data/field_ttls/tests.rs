//! Transcripts in which time passes. The differential test compares the syntax and the errors with Valkey.

use crate::transcript::play;

#[test]
fn fields_expire_one_by_one_and_the_last_one_takes_the_key() {
    let mut session = play(
        "
        HSET h a 1 b 2 c 3 => 3
        HPEXPIRE h 1000 FIELDS 2 a none => [1 -2]
        HEXPIRE h 5 FIELDS 1 b => [1]
        HEXPIREAT h 2000000009 FIELDS 1 c => [1]
        HTTL h FIELDS 4 a b c none => [1 5 9 -2]
        TTL h => -1
    ",
    );
    session.keyspace.now_ms += 1_000;
    session.play(
        "
        HPTTL h FIELDS 2 a b => [-2 4000]
        HPEXPIRETIME h FIELDS 1 b => [2000000005000]
        HEXPIRETIME h FIELDS 1 b => [2000000005]
        HGETALL h => ['b' '2' 'c' '3']
        HLEN h => 2
        HPERSIST h FIELDS 1 a => [-2]
        HSETNX h a 4 => 1
        HPEXPIREAT h 1 FIELDS 2 a a => [2 -2]
    ",
    );
    session.keyspace.now_ms += 8_000;
    session.play("EXISTS h => 0");
}

#[test]
fn storing_a_value_clears_the_ttl_and_incrementing_keeps_it() {
    play(
        "
        HSETEX h EX 10 FIELDS 5 a 1 b 1 c 1 d 1 e 1 => 1
        HSET h a 1 => 0
        HINCRBY h b 1 => 2
        HINCRBYFLOAT h c 0.5 => '1.5'
        HSETEX h KEEPTTL FIELDS 2 d 2 new 1 => 1
        HSETEX h FIELDS 1 e 2 => 1
        HTTL h FIELDS 6 a b c d e new => [-1 10 10 10 -1 -1]
        HDEL h b => 1
        HINCRBY h b 1 => 1
        RENAME h g => OK
        HTTL g FIELDS 2 b c => [-1 10]
        HPERSIST g FIELDS 3 b c c => [-1 1 -1]
    ",
    );
}

#[test]
fn conditions_apply_to_each_field() {
    play(
        "
        HSETEX h FXX FIELDS 1 a 1 => 0
        HSETEX h FNX PX 5000 FIELDS 1 a 1 => 1
        HSETEX h FNX FIELDS 2 a 2 b 2 => 0
        HSETEX h XX FIELDS 1 b 2 => 1
        HEXPIRE h 9 GT FIELDS 2 a b => [1 0]
        HEXPIRE h 20 LT FIELDS 2 a b => [0 1]
        HGETEX h PERSIST FIELDS 2 a none => ['1' nil]
        HEXPIRE h 7 NX FIELDS 3 a a b => [1 0 0]
        HGETEX h FIELDS 1 a => ['1']
        HTTL h FIELDS 2 a b => [7 20]
        HGETEX h EX 0 FIELDS 2 a a => ['1' nil]
        HSETEX h PXAT 1 FIELDS 1 b 3 => 1
        EXISTS h => 0
    ",
    );
}
