//! Tests of fetch sessions.

use bytes::Bytes;
use futures::future::{pending, ready};
use waymark_node_broker::logs::Watermarks;

use super::*;

fn asks(id: i32, epoch: i32, partitions: &[i32]) -> FetchRequest {
    let partitions =
        partitions.iter().map(|index| FetchPartition::default().with_partition(*index));
    let topic = FetchTopic::default().with_partitions(partitions.collect());
    let request = FetchRequest::default().with_topics(vec![topic]);
    request.with_session_id(id).with_session_epoch(epoch)
}

fn begun(session: &mut FetchSession, partitions: &[i32]) -> Vec<usize> {
    session.begin(asks(0, 0, partitions).topics, &[]);
    std::iter::from_fn(|| session.next_due()).collect()
}

#[test]
fn a_session_goes_on_only_on_its_connection_and_in_its_order() {
    let (sessions, connection) = (FetchSessions::default(), ConnectionSession::default());
    let first = sessions.of(&asks(0, 0, &[0]), &connection).expect("there is room");
    let number = first.number;
    assert_ne!(number, NONE);
    connection.keep(first);
    let code = |id, epoch, connection| sessions.of(&asks(id, epoch, &[]), connection).err();
    assert_eq!(code(number, 2, &connection), Some(INVALID_FETCH_SESSION_EPOCH));
    assert_eq!(code(number + 1, 1, &connection), Some(FETCH_SESSION_ID_NOT_FOUND));
    let elsewhere = ConnectionSession::default();
    assert_eq!(code(number, 1, &elsewhere), Some(FETCH_SESSION_ID_NOT_FOUND));
    assert_eq!(code(number, 1, &connection), None);
}

#[test]
fn a_client_that_wants_no_session_gets_none_and_one_too_many_too() {
    let (sessions, connection) = (FetchSessions::default(), ConnectionSession::default());
    let none = sessions.of(&asks(0, -1, &[0]), &connection).expect("always");
    assert_eq!(none.number, NONE);
    let all: Vec<_> = (0..SESSIONS).map(|_| sessions.of(&asks(0, 0, &[]), &connection)).collect();
    assert!(all.iter().all(|opened| opened.as_ref().is_ok_and(|new| new.number != NONE)));
    let late = sessions.of(&asks(0, 0, &[]), &connection).expect("it can read all the same");
    assert_eq!(late.number, NONE);
}

#[test]
fn a_session_ends_if_its_partitions_exceed_the_memory_of_all_sessions() {
    let memory = Arc::new(Semaphore::new(4));
    let sessions = FetchSessions { memory, ..FetchSessions::default() };
    let open = || {
        let opened = sessions.of(&asks(0, 0, &[]), &ConnectionSession::default());
        let mut session = opened.expect("it can read all the same");
        assert_eq!(begun(&mut session, &[0, 1, 2, 3, 4, 5, 6]).len(), 7);
        session
    };
    let first = open();
    assert!(first.number != NONE && open().number == NONE);
    drop(first);
    assert_ne!(open().number, NONE);
}

#[test]
fn a_partition_at_its_end_is_looked_at_again_once_something_happens_there() {
    let mut session = FetchSession::default();
    assert_eq!(begun(&mut session, &[4, 5, 6]), [0, 1, 2]);
    session.read_next_time(0);
    session.read_after(1, Awaited::Append, ready(()).boxed());
    session.read_after(2, Awaited::Append, pending().boxed());
    assert_eq!(begun(&mut session, &[]), [1, 0], "what gave records comes last");
    assert_eq!(begun(&mut session, &[]), [0; 0]);
    assert_eq!(begun(&mut session, &[6]), [2], "the client has moved");
}

#[test]
fn a_session_ends_when_its_client_changes_between_names_and_ids() {
    let (sessions, connection) = (FetchSessions::default(), ConnectionSession::default());
    let request = |id, epoch, is_by_id| {
        let session = sessions.of(&asks(id, epoch, &[]), &connection)?.check_naming(is_by_id)?;
        let number = session.number;
        connection.keep(session);
        Ok(number)
    };
    for is_by_id in [false, true] {
        let number = request(0, 0, is_by_id).unwrap();
        assert_eq!(request(number, 1, is_by_id), Ok(number));
        assert_eq!(request(number, 2, !is_by_id), Err(FETCH_SESSION_TOPIC_ID_ERROR));
        assert_eq!(request(number, 2, is_by_id), Err(FETCH_SESSION_ID_NOT_FOUND));
    }
}

#[test]
fn a_reader_that_seeks_from_the_end_into_the_bucket_needs_no_append_to_go_on() {
    for (old, new) in [(Awaited::Append, Awaited::Retry), (Awaited::Retry, Awaited::Append)] {
        let mut session = FetchSession::default();
        begun(&mut session, &[4]);
        session.read_after(0, old, pending().boxed());
        assert_eq!(begun(&mut session, &[4]), [0]);
        session.read_after(0, new, ready(()).boxed());
        assert_eq!(begun(&mut session, &[]), [0], "{new:?}");
    }
}

#[test]
fn a_partition_that_is_read_no_more_is_not_looked_at() {
    let mut session = FetchSession::default();
    begun(&mut session, &[4, 5]);
    session.read_next_time(0);
    session.read_next_time(1);
    session.begin(Vec::new(), &[ForgottenTopic::default().with_partitions(vec![4])]);
    assert_eq!((session.next_due(), session.next_due()), (Some(1), None));
}

#[test]
fn a_partition_that_comes_back_is_told_as_a_new_one() {
    let mut session = FetchSession { epoch: 1, ..FetchSession::default() };
    let nothing = FetchedPartition::at(4, Watermarks::default(), Bytes::new().into());
    begun(&mut session, &[4]);
    assert!(session.has_changed(0, &nothing) && !session.has_changed(0, &nothing));
    session.begin(Vec::new(), &[ForgottenTopic::default().with_partitions(vec![4])]);
    begun(&mut session, &[4]);
    assert!(session.has_changed(0, &nothing));
}

#[test]
fn a_client_hears_only_what_it_has_not_heard() {
    let mut session = FetchSession::default();
    begun(&mut session, &[4]);
    let at = |high_watermark, records| {
        let marks = Watermarks {
            download: None,
            log_start: 0,
            high_watermark,
            last_stable_offset: high_watermark,
            leader_epoch: 1,
        };
        FetchedPartition::at(4, marks, Bytes::from_static(records).into())
    };
    assert!(session.has_changed(0, &at(5, b"")) && session.has_changed(0, &at(5, b"")), "at first");
    session.epoch = 1;
    assert!(!session.has_changed(0, &at(5, b"")));
    assert!(session.has_changed(0, &at(5, b"records")));
    assert!(session.has_changed(0, &at(6, b"")));
    assert!(session.has_changed(0, &FetchedPartition::refused(4, 6)));
}
