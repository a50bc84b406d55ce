use super::*;

fn said(change: impl FnOnce(&mut Situation<'static>)) -> Vec<String> {
    let mut situation = example_situation();
    change(&mut situation);
    let advice = situation.advice().into_iter().filter(|advice| advice.text != sentences::ACCURACY);
    advice.flat_map(|advice| [Some(advice.text), advice.command]).flatten().collect()
}

#[test]
fn each_gain_comes_with_its_command() {
    assert_eq!(
        said(|_| {}),
        [
            "Hit ratio 81 %. With `s3fifo`: 85 %. With twice the memory: 90 %. With half: 72 %.",
            "`s3fifo` would gain 4.0 points over `lru`. The strategy `auto` follows the best policy by itself.",
            "ringhold config set strategy=s3fifo",
            "Twice the memory would gain 9.0 points.",
            "ringhold config set max_memory=200MiB",
        ]
    );
}

#[test]
fn a_policy_that_auto_has_just_chosen_is_not_blamed_for_earlier_misses() {
    let advice = said(|situation| (situation.config.strategy, situation.policy) = (Strategy::Auto, Strategy::S3Fifo));
    assert_eq!(advice[1], "`auto` uses `s3fifo`, and no other policy would do clearly better.");
}

#[test]
fn the_item_limit_is_named_and_memory_is_raised_only_if_it_would_bind_next() {
    let with_memory = |bytes| said(|situation| (situation.config.max_items, situation.bytes) = (90_000, bytes));
    let advice = with_memory(10 << 20);
    assert_eq!(
        advice[3],
        "The limit that binds is `max_items`, 90000 per node; the fullest node uses only 10 % of `max_memory`."
    );
    assert_eq!(advice[4..], ["Twice the items would gain 9.0 points.", "ringhold config set max_items=180000"]);
    assert_eq!(with_memory(70 << 20)[5], "ringhold config set max_items=180000 max_memory=200MiB");
}

#[test]
fn less_memory_is_suggested_only_for_a_full_cache() {
    let flat = |bytes| said(|situation| (situation.counts.misses_by_size, situation.bytes) = ([19e4; 5], bytes));
    let no_gain = "More memory would not help: even four times the memory would gain less than one point.";
    assert_eq!(flat(1 << 20)[3..], [no_gain]);
    assert_eq!(
        flat(100 << 20)[3..],
        [&format!("{no_gain} Half would do as well."), "ringhold config set max_memory=50MiB"]
    );
}

#[test]
fn without_predictions_the_reason_is_given() {
    let mut situation = example_situation();
    situation.counts.sampled_reads = 12.0;
    situation.configured = vec![("shop", false)];
    let response = AdviceResponse::new(&situation);
    assert!(response.policies.is_empty() && response.sizes.is_empty());
    assert!(response.advice[0].text.starts_with("The sample is too small: it has 12 recent reads"));
    assert!(
        response.advice[1].text.starts_with("These namespaces are left out")
            && response.advice[1].text.ends_with("`shop`.")
    );
    assert!(said(|situation| situation.config.max_memory = 0)[0].starts_with("Neither `max_memory` nor `max_items`"));
}
