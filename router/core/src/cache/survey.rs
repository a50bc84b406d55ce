//! What records there are.

use bytes::Bytes;
use ringhold_model::wire::{Method, Survey, SurveyReply, SurveyRequest, decode};
use ringhold_rpc::Deadline;

use super::{Cache, Coverage, Failure, Filter, dispatch::Part};

/// Records that one node looks at for one answer; beyond them it answers by those.
const SURVEY_RECORDS_MAX: u64 = 1_000_000;

/// What all records are, and who contributed.
#[derive(Debug)]
pub struct Surveyed {
    /// Merged over the nodes.
    pub survey: Survey,
    /// Who contributed.
    pub coverage: Coverage,
}

impl Cache {
    /// Has the primaries look at all records.
    pub async fn survey(&self, filter: Filter<'_>, deadline: Deadline) -> Result<Surveyed, Failure> {
        self.sample(filter, SURVEY_RECORDS_MAX, deadline).await
    }

    /// Has each primary look at about `records_max` records, and extrapolate from them if it has more.
    pub async fn sample(&self, filter: Filter<'_>, records_max: u64, deadline: Deadline) -> Result<Surveyed, Failure> {
        let ask = |selection| SurveyRequest { selection, records_max };
        let read = |_, frame: &Bytes| {
            let reply: SurveyReply = decode(frame)?;
            Ok(Part { value: reply.survey, done: reply.done, view: reply.view })
        };
        let gathered = self.dispatcher.gather((Method::Survey, 0), filter, ask, read, deadline).await?;
        let mut survey = Survey::default();
        gathered.parts.iter().for_each(|part| survey.add(part));
        Ok(Surveyed { survey, coverage: gathered.coverage })
    }
}
