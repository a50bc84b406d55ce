//! Tests requests that are executed in slices: where a slice ends, and that the results equal those of one execution.

use ringhold_model::{
    value::Kind,
    wire::{Action, Fault, NewRecord, Pick, PointRequest, Span},
};

use super::{
    holds::{packed, program, replies},
    rig::{Rig, unlimited},
};
use crate::{Execution, Outcome, Place};

const LONG: usize = 120_000;

fn list(length: usize) -> Vec<u8> {
    let json = format!("[{}]", (0..length).map(|n| format!("\"e{n}\"")).collect::<Vec<_>>().join(","));
    Kind::Sequence.from_json(json.as_bytes()).unwrap().into_owned()
}

fn rig_with_list() -> Rig {
    let mut rig = Rig::new(unlimited());
    let n = rig.next();
    rig.run("long", Action::Set { n, record: NewRecord::new(&list(LONG), Kind::Sequence) });
    rig
}

fn request<'a>(rig: &Rig, ops: Vec<(&'a str, Action<'a>)>) -> PointRequest<'a> {
    let ops = ops.into_iter().map(|(key, action)| rig.op(key, action)).collect();
    rig.request(rig.op("", Action::Get), false, 0).with_ops(ops)
}

/// Executes a request as a node does, and returns the place of each slice with the outcomes.
fn drive(rig: &Rig, request: &PointRequest<'_>, is_over: bool) -> (Vec<Place>, Vec<Outcome>) {
    let (mut execution, mut places) = (Execution::default(), vec![Place::Worker]);
    while let Some(next) =
        rig.engine.execute_slice(request, &mut execution, (places[places.len() - 1], &|| is_over), rig.now).next
    {
        places.push(next);
    }
    (places, execution.outcomes)
}

#[test]
fn a_request_continues_where_its_time_ran_out() {
    let (mut rig, push) = (Rig::new(unlimited()), packed("rpush l x"));
    let ops = (0..3).map(|_| ("l", Action::Run { n: rig.next(), program: program(&push), when: Vec::new() })).collect();
    let (places, outcomes) = drive(&rig, &request(&rig, ops), true);
    assert_eq!(places, [Place::Worker; 3]);
    assert_eq!(outcomes.into_iter().map(|outcome| replies(outcome).unwrap()).collect::<Vec<_>>(), [":1", ":2", ":3"]);
}

#[test]
fn only_reads_that_visit_many_members_need_a_thread_and_each_counts_once() {
    let rig = rig_with_list();
    let all = Pick::Ordered { span: Span::Positions(0, -1), is_reverse: false, skip: 0, members_max: u64::MAX };
    assert_eq!(drive(&rig, &request(&rig, vec![("long", Action::Pick(all))]), false).0, [Place::Worker, Place::Thread]);
    let hits = rig.stats().hits;
    for (command, reply, slices) in
        [("lpos long e5", ":5", 1), ("lindex long -1", "$7 e119999", 1), ("lpos long e119999", ":119999", 2)]
    {
        let packed = packed(command);
        let (places, mut outcomes) =
            drive(&rig, &request(&rig, vec![("long", Action::Query(program(&packed)))]), false);
        assert_eq!((places.len(), replies(outcomes.remove(0)).unwrap()), (slices, reply.to_owned()), "{command}");
    }
    assert_eq!(rig.stats().hits, hits + 3);
}

#[test]
fn an_expensive_write_is_applied_once_on_a_thread_and_is_not_left_to_the_router() {
    let (mut rig, commands, value) = (rig_with_list(), packed("rpush long x; lrem long 0 x; llen long"), list(LONG));
    let remove = Action::Run { n: rig.next(), program: program(&commands), when: Vec::new() };
    let (places, mut outcomes) = drive(&rig, &request(&rig, vec![("long", remove)]), false);
    assert_eq!(places, [Place::Worker, Place::Thread]);
    assert_eq!(replies(outcomes.remove(0)).unwrap(), ":120001 :1 :120000");
    let restore = Action::Set { n: rig.next(), record: NewRecord::new(&value, Kind::Sequence) };
    assert_eq!(drive(&rig, &request(&rig, vec![("copy", restore)]), false).0, [Place::Worker, Place::Thread]);
}

#[test]
fn operations_that_have_not_begun_can_be_refused() {
    let (rig, search) = (rig_with_list(), packed("lpos long absent"));
    let request =
        request(&rig, vec![("other", Action::Get), ("long", Action::Query(program(&search))), ("long", Action::Get)]);
    let mut execution = Execution::default();
    assert_eq!(
        rig.engine.execute_slice(&request, &mut execution, (Place::Worker, &|| false), rig.now).next,
        Some(Place::Thread)
    );
    execution.refuse_rest(&request, &Fault::RunInRouter);
    assert!(matches!(
        execution.outcomes[..],
        [Outcome::Miss, Outcome::Failed(Fault::RunInRouter), Outcome::Failed(Fault::RunInRouter)]
    ));
}

#[test]
fn an_expensive_write_loses_no_write_that_is_ordered_while_it_runs() {
    const PUSHES: u64 = 300;
    let (rig, push, remove) =
        (rig_with_list(), packed("rpush long x"), packed("lrem long 1 e119999; rpush long e119999"));
    let (rig, run) = (&rig, |n, commands| Action::Run { n, program: program(commands), when: Vec::new() });
    std::thread::scope(|scope| {
        scope.spawn(|| (100..103).for_each(|n| _ = drive(rig, &request(rig, vec![("long", run(n, &remove))]), false)));
        for n in 1_000..1_000 + PUSHES {
            // Each search takes a while, so that the pushes are spread over the time of the removals.
            rig.run("long", Action::Query(program(&packed("lpos long e1000"))));
            rig.run("long", run(n, &push));
        }
    });
    assert_eq!(replies(rig.run("long", Action::Query(program(&packed("llen long"))))).unwrap(), ":120300");
}

#[test]
fn a_slice_does_not_end_between_reading_the_clock_and_reading_the_record() {
    let rig = Rig::new(unlimited());
    let slices = |second| {
        drive(&rig, &request(&rig, vec![("k", Action::Pick(Pick::Nothing)), (second, Action::Get)]), true).0.len()
    };
    assert_eq!((slices("k"), slices("other")), (1, 2));
}
