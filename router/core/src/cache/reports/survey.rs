//! Surveys the records of a space, by having each primary scan its own.

use bytes::Bytes;
use ringhold_model::wire::{Method, Survey, SurveyReply, SurveyRequest, decode};
use ringhold_rpc::Deadline;

use crate::cache::{
    Cache, Coverage, Failure, Filter,
    dispatch::{FanOut, NodeResult},
};

/// The maximum number of records that one node scans for a survey. If it has more, it extrapolates.
const SURVEY_RECORDS_MAX: u64 = 1_000_000;

/// The result of a survey.
#[derive(Debug)]
pub struct Surveyed {
    /// The statistics, merged over all nodes.
    pub survey: Survey,
    /// The nodes and ranges that contributed.
    pub coverage: Coverage,
}

impl Cache {
    /// Surveys all matching records, up to a million on each node.
    pub async fn survey(&self, filter: Filter<'_>, deadline: Deadline) -> Result<Surveyed, Failure> {
        self.sample(filter, SURVEY_RECORDS_MAX, deadline).await
    }

    /// Surveys a sample: each primary scans about `records_max` records, and extrapolates if it has more.
    pub async fn sample(&self, filter: Filter<'_>, records_max: u64, deadline: Deadline) -> Result<Surveyed, Failure> {
        let ask = |selection| SurveyRequest { selection, records_max };
        let read = |_, frame: &Bytes| {
            let reply: SurveyReply = decode(frame)?;
            Ok(NodeResult { value: reply.survey, done: reply.done, view: reply.view })
        };
        let mut survey = Survey::default();
        let merge = |part: Survey| {
            survey.add(&part);
            0
        };
        let coverage = self.dispatcher.gather(FanOut::all(Method::Survey, filter), ask, read, merge, deadline).await?;
        Ok(Surveyed { survey, coverage })
    }
}
