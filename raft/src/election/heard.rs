//! Tracks which leader this node last heard from, when, and whether that leader has stepped down.

use ringhold_model::NodeId;

/// How long a leader's step-down notice stays valid, in milliseconds. That is enough to elect a successor; if none is
/// elected, the leader is followed again.
const STEP_DOWN_NOTICE_MS: u64 = 1_000;

/// The latest leader's last message and step-down notices. Times are in milliseconds on the lease clock.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct HeardLeader {
    leader: Option<(u64, NodeId)>,
    at_ms: u64,
    /// The term whose leader has stepped down, and the arrival time of that notice.
    stepped_down: Option<(u64, u64)>,
    /// The term whose leader has asked for a faster successor, and the arrival time of that notice.
    replaceable: Option<(u64, u64)>,
}

impl HeardLeader {
    /// Records a message from the leader of `term`, unless a later term is known.
    pub(super) fn note(&mut self, term: u64, leader: NodeId, now_ms: u64) {
        if self.leader.is_none_or(|(known, _)| term >= known) {
            self.leader = Some((term, leader));
            self.at_ms = now_ms;
        }
    }

    /// Records a step-down notice from the leader of `term`. The leader has either stepped down (`at_once`), or
    /// continues until a faster voter takes over. Returns false, and ignores the notice, if a later term is known.
    pub(super) fn record_step_down(&mut self, term: u64, at_once: bool, now_ms: u64) -> bool {
        let is_followed = self.leader.is_none_or(|(known, _)| known <= term);
        if is_followed {
            let notice = if at_once { &mut self.stepped_down } else { &mut self.replaceable };
            *notice = Some((term, now_ms));
        }
        is_followed
    }

    /// Returns the term and id of the leader that was heard last.
    pub(super) const fn leader(&self) -> Option<(u64, NodeId)> {
        self.leader
    }

    /// Returns the milliseconds since the last message from `leader`, or `None` if it is not the leader that was heard
    /// last.
    pub(super) fn unheard_ms(&self, leader: NodeId, now_ms: u64) -> Option<u64> {
        self.leader.filter(|(_, heard)| *heard == leader).map(|_| now_ms.saturating_sub(self.at_ms))
    }

    /// Returns the milliseconds since the leader's last message, or `None` if no leader was ever heard or its step-down
    /// notice is still valid.
    pub(super) fn silence_ms(&self, now_ms: u64) -> Option<u64> {
        let (term, _) = self.leader?;
        (!is_notice_valid(self.stepped_down, term, now_ms)).then(|| now_ms.saturating_sub(self.at_ms))
    }

    /// Returns whether the leader has recently asked for a faster successor.
    pub(super) fn is_replaceable(&self, now_ms: u64) -> bool {
        self.leader.is_some_and(|(term, _)| is_notice_valid(self.replaceable, term, now_ms))
    }
}

fn is_notice_valid(notice: Option<(u64, u64)>, term: u64, now_ms: u64) -> bool {
    notice.is_some_and(|(of, at)| of == term && now_ms < at + STEP_DOWN_NOTICE_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_is_counted_from_the_newest_leaders_last_message() {
        let mut heard = HeardLeader::default();
        assert_eq!(heard.silence_ms(50), None);
        heard.note(3, NodeId(1), 100);
        heard.note(2, NodeId(2), 200);
        assert_eq!((heard.leader(), heard.silence_ms(250)), (Some((3, NodeId(1))), Some(150)));
        heard.note(4, NodeId(2), 260);
        assert_eq!((heard.leader(), heard.silence_ms(260)), (Some((4, NodeId(2))), Some(0)));
    }

    #[test]
    fn a_leader_that_steps_down_is_not_waited_for_but_may_come_back() {
        let mut heard = HeardLeader::default();
        heard.note(3, NodeId(1), 100);
        assert!(!heard.record_step_down(2, true, 110), "that one is not followed any more");
        assert_eq!(heard.silence_ms(110), Some(10));
        assert!(heard.record_step_down(3, true, 120));
        heard.note(3, NodeId(1), 130);
        assert_eq!(heard.silence_ms(140), None, "what it had sent before");
        assert_eq!(heard.silence_ms(1_130), Some(1_000), "nobody took over");
        heard.record_step_down(3, true, 2_000);
        heard.note(4, NodeId(2), 2_010);
        assert_eq!(heard.silence_ms(2_010), Some(0), "its successor");
    }

    #[test]
    fn a_leader_that_would_be_replaced_leads_until_then() {
        let mut heard = HeardLeader::default();
        heard.note(3, NodeId(1), 100);
        assert!(heard.record_step_down(3, false, 110) && heard.is_replaceable(110));
        assert_eq!(heard.silence_ms(110), Some(10));
        heard.note(4, NodeId(2), 120);
        assert!(!heard.is_replaceable(120), "its successor");
    }
}
