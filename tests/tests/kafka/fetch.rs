//! Fetch requests: valid start offsets, size limits, and incremental sessions.

use std::pin::pin;
use std::time::Duration;

use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::{DeleteRecordsRequest, FetchRequest};
use tokio::time::timeout;
use waymark_proto::batch::decode;

use crate::requester::{Requester, WITHOUT_SEQUENCE, batch, fetch, from_offset, topic_name};
use crate::shared_cluster::on_one_node_and_on_three;

const FETCH: i16 = 12;

/// Creates a topic with three batches of two records each.
async fn six_records(client: &mut Requester, topic: &str) {
    client.create_topic(topic, 1, &[]).await;
    for values in [["0", "1"], ["2", "3"], ["4", "5"]] {
        let told = client.produce(topic, 0, batch(WITHOUT_SEQUENCE, &values)).await;
        assert_eq!(told.error_code, 0);
    }
}

async fn offsets_from(client: &mut Requester, topic: &str, offset: i64, most: i32) -> Vec<i64> {
    let wanted = from_offset(0, offset).with_partition_max_bytes(most);
    let data = client.fetch(topic, wanted).await;
    assert_eq!(data.error_code, 0, "{data:?}");
    let records = decode(data.records.unwrap()).unwrap();
    records.iter().map(|record| record.offset).collect()
}

#[test]
fn the_first_batch_comes_whole_whatever_the_limit() {
    on_one_node_and_on_three(async |mut client| {
        six_records(&mut client, "limit").await;
        assert_eq!(offsets_from(&mut client, "limit", 0, 1).await, [0, 1]);
        assert_eq!(offsets_from(&mut client, "limit", 0, 1 << 20).await, [0, 1, 2, 3, 4, 5]);
    });
}

#[test]
fn a_reader_inside_of_a_batch_gets_that_batch() {
    on_one_node_and_on_three(async |mut client| {
        six_records(&mut client, "inside").await;
        assert_eq!(offsets_from(&mut client, "inside", 3, 1).await, [2, 3]);
    });
}

#[test]
fn offsets_outside_of_the_log_are_out_of_range() {
    on_one_node_and_on_three(async |mut client| {
        six_records(&mut client, "range").await;
        assert_eq!(client.fetch("range", from_offset(0, 6)).await.error_code, 0, "its end");
        for offset in [-1, 7] {
            assert_eq!(client.fetch("range", from_offset(0, offset)).await.error_code, 1);
        }
    });
}

#[test]
fn a_reader_with_another_view_of_the_leadership_is_told() {
    on_one_node_and_on_three(async |mut client| {
        six_records(&mut client, "views").await;
        let (_, epoch) = client.leader("views", 0).await;
        // An older epoch needs a failover, and is tested there.
        for (known, code) in [(epoch, 0), (epoch + 1, 75)] {
            let wanted = from_offset(0, 0).with_current_leader_epoch(known);
            assert_eq!(client.fetch("views", wanted).await.error_code, code, "{known}");
        }
        for (offset, diverging) in [(6, (-1, -1)), (7, (epoch, 6))] {
            let wanted = from_offset(0, offset).with_last_fetched_epoch(epoch);
            let data = client.fetch("views", wanted).await;
            let end = (data.diverging_epoch.epoch, data.diverging_epoch.end_offset);
            assert_eq!((data.error_code, end), (0, diverging), "after reading up to {offset}");
        }
    });
}

#[test]
fn a_session_of_a_hundred_partitions_answers_with_the_one_that_has_news() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("hundred", 100, &[]).await;
        let mut led = Vec::new();
        let (node, _) = client.leader("hundred", 42).await;
        for partition in client.described("hundred").await.partitions {
            if u32::try_from(partition.leader_id.0) == Ok(node) {
                led.push(from_offset(partition.partition_index, 0));
            }
        }
        let first = fetch("hundred", led.clone()).with_session_epoch(0);
        let first = client.ask(node, first, FETCH).await;
        assert_eq!(first.responses[0].partitions.len(), led.len());
        let next = |epoch| -> FetchRequest {
            let request = fetch("hundred", vec![]).with_max_wait_ms(100);
            request.with_topics(vec![]).with_session_id(first.session_id).with_session_epoch(epoch)
        };
        assert_eq!(client.ask(node, next(1), FETCH).await.responses, []);
        client.write("hundred", 42, "news").await;
        let second = client.ask(node, next(2), FETCH).await;
        let news = &second.responses[0].partitions;
        assert_eq!((news.len(), news[0].partition_index), (1, 42), "{second:?}");
    });
}

#[test]
fn a_waiting_fetch_is_answered_by_the_next_record() {
    on_one_node_and_on_three(async |mut client| {
        six_records(&mut client, "awaited").await;
        let (leader, _) = client.leader("awaited", 0).await;
        let mut reader = client.connect(leader).await;
        let request = fetch("awaited", vec![from_offset(0, 6)]).with_max_wait_ms(20_000);
        let mut waiting = pin!(reader.call(&request, FETCH));
        assert!(timeout(Duration::from_millis(100), &mut waiting).await.is_err());
        client.write("awaited", 0, "news").await;
        let answer = timeout(Duration::from_secs(1), waiting).await.expect("the record wakes it");
        let records = answer.unwrap().responses[0].partitions[0].records.clone();
        let records = decode(records.unwrap()).unwrap();
        assert_eq!(records.iter().map(|record| record.offset).collect::<Vec<_>>(), [6]);
    });
}

#[test]
fn a_fetch_waits_until_it_has_its_least_bytes() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("least", 1, &[]).await;
        client.write("least", 0, "news").await;
        let (leader, _) = client.leader("least", 0).await;
        let mut reader = client.connect(leader).await;
        let three = 3 * i32::try_from(batch(WITHOUT_SEQUENCE, &["news"]).len()).unwrap();
        let request = fetch("least", vec![from_offset(0, 0)]);
        let request = request.with_max_wait_ms(20_000).with_min_bytes(three);
        let mut waiting = pin!(reader.call(&request, FETCH));
        for _ in 0..2 {
            assert!(timeout(Duration::from_millis(100), &mut waiting).await.is_err());
            client.write("least", 0, "news").await;
        }
        let answer = timeout(Duration::from_secs(1), waiting).await.expect("the third is enough");
        let records = answer.unwrap().responses[0].partitions[0].records.clone();
        let records = decode(records.unwrap()).unwrap();
        assert_eq!(records.iter().map(|record| record.offset).collect::<Vec<_>>(), [0, 1, 2]);
    });
}

#[test]
fn a_waiting_fetch_does_not_return_records_that_were_deleted_meanwhile() {
    on_one_node_and_on_three(async |mut client| {
        six_records(&mut client, "deleted").await;
        let (leader, _) = client.leader("deleted", 0).await;
        let mut reader = client.connect(leader).await;
        let request = fetch("deleted", vec![from_offset(0, 0)]);
        let request = request.with_max_wait_ms(2_000).with_min_bytes(1 << 19);
        let mut waiting = pin!(reader.call(&request, FETCH));
        assert!(timeout(Duration::from_millis(100), &mut waiting).await.is_err());
        let topic = DeleteRecordsTopic::default()
            .with_name(topic_name("deleted"))
            .with_partitions(vec![DeleteRecordsPartition::default().with_offset(2)]);
        client.ask(leader, DeleteRecordsRequest::default().with_topics(vec![topic]), 2).await;
        let data = &waiting.await.unwrap().responses[0].partitions[0];
        assert_eq!((data.error_code, data.log_start_offset), (1, 2));
    });
}

#[test]
fn a_fetch_without_news_waits_and_gets_empty_records_instead_of_null() {
    on_one_node_and_on_three(async |mut client| {
        six_records(&mut client, "no-news").await;
        let (leader, _) = client.leader("no-news", 0).await;
        let request = fetch("no-news", vec![from_offset(0, 6)]).with_max_wait_ms(500);
        let mut waiting = pin!(client.ask(leader, request, FETCH));
        // The clock is simulated, so the speed of the machine does not matter.
        assert!(timeout(Duration::from_millis(490), &mut waiting).await.is_err());
        let answer = timeout(Duration::from_secs(1), waiting).await.expect("the wait ends");
        let data = &answer.responses[0].partitions[0];
        assert_eq!((data.error_code, data.records.as_deref()), (0, Some(&[][..])));
    });
}
