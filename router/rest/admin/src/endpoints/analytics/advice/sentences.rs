//! Turns the predicted hit ratios into advice for people.

use std::iter::zip;

use ringhold_model::{
    config::{CacheConfig, Strategy},
    wire::{MissCause, MissCounts, ReadCounts, SIMULATED_POLICIES},
};
use serde::Serialize;
use utoipa::ToSchema;

/// The fewest sampled reads from which predictions are made. Chance then moves a hit ratio by about one point.
const SAMPLED_READS_MIN: f64 = 3_000.0;
/// The smallest gain, in points of the hit ratio, for which a change is recommended.
const GAIN_MIN: f64 = 1.0;
/// The largest loss, in points, for which half the size is said to do as well.
const LOSS_MAX: f64 = 0.3;
/// The error that `docs/reference/strategies.md` reports.
pub(super) const ACCURACY: &str =
    "Predictions are usually within two points, but can be further off while the traffic changes.";
/// The fewest misses with one cause, and their lowest percentage of all misses, for which that cause is named.
const MISSES_MIN: u64 = 100;
const MISSES_PERCENT_MIN: u64 = 25;
/// The most namespaces that one sentence names.
const NAMES_MAX: usize = 10;

#[derive(Debug, Serialize, ToSchema)]
pub(in super::super) struct Advice {
    /// One or more sentences.
    pub(in super::super) text: String,
    /// The command that applies the advice. Null if there is nothing to change.
    #[schema(required)]
    pub(in super::super) command: Option<String>,
}

impl From<String> for Advice {
    fn from(text: String) -> Self {
        Self { text, command: None }
    }
}

/// Everything that the advice depends on.
pub(super) struct Situation<'a> {
    /// The configuration of the namespace `default` in memory.
    pub(super) config: CacheConfig,
    /// The policy in force.
    pub(super) policy: Strategy,
    pub(super) counts: ReadCounts,
    /// The misses since the nodes started, in the namespaces that share the memory.
    pub(super) misses: MissCounts,
    /// Whether any node samples its traffic.
    pub(super) is_enabled: bool,
    /// The most items on any node.
    pub(super) items: u64,
    /// The most bytes on any node.
    pub(super) bytes: u64,
    /// Whether `memory` is the default backend.
    pub(super) is_default_backend: bool,
    /// The other namespaces that set their own strategy or limits, and whether each is simulated.
    pub(super) configured: Vec<(&'a str, bool)>,
}

/// Multiplies a limit, of which 0 means none.
pub(super) fn scaled(limit: u64, factor: f64) -> u64 {
    (limit as f64 * factor).ceil() as u64
}

impl Situation<'_> {
    /// Returns the reason why nothing can be predicted, if there is one.
    pub(super) fn obstacle(&self) -> Option<String> {
        let (strategy, sampled) = (self.config.strategy, self.counts.sampled_reads);
        Some(match self.binding_limit() {
            _ if !self.is_enabled => "The adviser is turned off (`CACHE_ADVISER_ENABLED=false`).".into(),
            None => "Neither `max_memory` nor `max_items` is set, so the nodes evict nothing and there is nothing to compare.".into(),
            _ if strategy.is_in_tiers() => format!("With `{strategy}`, evicted items stay in their backend, so the hit ratio does not depend on the memory."),
            _ if sampled < SAMPLED_READS_MIN => format!(
                "The sample is too small: it has {sampled:.0} recent reads, and a prediction needs {SAMPLED_READS_MIN}. Ask again after more traffic."
            ),
            _ => return None,
        })
    }

    /// Returns the fractions of `max_items` and of `max_memory` that the fullest node uses.
    fn usage(&self) -> (f64, f64) {
        let fraction = |used: u64, max: u64| if max == 0 { 0.0 } else { used as f64 / max as f64 };
        (fraction(self.items, self.config.max_items), fraction(self.bytes, self.config.max_memory))
    }

    fn is_bound_by_items(&self) -> bool {
        let (items, bytes) = self.usage();
        self.config.max_items != 0 && (self.config.max_memory == 0 || items > bytes)
    }

    /// Returns the name of the limit that is nearer to being reached.
    pub(super) fn binding_limit(&self) -> Option<&'static str> {
        if self.is_bound_by_items() { Some("max_items") } else { (self.config.max_memory != 0).then_some("max_memory") }
    }

    /// Names the most frequent cause of misses, if more memory or another policy would not remove it.
    fn on_misses(&self) -> Option<Advice> {
        let total: u64 = self.misses.0.iter().sum();
        let (cause, count) =
            self.misses.by_cause().filter(|(cause, _)| *cause != MissCause::Unknown).max_by_key(|(_, count)| *count)?;
        let remedy = match cause {
            MissCause::Expired => "had expired. Longer TTLs would help with those",
            MissCause::Deleted | MissCause::Invalidated | MissCause::Cleared => {
                "clients had removed. `ringhold why KEY` names the client"
            }
            MissCause::Lost => "belonged to lost ranges. More replicas or zones would prevent that",
            MissCause::Evicted | MissCause::Unknown => return None,
        };
        let percent = 100 * count / total.max(1);
        (count >= MISSES_MIN && percent >= MISSES_PERCENT_MIN)
            .then(|| format!("Since the nodes started, {percent} % of the misses were for keys that {remedy}.").into())
    }

    /// Returns the advice, with the figures first.
    pub(super) fn advice(&self) -> Vec<Advice> {
        let mut advice = match self.obstacle() {
            Some(obstacle) => vec![obstacle.into()],
            None => {
                let advice = [self.headline(), self.on_policy()].into_iter().chain(self.on_item_limit());
                advice.chain([self.on_size(), ACCURACY.to_owned().into()]).collect()
            }
        };
        advice.extend(self.on_misses());
        advice.extend(self.on_namespaces(
            false,
            "are left out, because they have lower limits of their own or keep evicted items in a backend",
        ));
        advice.extend(self.on_namespaces(true, "have their own strategy or limits, so change theirs as well"));
        advice
    }

    /// Returns the best policy other than the one in force, and its hit ratio.
    fn rival(&self) -> (Strategy, f64) {
        let others =
            zip(SIMULATED_POLICIES, self.counts.hit_rates_by_policy()).filter(|(policy, _)| *policy != self.policy);
        others.reduce(|best, next| if next.1 > best.1 { next } else { best }).unwrap_or((self.policy, 0.0))
    }

    /// Returns what there is more or less of at another size.
    fn resource(&self) -> &'static str {
        if self.is_bound_by_items() { "the items" } else { "the memory" }
    }

    fn headline(&self) -> Advice {
        let ([_, half, now, twice, _], (rival, with_rival)) = (self.counts.hit_rates_by_size(), self.rival());
        let resource = self.resource();
        format!("Hit ratio {now:.0} %. With `{rival}`: {with_rival:.0} %. With twice {resource}: {twice:.0} %. With half: {half:.0} %.").into()
    }

    fn on_policy(&self) -> Advice {
        let (policy, (rival, with_rival)) = (self.policy, self.rival());
        // The real hit ratio may still reflect an earlier policy, so the rival is compared with a simulation if possible.
        let own =
            zip(SIMULATED_POLICIES, self.counts.hit_rates_by_policy()).find(|(simulated, _)| *simulated == policy);
        let gain = with_rival - own.map_or_else(|| self.counts.hit_rate(), |(_, hit_rate)| hit_rate);
        match (self.config.strategy, gain >= GAIN_MIN) {
            (Strategy::Auto, false) => {
                format!("`auto` uses `{policy}`, and no other policy would do clearly better.").into()
            }
            (Strategy::Auto, true) => {
                format!("`auto` uses `{policy}`. It changes to `{rival}` by itself if that keeps doing better.").into()
            }
            (_, false) => format!("No other policy would do clearly better than `{policy}`.").into(),
            (_, true) => Advice {
                text: format!(
                    "`{rival}` would gain {gain:.1} points over `{policy}`. The strategy `auto` follows the best policy by itself."
                ),
                command: Some(self.command(&format!("strategy={rival}"))),
            },
        }
    }

    fn on_item_limit(&self) -> Option<Advice> {
        let (max_items, (_, bytes)) = (self.config.max_items, self.usage());
        let memory = match self.config.max_memory {
            0 => "`max_memory` is not set".to_owned(),
            _ => format!("the fullest node uses only {:.0} % of `max_memory`", 100.0 * bytes),
        };
        self.is_bound_by_items()
            .then(|| format!("The limit that binds is `max_items`, {max_items} per node; {memory}.").into())
    }

    fn on_size(&self) -> Advice {
        let ([_, half, now, twice, four_times], resource) = (self.counts.hit_rates_by_size(), self.resource());
        let resize =
            |text: String, factor: f64| Advice { text, command: Some(self.command(&self.limits_times(factor))) };
        let (items, bytes) = self.usage();
        let no_gain = format!("More memory would not help: even four times {resource} would gain less than one point.");
        match (twice - now, four_times - now) {
            (gain, _) if gain >= GAIN_MIN => resize(format!("Twice {resource} would gain {gain:.1} points."), 2.0),
            (_, gain) if gain >= GAIN_MIN => {
                resize(format!("It takes four times {resource} to gain {gain:.1} points."), 4.0)
            }
            // A cache that is still filling has not shown yet how much room its items need.
            _ if now - half <= LOSS_MAX && items.max(bytes) >= 0.9 => {
                resize(format!("{no_gain} Half would do as well."), 0.5)
            }
            _ => no_gain.into(),
        }
    }

    /// Returns the fields that multiply the binding limit, and also the other one if it would bind instead.
    fn limits_times(&self, factor: f64) -> String {
        let ((items, bytes), by_items) = (self.usage(), self.is_bound_by_items());
        let max_items =
            (by_items || items * factor > 1.0).then(|| format!("max_items={}", scaled(self.config.max_items, factor)));
        let max_memory = (!by_items || bytes * factor > 1.0).then(|| match scaled(self.config.max_memory, factor) {
            bytes if bytes.is_multiple_of(1 << 20) => format!("max_memory={}MiB", bytes >> 20),
            bytes => format!("max_memory={bytes}"),
        });
        max_items.into_iter().chain(max_memory).collect::<Vec<_>>().join(" ")
    }

    fn command(&self, fields: &str) -> String {
        format!("ringhold config set {fields}{}", if self.is_default_backend { "" } else { " --backend memory" })
    }

    fn on_namespaces(&self, is_simulated: bool, predicate: &str) -> Option<Advice> {
        let names = self.configured.iter().filter(|namespace| namespace.1 == is_simulated);
        let mut names: Vec<_> = names.map(|(name, _)| format!("`{name}`")).collect();
        if names.len() > NAMES_MAX {
            let more = names.split_off(NAMES_MAX).len();
            names.push(format!("and {more} more"));
        }
        (!names.is_empty()).then(|| format!("These namespaces {predicate}: {}.", names.join(", ")).into())
    }
}
